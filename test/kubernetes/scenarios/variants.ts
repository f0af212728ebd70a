/** Installations with other values than the default ones. */
import { expect, test } from "bun:test";
import { connect } from "../../../src/library/client/node.ts";
import { Load } from "../load.ts";
import { block, containersOf, forward, run, untilServed } from "../operator.ts";

interface CertificateSpec {
  secretName: string;
  commonName: string;
  subject: { organizationalUnits: string[] };
  dnsNames: string[];
  ipAddresses: string[];
}

/** An address of the cluster's own network; see kubernetes-up.sh. */
const REDIS_HOST = "10.240.0.1";

/** Does cert-manager's work with OpenSSL: it writes a Secret for each Certificate that the chart would request. */
async function issueCertificates(): Promise<void> {
  const chart = `${import.meta.dir}/../../../deploy/helm/mufakat`;
  const rendered =
    await Bun.$`helm template mufakat ${chart} --set tls.issuerRef.name=ca --show-only templates/certificates.yaml`.text();
  for (const { spec } of Bun.YAML.parse(rendered) as { spec: CertificateSpec }[]) {
    const pod = spec.commonName;
    const names = [
      ...spec.dnsNames.map((name) => `DNS:${name}`),
      ...spec.ipAddresses.map((address) => `IP:${address}`),
    ];
    await run(`mkdir -p ${pod} && cp issuer.crt ${pod}/ca.crt &&
      openssl ecparam -name prime256v1 -genkey -noout -out ${pod}/tls.key &&
      openssl req -x509 -CA issuer.crt -CAkey issuer.key -days 90 -key ${pod}/tls.key -out ${pod}/tls.crt \
        -subj '/OU=${spec.subject.organizationalUnits.join()}/CN=${pod}' -addext basicConstraints=critical,CA:FALSE \
        -addext extendedKeyUsage=serverAuth,clientAuth -addext subjectAltName=${names.join()} &&
      kubectl create secret generic ${spec.secretName} --type=kubernetes.io/tls --from-file=${pod} --dry-run=client -o=yaml | kubectl apply -f -`);
  }
}

test("Secrets in cert-manager's format work, and are renewed without a restart", async () => {
  const [preparation, installation] = block("Install").split(/^(?=helm )/m);
  await run(preparation!);
  await run("openssl req -x509 -newkey rsa:2048 -nodes -days 999 -subj /CN=issuer -keyout issuer.key -out issuer.crt");
  await issueCertificates();
  await run(`${installation} --set tls.secretPerNode=true && cat issuer.crt >> keys/ca.pem`);
  await forward();
  const load = new Load({ hasLedger: false });
  const containers = await containersOf(0, 1, 2);
  await issueCertificates();
  await untilServed((pod) => `${pod}/tls.crt`);
  expect(await containersOf(0, 1, 2)).toBe(containers);
  await run("kubectl delete pod mufakat-1 && mufakat status --wait-for 3");
  await load.finish();
});

test("a second release runs without keys, with its queues in Redis", async () => {
  await run(`redis-server --bind ${REDIS_HOST} --requirepass secret --appendonly yes > redis.log &`);
  await run(`kubectl create secret generic redis --from-literal=url=redis://:secret@${REDIS_HOST} &&
    helm install trial deploy/helm/mufakat --wait --set image.repository="$REGISTRY/mufakat" \
      --set insecure=true,spread.machines=none,redis.queues=true,redis.existingSecret=redis`);
  await using cluster = connect("http://trial-mufakat:8001");
  await cluster.queue("in-redis").publish(1);
  await run(`redis-cli -h ${REDIS_HOST} -a secret --scan`, "in-redis");
});

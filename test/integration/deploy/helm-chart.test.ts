/** Lints and renders the chart. `npm run test:kubernetes` installs it. */
import { describe, expect, test } from "bun:test";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generatedManifests } from "../../../deploy/build/manifests.ts";
import { nodeVariables } from "../../../src/node/settings/node-configuration.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import type { BackupPod } from "../../support/containers/backup-jobs.ts";
import { faultsOf, type Manifest } from "../../support/containers/kubernetes-types.ts";
import { readPage } from "../../support/docs/manual.ts";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const CHART = "deploy/helm/mufakat";
const PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution";
const EVERYTHING = [
  "replicas=5,queueReplicas=5,ledger.enabled=true,backup.enabled=true,podMonitor.enabled=true,prometheusRule.enabled=true",
  "spread.machines=preferred,spread.zones=required,storage.className=fast,tls.issuerRef.name=ca,tls.clientSecret=site",
  "redis.allowLoss=true,backup.withoutRedis=true",
  "redis.queues=true,redis.existingSecret=redis,redis.wait=0,sqs.url=https://sqs.test,sqs.encryptedDisks=true,hosts={a.test}",
  "imagePullSecrets[0].name=pull,tolerations[0].operator=Exists,nodeSelector.pool=a,priorityClassName=high,podLabels.a=b",
  "extraEnv[0].name=TZ,extraVolumes[0].name=a,extraVolumeMounts[0].name=a,extraVolumeMounts[0].mountPath=/a",
  "podAnnotations.a=b,service.annotations.a=b,networkPolicy.extraClients[0].ipBlock.cidr=10.0.0.0/8,podMonitor.labels.a=b",
  "serviceAccountName=own,commonLabels.team=shop,initContainers[0].name=first,readinessProbe.periodSeconds=7",
  "backup.podLabels.c=d,backup.podAnnotations.e=f,backup.recipients={age1a,age1b}",
  "backup.copy.image=rclone,backup.copy.volumeMounts[0].name=b,backup.copy.volumeMounts[0].mountPath=/b,backup.extraVolumes[0].name=b",
  `affinity.podAntiAffinity.${PREFERRED}[0].weight=1,affinity.podAntiAffinity.${PREFERRED}[0].podAffinityTerm.topologyKey=rack`,
].join();

function helm(values: string, ...command: string[]) {
  return runCommand(["helm", ...command, join(projectRoot, CHART), "--kube-version=1.30.0", `--set=${values}`]);
}

async function render(values: string) {
  const { code, stdout, stderr } = await helm(values, "template", "shop");
  expect(code, stderr).toBe(0);
  return Bun.YAML.parse(stdout) as (Manifest & { spec: Record<string, unknown> })[];
}

async function specOf(kind: string, values: string) {
  return (await render(values)).find((object) => object.kind === kind)!.spec;
}

describe.if(has("helm"))("the chart", () => {
  test("is the source of the plain manifests; run `npm run manifests` if this fails", () => {
    for (const [path, text] of Object.entries(generatedManifests())) expect(readPage(path)).toBe(text);
  });

  test.each([
    ["backup.copy.image=rclone", ["download", "check", "stage", "copy"], "/backups/new.backup"],
    ["backup.recipients={age1a}", ["download", "check", "stage"], "/scratch/new.backup"],
  ])("with %s, confirms a backup only after the steps %j", async (values, steps, file) => {
    const job = await specOf("CronJob", `backup.enabled=true,backup.serviceAccountName=uploader,${values}`);
    const { spec } = (job as { jobTemplate: { spec: { template: BackupPod } } }).jobTemplate.spec.template;
    const copy = { volumeMounts: [{ name: "backups", subPath: "outbox", readOnly: true }] };
    expect(spec).toMatchObject({
      serviceAccountName: "uploader",
      initContainers: steps.map((name) => ({ name, ...(name === "copy" && copy) })),
      containers: [{ args: ["backup", file, "--confirm", "--keep", "14", "--in", "/backups"] }],
    });
    expect(JSON.stringify(await specOf("StatefulSet", "backup.serviceAccountName=uploader"))).not.toContain("uploader");
  });

  test.each([
    ["every option", EVERYTHING],
    ["no keys", "insecure=true,backup.enabled=true,spread.machines=none,spread.zones=none,networkPolicy.enabled=false"],
    ["maintenance", "maintenance=true"],
  ])("passes the linter and matches the Kubernetes API types with %s", async (_name, values) => {
    expect(await helm(values, "lint", "--strict")).toMatchObject({ code: 0 });
    const builtIn = (await render(values)).filter(({ apiVersion }) => !/coreos|cert-manager/.test(apiVersion));
    expect(faultsOf(builtIn)).toBe("");
    expect(builtIn.map(({ kind }) => kind)).not.toContain("Secret");
  });

  test("sets only variables that a node knows", async () => {
    const names = JSON.stringify(await specOf("StatefulSet", EVERYTHING)).match(/MUFAKAT_\w+/g)!;
    expect(names).toContain("MUFAKAT_REDIS_WAIT");
    expect(names.filter((name) => !nodeVariables.includes(name))).toEqual([]);
  });

  test("keeps the pods' template when the replicas, the backup or the monitoring change", async () => {
    const before = await specOf(
      "StatefulSet",
      `${EVERYTHING},replicas=3,backup.enabled=false,podMonitor.enabled=false`,
    );
    expect(await specOf("StatefulSet", `${EVERYTHING},founders=3`)).toEqual({ ...before, replicas: 5 });
  });

  test("does not select the pods of an application that shares its release", async () => {
    expect((await specOf("Service", "replicas=3"))["selector"]).toEqual({ "app.kubernetes.io/name": "shop-mufakat" });
  });

  test("requests certificates for further names and addresses", async () => {
    const { dnsNames, ipAddresses } = await specOf("Certificate", "tls.issuerRef.name=ca,hosts={a.test,192.0.2.1}");
    expect(ipAddresses).toContain("192.0.2.1");
    expect((dnsNames as string[]).at(-1)).toBe("a.test");
  });

  test("kills an idle pod within seconds, because it may have missed its SIGTERM", async () => {
    expect(await specOf("StatefulSet", "maintenance=true")).toMatchObject({
      template: { spec: { terminationGracePeriodSeconds: 5 } },
    });
  });

  test("kills a node that fails a probe within seconds, even with the long wait", async () => {
    const probe = { terminationGracePeriodSeconds: 20 };
    expect(await specOf("StatefulSet", "stopWaitSeconds=86400,livenessProbe=null")).toMatchObject({
      template: {
        spec: { terminationGracePeriodSeconds: 86_430, containers: [{ startupProbe: probe, livenessProbe: probe }] },
      },
    });
  });

  test("adds the user's labels, rules and times to its own, and leaves the immutable fields alone", async () => {
    const objects = await render(EVERYTHING);
    const spec = (kind: string) => objects.find((object) => object.kind === kind)!.spec;
    const labels = { team: "shop", "app.kubernetes.io/instance": "shop" };
    for (const object of objects) expect(object).toMatchObject({ metadata: { labels } });
    expect(spec("StatefulSet")["template"]).toMatchObject({
      metadata: { labels },
      spec: {
        serviceAccountName: "own",
        affinity: { podAntiAffinity: { [PREFERRED]: [{ weight: 1 }, { weight: 100 }] } },
        initContainers: [{ name: "first" }],
        containers: [{ readinessProbe: { periodSeconds: 7, timeoutSeconds: 2 } }],
      },
    });
    const template = {
      metadata: { labels: { ...labels, c: "d" }, annotations: { e: "f" } },
      spec: { serviceAccountName: "own" },
    };
    expect(spec("Deployment")).toMatchObject({ template });
    expect(spec("CronJob")).toMatchObject({ jobTemplate: { spec: { template } } });
    const { selector, volumeClaimTemplates } = spec("StatefulSet");
    expect(JSON.stringify([selector, volumeClaimTemplates, spec("Deployment")["selector"]])).not.toMatch(
      /team|instance/,
    );
  });

  test.each([
    ["tls.issuerRef.name=ca", ".$(NAMESPACE).svc"],
    ["tls.secretPerNode=true", ""],
    ["tls.clientSecret=site", ""],
  ])("advertises a name that the certificates cover with %s", async (values, suffix) => {
    expect(JSON.stringify(await specOf("StatefulSet", values))).toContain(`.shop-mufakat-nodes${suffix}:8001`);
  });

  test("refuses two aliases with one name, and keeps the name of an alias without nameOverride", async () => {
    using umbrella = temporaryDirectory();
    cpSync(join(projectRoot, CHART), join(umbrella.path, "charts/mufakat"), { recursive: true });
    const dependencies = ["locks", "jobs"].map((alias) => ({ name: "mufakat", version: ">=0.0.0-0", alias }));
    writeFileSync(
      join(umbrella.path, "Chart.yaml"),
      JSON.stringify({ apiVersion: "v2", name: "shop", version: "1.0.0", dependencies }),
    );
    const command = ["helm", "template", "shop", umbrella.path, "--kube-version=1.30.0"];
    expect(await runCommand(command)).toMatchObject({ code: 1, stderr: expect.stringContaining("Give nameOverride") });
    const { stdout } = await runCommand([...command, "--set=jobs.nameOverride=jobs"]);
    expect(stdout.match(/(?<=serviceName: ).*/g)?.toSorted()).toEqual(["shop-jobs-nodes", "shop-mufakat-nodes"]);
  });

  test.each([
    ["extraEnv[0].name=MUFAKAT_STOP_WAIT", "Set stopWaitSeconds"],
    ["redis.wait=1", "redis.wait has no effect"],
    ["insecure=true,tls.issuerRef.name=ca", "tls have no effect"],
    ["queueReplicas=all,redis.queues=true,redis.existingSecret=redis", "queueReplicas has no effect"],
    [`${EVERYTHING},queueReplicas=0`, undefined],
  ])("warns in its notes only of values without their effect, case %#", async (values, text) => {
    // `helm template` leaves out the notes, and Helm 3's dry run needs a cluster.
    using copy = temporaryDirectory();
    cpSync(join(projectRoot, CHART), copy.path, { recursive: true });
    const notes = 'notes: | {{- include (print .Template.BasePath "/NOTES.txt") . | nindent 2 }}';
    writeFileSync(join(copy.path, "templates/notes.yaml"), notes);
    const { code, stdout } = await runCommand([
      "helm",
      "template",
      copy.path,
      "--kube-version=1.30.0",
      `--set=${values}`,
    ]);
    expect([code, stdout.match(/WARNING.*/g)]).toEqual([0, text ? [expect.stringContaining(text)] : null]);
  });

  test("pins the image by its digest", async () => {
    const digest = `sha256:${"a".repeat(64)}`;
    const spec = JSON.stringify(await specOf("StatefulSet", `image.tag=v1,image.digest=${digest}`));
    expect(spec).toContain(`"mufakat:v1@${digest}"`);
  });

  test("has the shipped alerts", async () => {
    expect(Bun.YAML.parse(readPage("deploy/monitoring/alerts.yaml"))).toEqual(
      await specOf("PrometheusRule", EVERYTHING),
    );
  });

  test.each([
    ["replicaCount=3", "replicaCount"],
    ["founders=1", "cannot grow"],
    ["extraEnv[0].name=A,extraEnv[0].value=1", "extraEnv"],
    ["livenessProbe.period=1", "period"],
    [String.raw`commonLabels.app\.kubernetes\.io/name=a`, "app.kubernetes.io/name"],
    ["replicas=8", "replicas"],
    ["backup=null", "schema"],
    ["image.repository=r/m@sha256:abc", "repository"],
    ["storage.size=10GB", "size"],
    ["redis.queues=true", "redis.url"],
    ["redis.url=redis://redis", "redis.queues"],
    ["redis.queues=true,redis.url=redis://redis,backup.enabled=true", "backup.withoutRedis"],
    ["backup.enabled=true,backup.recipients={age1a,age1pq1a}", "post-quantum"],
    [`fullnameOverride=${"a".repeat(46)}`, "at most 45"],
  ])("refuses %s", async (values, cause) => {
    expect(await helm(values, "template", "shop")).toMatchObject({ code: 1, stderr: expect.stringContaining(cause) });
  });
});

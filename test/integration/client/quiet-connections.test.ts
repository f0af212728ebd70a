/** A NAT forgets a connection that is quiet for minutes. Only those of a push and of a backup can be quiet for so long. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { httpDownload } from "../../../src/node/server/plumbing/outgoing/http-request.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { keepAliveInMs } from "../../support/http/keep-alive.ts";
import { has } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const secret = `whsec_${btoa("the only secret of this test")}`;
/** An agent's own keep-alive begins after one second, so a short outage of the network would break a request. */
const AGENT_DEFAULT_MS = 1_000;

describe.if(has("linux", "openssl"))("TCP keep-alive", () => {
  const stack = new AsyncDisposableStack();
  let pem: { key: string; cert: string };
  let cluster: Cluster;

  beforeAll(async () => {
    const folder = stack.use(temporaryDirectory()).path;
    const [key, cert] = [join(folder, "key"), join(folder, "cert")];
    const subject = ["-subj", "/CN=endpoint", "-addext", "subjectAltName=IP:127.0.0.1"];
    await Bun.$`openssl req -x509 -newkey rsa:2048 -nodes -days 2 ${subject} -keyout ${key} -out ${cert}`.quiet();
    pem = { key: readFileSync(key, "utf8"), cert: readFileSync(cert, "utf8") };
    const nodes = stack.use(
      await ProcessCluster.start({ size: 1, environment: () => ({ NODE_EXTRA_CA_CERTS: cert }) }),
    );
    await nodes.featureLevelRaised();
    cluster = stack.use(connect(nodes.url("node1")));
  }, 120_000);
  afterAll(() => stack.disposeAsync());

  /** A server that answers each request only when the test says so. */
  function slowServer(scheme: string) {
    const requests: { clientPort: number | undefined; answer: () => void }[] = [];
    const server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      idleTimeout: 0,
      ...(scheme === "https" && { tls: pem }),
      fetch: (request, own) =>
        new Promise<Response>((resolve) => {
          requests.push({ clientPort: own.requestIP(request)?.port, answer: () => resolve(new Response("done")) });
        }),
    });
    stack.defer(() => void server.stop(true));
    /** Checks the connection of the request at this index while it waits, and then answers it. */
    const expectKeepAlive = async (index: number): Promise<void> => {
      const request = await eventually(() => requests[index], { what: "a request" });
      expect(await keepAliveInMs(server.port!)).toBeWithin(AGENT_DEFAULT_MS + 1, nodeLimits.tcpKeepAliveMs + 1);
      request.answer();
    };
    return { url: `${scheme}://127.0.0.1:${server.port}/`, requests, expectKeepAlive };
  }

  test.each(["http", "https"])("guards a push over %s, on a new connection and on a reused one", async (scheme) => {
    const { url, requests, expectKeepAlive } = slowServer(scheme);
    const queue = cluster.queue(scheme);
    await queue.push({ url, secret, concurrency: 1, timeoutMs: limits.maxPushTimeoutMs });
    await queue.publishBatch([{ data: 1 }, { data: 2 }]);
    await expectKeepAlive(0);
    await expectKeepAlive(1);
    expect(requests[1]?.clientPort).toBe(requests[0]!.clientPort);
  });

  test.each(["http", "https"])("guards the download of a backup over %s", async (scheme) => {
    const { url, expectKeepAlive } = slowServer(scheme);
    const chunks = Array.fromAsync(httpDownload(url, { ca: pem.cert }, 300_000));
    await Promise.all([expectKeepAlive(0), chunks]);
  });
});

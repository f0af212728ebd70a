/** Tests the client library, the commands and the gateway against nodes that require TLS and tokens. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/library/client/index.ts";
import { FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { renewCertificates, writeCertificates } from "../../../src/node/server/plumbing/tls/key-directory.ts";
import { describeArea } from "../../conformance/client/calls.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { samplesOf, valuesOf } from "../../support/telemetry/metrics-text.ts";
import { NodeClient, success } from "../../support/cluster/node-client.ts";
import { fingerprintOf, presentedAt } from "../../support/cluster/presented-certificate.ts";
import { cleanEnvironment, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const transports = ["http", "connection"] as const;

describe("with TLS and tokens required", () => {
  let nodes: ProcessCluster;
  const file = (name: string) => join(nodes.directory, name);
  const target = () => ["--url", nodes.url("node1"), "--ca", nodes.caFile, "--token-file", file("admin.token")];
  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 4, initialMembers: 3, secure: true });
    await nodes.featureLevelRaised();
  });
  afterAll(() => nodes[Symbol.asyncDispose]());

  describe.each([...transports])("calls over %s", (transport) => {
    describeArea({
      connect: (options) => connect(nodes.url("node2"), { transport, ...nodes.credentials, ...options }),
      genesis: () => readFileSync(nodes.genesis, "utf8"),
    });

    test("fail definitely, and are not retried, if the certificate is not trusted", async () => {
      await using client = connect(nodes.url("node1"), { transport, token: nodes.adminToken });
      await expect(client.queue("q").publish(1)).rejects.toMatchObject({
        outcome: "definite",
        retryable: false,
        message: expect.stringMatching(/not trusted.*ca\.pem/),
      });
    });
  });

  test.each([
    "status",
    "lock ls",
    "token ls",
    "queue publish q 1",
    "queue settings q --visibility 5",
    "cache stats",
    "ring show",
    "bench locks --duration 0.1 --outstanding 1 --transport http",
    "bench locks --duration 0.1 --outstanding 1 --transport connection",
  ])("mufakat %s works", async (line) => {
    const run = await cli([...line.split(" "), ...target()]);
    expect(run).toMatchObject({ code: 0, stderr: "" });
    expect(run.stdout).not.toContain("unreachable");
  });

  test("mufakat status shows the modes and the feature level, which detail=full reports too", async () => {
    const { stdout } = await cli(["status", ...target()]);
    expect(stdout).toContain("\nnode1, node2, node3: --peer-tls require, --client-tls require, --tokens require\n");
    expect(stdout).toContain(`\nfeature level ${FEATURE_LEVEL}\n`);
    const full = JSON.stringify((await nodes.client("node1").call("GET", "/cluster?detail=full")).body);
    for (const field of ["ca_expires_at_ms", "security", "feature_level"]) expect(full).toContain(field);
  });

  test("mufakat lock run works with variables and a bare address", async () => {
    const environment = {
      ...cleanEnvironment(),
      MUFAKAT_URL: new URL(nodes.url("node2")).host,
      MUFAKAT_CA: nodes.caFile,
      MUFAKAT_TOKEN: nodes.adminToken,
    };
    expect(await cli(["lock", "run", "job", "--", "sh", "-c", "exit 3"], { environment })).toMatchObject({ code: 3 });
  });

  test.each(["status", "backup", "lock ls", "healthcheck"])("mufakat %s names what is missing", async (line) => {
    const command = [...line.split(" "), ...(line === "backup" ? [file("none")] : []), "--json", "--url"];
    const output = async (...flags: string[]) => Object.values(await cli([...command, ...flags])).join();
    const url = nodes.url("node1");
    const [plain, untrusted, tokenless] = await Promise.all([
      output(url.replace("https", "http")),
      output(url),
      output(url, "--ca", nodes.caFile),
    ]);
    expect(plain).toContain("use https://");
    expect(untrusted).toContain("--ca");
    expect(tokenless).toMatch(line === "healthcheck" ? /^0,/ : /^1,.*"unauthorized"/);
  });

  test("the health check of the local node needs no CA and no token", async () => {
    const environment = { MUFAKAT_LISTEN: new URL(nodes.url("node1")).host, MUFAKAT_TOKEN_FILE: file("deleted") };
    expect(await cli(["healthcheck"], { environment })).toMatchObject({
      code: 0,
      stdout: `${nodes.url("node1")} is alive\n`,
    });
  });

  test("the gateway uses its own token, hides administration, and reports that token's revocation", async () => {
    await using admin = connect(nodes.url("node1"), nodes.credentials);
    const own = await admin.call("tokens.create", { role: "admin" });
    const [port] = freePorts(1);
    const main = JSON.stringify(join(projectRoot, "deploy/edge/main.ts"));
    const script = `Bun.serve({ ...(await import(${main})).default, hostname: "127.0.0.1", port: ${port} })`;
    const env = {
      NODE_EXTRA_CA_CERTS: nodes.caFile,
      GATEWAY_NODES: nodes.url("node1"),
      GATEWAY_TOKEN: "outer",
      GATEWAY_CLUSTER_TOKEN: own.token,
    };
    await using _gateway = Bun.spawn([process.execPath, "-e", script], { env });
    const client = new NodeClient(`http://127.0.0.1:${port}`, "outer");
    await eventually(async () => (await client.cluster()).status === 200, { deadlineMs: 60_000, what: "the gateway" });
    success(await client.acquire("through-gateway", { owner: "a" }));
    success(await client.call("POST", "/cache/through-gateway", { body: { data: 1 } }));
    expect((await client.call("POST", "/tokens", { body: { role: "admin" } })).status).toBe(403);
    expect((await client.call("GET", "/tokens")).status).toBe(403);
    expect((await client.call("GET", "/cluster/backup")).status).toBeWithin(400, 500);
    await admin.call("tokens.revoke", { id: own.id });
    expect(await client.cluster()).toMatchObject({
      status: 503,
      body: { error: { message: expect.stringContaining("GATEWAY_CLUSTER_TOKEN") } },
    });
  });

  test("a node joins with a token, restarts without it, and backs up the shards of others", async () => {
    const refused = await runCommand(nodes.command("node4", { "--token-file": "" }));
    expect(refused).toMatchObject({ code: 78, stderr: expect.stringContaining("Joining needs an admin token") });
    nodes.startNode("node4");
    await nodes.ready("node4");
    await nodes.stop("node4");
    nodes.startNode("node4", { "--token-file": file("deleted") });
    await nodes.ready("node4");
    // With three replicas on four nodes, this node lacks some shards.
    const backup = () => cli(["backup", file("backup"), ...target().with(1, nodes.url("node4"))]);
    await eventually(async () => (await backup()).code === 0, {
      deadlineMs: 60_000,
      intervalMs: 250,
      what: "a backup",
    });
  });
});

test("clients that know one address keep working while the nodes move to TLS", async () => {
  await using nodes = await ProcessCluster.start({ size: 3, peerTls: "require", startOnly: [] });
  // Both sets of ports are consecutive, so one distance fits every node.
  const offset = freePorts(6)[0]! - nodes.node("node1").clientPort;
  const tlsPort = (id: string) => String(nodes.node(id).clientPort + offset);
  const start = (id: string, step: string) => nodes.startNode(id, { "--client-tls": step, "--tls-port": tlsPort(id) });
  for (const id of nodes.ids) start(id, "accept");
  await nodes.leader();
  await nodes.featureLevelRaised();
  const options = { ca: readFileSync(nodes.caFile, "utf8"), timeoutMs: 60_000 };
  await using plain = connect(nodes.url("node1"), { timeoutMs: 60_000 });
  await using http = connect(`https://127.0.0.1:${tlsPort("node1")}`, { ...options, transport: "http" });
  await using socket = connect(`https://127.0.0.1:${tlsPort("node1")}`, { ...options, transport: "connection" });
  await using onMain = connect(nodes.url("node1").replace("http", "https"), options);
  await expect(onMain.status()).rejects.toThrow("this port has no TLS");
  await Promise.all([plain, http, socket].map((client) => client.queue("q").publish(1)));
  const insecure = async (metric: string, missing: string) => {
    const pages = nodes.ids.map((id) => fetch(`https://127.0.0.1:${tlsPort(id)}/metrics`, { tls: options }));
    const samples = (await Promise.all(pages.map(async (page) => (await page).text()))).flatMap(samplesOf);
    return valuesOf(samples, `mufakat_insecure_${metric}`, { missing }).reduce((a, b) => a + b);
  };
  const before = await insecure("requests_total", "tls");
  await Promise.all([http, socket].map((client) => client.call("queues.list", {})));
  expect(await insecure("requests_total", "tls")).toBe(before);
  await plain.call("queues.list", {});
  expect(await insecure("requests_total", "tls")).toBe(before + 1);
  const plainConnections = await insecure("connections", "tls");
  expect(plainConnections).toBeWithin(1, await insecure("connections", "token"));
  for (const id of nodes.ids) {
    await nodes.stop(id);
    await Promise.all([http, socket, ...(id === "node1" ? [plain] : [])].map((client) => client.queue("q").publish(1)));
    start(id, "require");
    const node = new NodeClient(`https://127.0.0.1:${tlsPort(id)}`, undefined, options.ca);
    await eventually(async () => (await node.call("GET", "/readyz")).status === 200, { deadlineMs: 60_000, what: id });
    expect(await nodes.root(id)).toBeUndefined();
  }
  expect((await onMain.call("queues.receiveBatch", { queue: "q", max: 100 })).messages).toHaveLength(10);
});

test("a certificate from outside serves clients, and status and metrics report its expiry and renewal", async () => {
  using outside = temporaryDirectory();
  await writeCertificates(outside.path, "other", new Map([["web", { host: "locks.test", port: 1 }]]), { days: 5 });
  const [pem, caFile] = [join(outside.path, "web.tls.pem"), join(outside.path, "ca.pem")];
  await using nodes = await ProcessCluster.start({ size: 1, startOnly: [] });
  nodes.startNode("node1", { "--client-tls": "require", "--client-cert": pem, "--client-key": pem });
  const url = nodes.url("node1").replace("http", "https");
  const shows = (text: string) =>
    eventually(async () => (await cli(["status", "--url", url, "--ca", caFile])).stdout.includes(text), {
      deadlineMs: 60_000,
      intervalMs: 100,
      what: text,
    });
  const metrics = async (): Promise<Record<string, number>> => {
    const page = await fetch(`${url}/metrics`, { headers: { host: "locks.test" }, tls: { ca: readFileSync(caFile) } });
    const samples = (await page.text()).matchAll(/^mufakat_(\w*certificate\w*) (\S+)/gm);
    return Object.fromEntries(samples.map(([, name, value]) => [name!, Number(value)]));
  };
  await shows("node1: --client-cert until");
  expect((await cli(["status", "--url", url, "--ca", caFile])).stdout).not.toContain("expires at");
  const fresh = await metrics();
  const daysUntil = (name: string) => (fresh[name]! * 1000 - Date.now()) / 86_400_000;
  expect(daysUntil("client_certificate_expiry_timestamp_seconds")).toBeCloseTo(5, 1);
  // Its validity began three days ago.
  expect(daysUntil("client_certificate_renewal_timestamp_seconds")).toBeCloseTo(3, 1);
  expect(fresh).toMatchObject({ certificate_restart_needed: 0, certificate_file_unusable: 0 });
  await renewCertificates(outside.path, ["web"]);
  const expiry = "client_certificate_expiry_timestamp_seconds";
  await eventually(async () => (await metrics())[expiry] !== fresh[expiry], { what: "the new expiry" });
  expect(await presentedAt(nodes.node("node1").clientPort)).toBe(fingerprintOf(pem));
  expect(await metrics()).toMatchObject({ certificate_restart_needed: 0, certificate_file_unusable: 0 });
  writeFileSync(pem, "");
  await shows("would not restart");
  expect(await metrics()).toMatchObject({ certificate_file_unusable: 1 });
});

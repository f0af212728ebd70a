/** Real nodes recognize their Redis across restarts and joins, and present a client certificate (rule U7). */
import { describe, expect, test } from "bun:test";
import { copyFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster, sourceProgram } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { has } from "../../support/needs.ts";
import { type Certificate, makeCertificate } from "../../support/peers/certificate.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { RedisCluster, SentinelSet, takeAllSlots } from "../../support/redis/redis-topologies.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const CALM = { downAfterMs: 60_000 };
const inRedis = (url: string) => [
  "--queue-store",
  "redis",
  "--cache-store",
  "redis",
  "--redis-wait",
  "0",
  "--redis-allow-loss",
  "--redis",
  url,
];

async function run(command: readonly string[], variables: Record<string, string> = {}) {
  const assignments = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  const { code, stdout, stderr } = await runCommand(["env", ...assignments, ...command]);
  return { code, text: stdout + stderr };
}

const statusOf = async (cluster: ProcessCluster) =>
  (await run([...sourceProgram, "status", "--url", cluster.url("node1")])).text;

/** Publishes to ten queues and writes ten cached values. */
async function write(cluster: ProcessCluster, id: string): Promise<void> {
  for (let at = 0; at < 10; at++) {
    for (const path of [`/queue/q${at}`, `/cache/k${at}`]) {
      const isDone = async () => (await cluster.client(id).call("POST", path, { body: { data: at } })).status === 200;
      await eventually(isDone, { what: () => `${id} writes ${path}\n${cluster.outputs()}` });
    }
  }
}

async function conflictsOf(cluster: ProcessCluster, id: string): Promise<number[]> {
  const page = await (await fetch(`${cluster.url(id)}/metrics`)).text();
  return [...page.matchAll(/^mufakat_redis_conflicts\{.*\} (\d+)/gm)].map(([, value]) => Number(value));
}

describe.if(has("redis-server"))("a node", () => {
  test("that restarts or joins stays in its Cluster, although the URL names only a server that was reused", async () => {
    await using redis = await RedisCluster.start(CALM);
    const [heir, , reused] = redis.servers as [RedisServer, RedisServer, RedisServer];
    const flags = inRedis(`redis+cluster://127.0.0.1:${reused.port}`);
    await using cluster = await ProcessCluster.start({ size: 2, initialMembers: 1, flags });
    await write(cluster, "node1");
    await cluster.stop("node1");
    await redis.remove(reused, heir);
    await takeAllSlots(reused);

    const message = `127.0.0.1:${reused.port} belongs to another Redis Cluster`;
    const refused = { code: 78, text: expect.stringContaining(message) };
    expect(await run([...cluster.command("node1"), "--check"])).toEqual(refused);
    cluster.startNode("node1");
    await cluster.ready("node1");
    expect(await run([...cluster.command("node2"), "--check"])).toEqual(refused);
    cluster.startNode("node2");
    await cluster.ready("node2");
    for (const id of ["node1", "node2"]) {
      await write(cluster, id);
      await eventually(async () => (await conflictsOf(cluster, id)).join() === "1,1", { what: "the metric shows it" });
    }
    expect(await reused.ask("DBSIZE")).toBe(0);
    expect(cluster.outputs()).toContain(message);
    expect(await statusOf(cluster)).toMatch(new RegExp(`Redis problem: .*${message}`));
  }, 180_000);

  test("starts beside a foreign server without using it, and moves when the URL changes", async () => {
    await using server = await RedisServer.start();
    await using next = await RedisServer.start();
    let url = server.url;
    const flags = ["--queue-store", "redis", "--cache-store", "redis", "--redis-allow-loss"];
    await using cluster = await ProcessCluster.start({ size: 1, flags, environment: () => ({ MUFAKAT_REDIS: url }) });
    await cluster.stop("node1");
    await server.ask("FLUSHALL");
    await server.ask("HSET", "test:cache:", "id", "another");

    const message = "is not the Redis that this node has used";
    expect(await run([...cluster.command("node1"), "--check", "--redis", url])).toEqual({
      code: 78,
      text: expect.stringContaining(message),
    });
    cluster.startNode("node1");
    await cluster.ready("node1");
    const node = cluster.client("node1");
    expect((await node.call("POST", "/lock/a?owner=x")).status).toBe(200);
    for (const path of ["/queue/q", "/cache/k"]) {
      expect((await node.call("POST", path, { body: { data: 1 } })).status).toBe(503);
    }
    expect(await server.ask("DBSIZE")).toBe(1);
    expect(cluster.outputs()).toContain(message);
    expect(await statusOf(cluster)).toContain(message);

    await cluster.stop("node1");
    url = next.url;
    cluster.startNode("node1");
    await cluster.ready("node1");
    await write(cluster, "node1");
  }, 120_000);
});

describe.if(has("redis-server", "openssl"))("a Redis that demands a client certificate", () => {
  test.each([
    ["one server", (tls) => RedisServer.startWith({ tls, demandsCertificate: true }), "TLSv1.3"],
    ["one server", (tls) => RedisServer.startWith({ tls, demandsCertificate: true }), "TLSv1.2"],
    ["Sentinel", (tls) => SentinelSet.start({ ...CALM, replicas: 1, sentinels: 1, tls, demandsCertificate: true }), ""],
    ["a Cluster", (tls) => RedisCluster.start({ ...CALM, primaries: 2, tls, demandsCertificate: true }), ""],
  ] as [string, (tls: Certificate) => Promise<RedisServer | SentinelSet | RedisCluster>, string][])(
    "works with one, and fails the check without: %s",
    async (_name, start, protocol) => {
      using folder = temporaryDirectory();
      const tls = makeCertificate(folder.path, "IP:127.0.0.1");
      await using redis = await start(tls);
      if (redis instanceof RedisServer) await redis.ask("CONFIG", "SET", "tls-protocols", protocol);
      const flags = inRedis(redis.url.replace("redis:", "rediss:"));
      const trusting = { NODE_EXTRA_CA_CERTS: tls.certificateFile };
      const serve = [...sourceProgram, "serve", "--data", join(folder.path, "data"), ...flags, "--check"];
      const refused = (text: string) => ({ code: 78, text: expect.stringContaining(text) });
      expect(await run(serve, trusting)).toEqual(refused("client certificate: set --redis-cert and --redis-key"));

      mkdirSync(join(folder.path, "other"));
      const stranger = makeCertificate(join(folder.path, "other"), "DNS:stranger");
      const presenting = ({ certificateFile, keyFile }: Certificate) => [
        "--redis-cert",
        certificateFile,
        "--redis-key",
        keyFile,
      ];
      expect(await run([...serve, ...presenting(stranger)], trusting)).toEqual(refused("rejects the certificate"));

      const options = { size: 1, flags: [...flags, ...presenting(tls)], environment: () => trusting };
      await using cluster = await ProcessCluster.start(options);
      await write(cluster, "node1");
      expect(await statusOf(cluster)).not.toMatch(/Redis problem|unreachable/);
    },
    120_000,
  );

  test("gets a renewed one without a restart of the node", async () => {
    using folder = temporaryDirectory();
    const [tls, renewed, used] = ["first", "renewed", "used"].map((name) => {
      mkdirSync(join(folder.path, name));
      return makeCertificate(join(folder.path, name), "IP:127.0.0.1");
    }) as [Certificate, Certificate, Certificate];
    const install = ({ certificateFile, keyFile }: Certificate): void => {
      copyFileSync(certificateFile, used.certificateFile);
      copyFileSync(keyFile, used.keyFile);
    };
    install(tls);
    const [plain = 0] = freePorts(1);
    await using redis = await RedisServer.startWith({ tls, demandsCertificate: true }, "--port", String(plain));
    await using cluster = await ProcessCluster.start({
      size: 1,
      flags: [
        ...inRedis(`rediss://127.0.0.1:${redis.port}`),
        "--redis-cert",
        used.certificateFile,
        "--redis-key",
        used.keyFile,
      ],
      environment: () => ({ NODE_EXTRA_CA_CERTS: tls.certificateFile }),
    });
    const cli = ["redis-cli", "-h", "127.0.0.1", "-p", String(plain)];
    await run([...cli, "CONFIG", "SET", "tls-ca-cert-file", renewed.certificateFile]);
    await run([...cli, "CLIENT", "KILL", "TYPE", "normal"]);
    await eventually(async () => (await statusOf(cluster)).includes("rejects the certificate"), {
      what: "it is refused",
    });
    install(renewed);
    await write(cluster, "node1");
  }, 120_000);
});

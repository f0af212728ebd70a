import { describe, expect, test } from "bun:test";
import type { Durability } from "../../../../src/node/server/features/queues/backend.ts";
import { probeRedis } from "../../../../src/node/server/features/queues/redis/probe.ts";
import { parseRedisUrl } from "../../../../src/node/server/plumbing/redis/redis-url.ts";
import { makeCertificate } from "../../../support/peers/certificate.ts";
import { eventually } from "../../../support/eventually.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { openRedisQueues } from "../../../support/redis/redis-queues.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { bodyOf, message } from "../../core/queue/harness.ts";
import { has } from "../../../support/needs.ts";

const NOW = { max: 10, waitMs: 0, visibilityMs: undefined };
const ALWAYS = ["--appendonly", "yes", "--appendfsync", "always"];
const NO_INFO = ["--rename-command", "INFO", ""];
const NO_CONFIG = ["--rename-command", "CONFIG", ""];

const check = (url: string) => probeRedis({ ...parseRedisUrl(url)!, allowsLoss: true }, "test", "queues");

describe.if(has("redis-server"))("a Redis", () => {
  test.each<[string, string[], Durability]>([
    ["neither INFO nor CONFIG", [...NO_INFO, ...NO_CONFIG], "redis_memory"],
    ["no INFO", NO_INFO, "redis_always"],
    ["no CONFIG", NO_CONFIG, "redis_memory"],
    ["INFO and CONFIG but no fsync during rewrites", ["--no-appendfsync-on-rewrite", "yes"], "redis_memory"],
  ])("that has %s serves queues and reports only verifiable durability", async (_, settings, durability) => {
    await using server = await RedisServer.start(...ALWAYS, ...settings);
    expect(await check(server.url)).toEqual({ state: "healthy", detail: durability });
    const { queues } = await openRedisQueues(server.url);
    await queues.publish("q", [message("a")]);
    expect((await queues.receive("q", NOW)).map(bodyOf)).toEqual(["a"]);
    expect(queues.durability).toBe(durability);
    await queues.close();
  });

  test.each([[[]], [[...NO_INFO, ...NO_CONFIG]]])("that is a cluster is refused by name, with %j", async (settings) => {
    await using server = await RedisServer.start("--cluster-enabled", "yes", ...settings);
    for (const url of [server.url, `${server.url}/3`]) {
      expect(await check(url)).toEqual({ state: "unhealthy", detail: expect.stringContaining("Cluster") });
      await expect(openRedisQueues(url)).rejects.toThrow("Cluster");
    }
  });

  test("works with only a password, and uses the URL's database", async () => {
    await using server = await RedisServer.start("--requirepass", "50%off/&%41");
    expect(await check(server.url)).toMatchObject({ state: "unhealthy", detail: expect.stringContaining("password") });
    const url = `redis://:50%off%2F&%2541@127.0.0.1:${server.port}/3`;
    const { queues, parts } = await openRedisQueues(url);
    await queues.publish("q", [message("a")]);
    expect(await parts.router.primaries[0]!.redis.info("keyspace")).toMatch(/^db3:/m);
    expect(await parts.router.primaries[0]!.redis.info("keyspace")).not.toMatch(/^db0:/m);
    await queues.close();
  });

  test("that forbids SELECT is refused, and no other database is written", async () => {
    await using server = await RedisServer.start();
    await server.ask("ACL", "SETUSER", "u", "on", ">p", "~*", "&*", "+@all", "-select");
    const url = `redis://u:p@127.0.0.1:${server.port}`;
    expect(await check(`${url}/3`)).toMatchObject({ state: "unhealthy", detail: expect.stringContaining("+select") });
    expect(await check(url)).toMatchObject({ state: "healthy" });
    expect(await server.ask("DBSIZE")).toBe(0);
  });

  test("that is a replica does not pass the check, and is used once it is a primary", async () => {
    await using server = await RedisServer.start();
    await server.ask("REPLICAOF", "127.0.0.1", "1");
    expect(await check(server.url)).toEqual({ state: "unhealthy", detail: expect.stringContaining("replica") });
    const { queues } = await openRedisQueues(server.url, { timings: { examineMs: 50 } });
    await expect(queues.publish("q", [message("a")])).rejects.toMatchObject({ code: "store_unavailable" });
    await server.ask("REPLICAOF", "NO", "ONE");
    await eventually(() => queues.publish("q", [message("a")]), { what: "it is a primary" });
    await queues.close();
  });

  test("that is still loading is used as soon as it has loaded", async () => {
    await using server = await RedisServer.start(...ALWAYS, "--key-load-delay", "1000", "--aof-use-rdb-preamble", "no");
    const before = await openRedisQueues(server.url);
    await before.queues.publish(
      "q",
      Array.from({ length: 500 }, () => message("a")),
    );
    await before.queues.close();
    await server.kill();
    await server.start();
    const { queues } = await openRedisQueues(server.url, { timings: { startMs: 1 } });
    expect(await queues.statistics("q")).toMatchObject({ ready: 500 });
    await queues.close();
  });

  test.if(has("openssl"))("with TLS is reachable by IP address, without SNI", async () => {
    using folder = temporaryDirectory();
    const { keyFile, certificateFile, certificate } = makeCertificate(folder.path, "IP:127.0.0.1", "DNS:localhost");
    const [port = 0] = freePorts(1);
    const tls = ["--tls-port", String(port), "--tls-auth-clients", "no", "--tls-ca-cert-file", certificateFile];
    await using server = await RedisServer.start(...tls, "--tls-cert-file", certificateFile, "--tls-key-file", keyFile);
    await eventually(() => server.ask("PING"), { what: "it is there" });
    for (const host of ["127.0.0.1", "localhost"]) {
      const address = { ...parseRedisUrl(`rediss://${host}:${port}`)!, allowsLoss: true };
      // Trust the test's own certificate.
      const options = { ...address.options, tls: { ...address.options.tls, ca: certificate } };
      expect(await probeRedis({ ...address, options }, "test", "queues")).toMatchObject({ state: "healthy" });
      expect(await probeRedis(address, "test", "queues")).toMatchObject({ state: "away" });
    }
  });
});

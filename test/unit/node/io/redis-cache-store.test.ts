import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { CacheError } from "../../../../src/node/engine/cache/cache-backend.ts";
import { RedisCacheStore } from "../../../../src/node/server/features/cache/redis-store.ts";
import type { RedisTimings } from "../../../../src/node/io/redis/connection.ts";
import { RedisRouter } from "../../../../src/node/io/redis/router.ts";
import { parseRedisUrl } from "../../../../src/node/server/plumbing/redis/redis-url.ts";
import { eventually } from "../../../support/eventually.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { has } from "../../../support/needs.ts";

const log = { debug() {}, info() {}, warn() {}, error() {} };
const text = (value: string, contentType = "text/plain") => ({ body: new TextEncoder().encode(value), contentType });

async function openStore(server: RedisServer, timings: Partial<RedisTimings> = {}) {
  const connection = new RedisRouter({
    address: { ...parseRedisUrl(server.url)!, allowsLoss: true },
    name: "test",
    log,
    timings,
    keeps: "cached values",
    clusterName: "c1",
  });
  await connection.start();
  return {
    store: new RedisCacheStore(connection, "c1"),
    connection,
    [Symbol.asyncDispose]: () => connection.close(),
  };
}

async function codeOf(asked: Promise<unknown>): Promise<string | undefined> {
  const error = await asked.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  if (error !== undefined && !(error instanceof CacheError)) throw error;
  return error?.code;
}

if (has("redis-server")) {
  describe("a cache's store in Redis", () => {
    let server: RedisServer;
    let opened: Awaited<ReturnType<typeof openStore>>;
    let store: RedisCacheStore;
    beforeAll(async () => {
      server = await RedisServer.start();
      opened = await openStore(server);
      store = opened.store;
    });
    afterAll(async () => {
      await opened[Symbol.asyncDispose]();
      await server[Symbol.asyncDispose]();
    });

    test("returns a saved value byte for byte, with its version and type", async () => {
      const body = Uint8Array.from({ length: 512 }, (_, i) => i % 256);
      expect(await store.load("bytes", "0")).toBeUndefined();
      expect(await store.save("bytes", { body, contentType: "image/png" }, "1.5", undefined)).toBe("saved");
      const found = await store.load("bytes", "1.6");
      expect(found).toEqual({ value: { body, contentType: "image/png" }, version: "1.5", expiresInMs: undefined });
      await store.save("{}: ü", text(""), "1", undefined);
      expect((await store.load("{}: ü", "2"))?.value.body.length).toBe(0);
    });

    // Rule C7.
    test("accepts only larger versions in any order, and repeats idempotently", async () => {
      expect(await store.save("order", text("b"), "1.2", undefined)).toBe("saved");
      expect(await store.save("order", text("a"), "1.1", undefined)).toBe("superseded");
      expect(await store.save("order", text("b"), "1.2", undefined)).toBe("saved");
      expect(await store.save("order", undefined, "1.1", undefined)).toBe("superseded");
      expect((await store.load("order", "1.2"))?.version).toBe("1.2");
    });

    // Rule Q5.
    test("refuses a write that was under way for so long that a later deletion may be forgotten", async () => {
      const readings = [Date.now() - 130_000];
      const paused = new RedisCacheStore(opened.connection, "c1", () => readings.pop() ?? Date.now());
      expect(await codeOf(paused.save("late", text("old"), "1", undefined))).toBe("store_unavailable");
      expect(await store.load("late", "2")).toBeUndefined();
    });

    test("takes the writes of a node whose clock is an hour behind", async () => {
      const behind = new RedisCacheStore(opened.connection, "c1", () => Date.now() - 3_600_000);
      for (const version of ["1", "2"])
        expect(await behind.save("behind", text("a"), version, undefined)).toBe("saved");
    });

    test("compares versions bytewise in any locale", async () => {
      await store.save("bytewise", text("a"), "a", undefined);
      expect(await store.save("bytewise", text("B"), "B", undefined)).toBe("superseded");
      expect(await store.save("bytewise", text("aa"), "a.", undefined)).toBe("saved");
    });

    // Rule C7.
    test("fences an excluded owner's writes once the next owner has read, with or without a value", async () => {
      await store.save("fenced", text("old"), "1.1", undefined);
      for (const key of ["fenced", "fenced-absent"]) {
        await store.load(key, "2.0");
        expect(await store.save(key, text("late"), "1.2", undefined)).toBe("superseded");
        expect(await store.save(key, undefined, "1.3", undefined)).toBe("superseded");
        expect(await store.save(key, text("new"), "2.1", undefined)).toBe("saved");
        expect((await store.load(key, "2.2"))?.version).toBe("2.1");
      }
    });

    test("confirms a repeated save even after a later fence", async () => {
      await store.save("retried", text("a"), "1.1", undefined);
      await store.load("retried", "2");
      expect(await store.save("retried", text("a"), "1.1", undefined)).toBe("saved");
    });

    test("keeps the versions of deleted and expired values for a limited time", async () => {
      await store.save("removed", text("a"), "5", undefined);
      expect(await store.save("removed", undefined, "6", undefined)).toBe("saved");
      await store.save("fresh", text("a"), "6", 3_600_000);
      expect((await store.load("fresh", "6"))?.expiresInMs).toBeWithin(1, 3_600_001);
      expect(await store.save("old", text("a"), "6", 100)).toBe("saved");
      await eventually(async () => (await store.load("old", "6")) === undefined, { what: "it has expired" });
      for (const key of ["removed", "old"]) {
        expect(await store.load(key, "6")).toBeUndefined();
        expect(await store.save(key, text("late"), "4", undefined)).toBe("superseded");
        const leftMs = Number(await server.ask("PTTL", `c1:cache:${key}`));
        expect(leftMs).toBeGreaterThan(60_000);
        expect(leftMs).toBeLessThanOrEqual(120_100);
      }
    });

    test("never expires a value without a TTL, even if its predecessor had one", async () => {
      await store.save("kept", text("a"), "1", 60_000);
      expect(Number(await server.ask("PTTL", "c1:cache:kept"))).toBeGreaterThan(0);
      await store.save("kept", text("a"), "2", undefined);
      await store.load("kept", "3");
      expect(await server.ask("PTTL", "c1:cache:kept")).toBe(-1);
    });

    test("pipelines the writes of one turn", async () => {
      const reads = async (): Promise<number> =>
        Number(/total_reads_processed:(\d+)/.exec(String(await server.ask("INFO", "stats")))?.[1]);
      const before = await reads();
      await Promise.all(Array.from({ length: 500 }, (_, i) => store.save(`many-${i}`, text("a"), "1", undefined)));
      expect((await reads()) - before).toBeLessThan(100);
    });
  });

  describe("while Redis", () => {
    const quick = { outageGraceMs: 200, maxBackOffMs: 50 };

    test("is down, loads and saves fail until it is back", async () => {
      await using server = await RedisServer.start("--appendonly", "yes", "--appendfsync", "always");
      await using opened = await openStore(server, quick);
      const { store } = opened;
      await store.save("x", text("a"), "1", undefined);
      await server.kill();
      await eventually(() => !opened.connection.isUsable("k"), { what: "the connection is closed" });
      expect(await codeOf(store.load("x", "2"))).toBe("store_unavailable");
      expect(await codeOf(store.save("x", text("b"), "2", undefined))).toBe("store_unavailable");
      await server.start();
      await eventually(() => opened.connection.isUsable("k"), { what: "Redis is back" });
      expect((await store.load("x", "3"))?.version).toBe("1");
    });

    test("is unresponsive, a save times out with an unknown outcome", async () => {
      await using server = await RedisServer.start();
      await using opened = await openStore(server, { ...quick, beatMs: 50, silenceMs: 3_000 });
      await server.signal("SIGSTOP");
      const asked = [opened.store.save("x", text("a"), "1", undefined), opened.store.load("x", "1")];
      expect(await Promise.all(asked.map(codeOf))).toEqual(["outcome_unknown", "store_unavailable"]);
    });

    test("is full, saves fail and nothing is evicted", async () => {
      await using server = await RedisServer.start("--maxmemory", "3mb");
      await using opened = await openStore(server);
      const { store } = opened;
      const big = text("x".repeat(200_000));
      let refused: string | undefined;
      for (let i = 0; i < 50 && refused === undefined; i++) {
        refused = await codeOf(store.save(`big-${i}`, big, "1", undefined));
      }
      expect(refused).toBe("store_unavailable");
      expect(await server.ask("EXISTS", "c1:cache:big-0")).toBe(1);
      expect((await store.load("big-0", "1.5"))?.version).toBe("1");
      // A removal makes room.
      expect(await store.save("big-0", undefined, "2", undefined)).toBe("saved");
    });
  });
}

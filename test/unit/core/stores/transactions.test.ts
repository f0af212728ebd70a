import { describe, expect, test } from "bun:test";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { StoreOperation } from "../../../../src/core/stores/fields.ts";
import { increment, listKeys, publish, remove, set, StoreHarness } from "./store-harness.ts";

describe("a transaction (rule S1)", () => {
  test.each<[string, StoreOperation]>([
    ["version_mismatch", { type: "check", key: "n", ifVersion: 0 }],
    ["version_mismatch", remove("missing", 7)],
    ["out_of_range", increment("n", -2, { min: 0 })],
    ["out_of_range", increment("n", Number.MAX_SAFE_INTEGER)],
    ["not_integer", increment("text", 1)],
    ["unknown_receipt", { type: "ack", receipt: { message: 9, attempt: 1, nonce: 1 } }],
  ])("that ends in %s changes nothing", (reason, failing) => {
    const shard = new StoreHarness();
    shard.commit(set("n", "1"), set("text", '"1"'));
    const outcome = shard.run({
      operations: [set("new", "2"), publish("q", "m", true), publish("far", "m"), failing],
      dedupe: { id: "d", windowMs: 1_000 },
    });
    expect(outcome).toMatchObject({ type: "failed", index: 3, reason });
    expect(listKeys(shard.machine).keys).toEqual(["n", "text"]);
    expect(shard.bodies("q", "ready")).toEqual([]);
    expect(shard.machine.stores.tables.effects.size).toBe(0);
    expect(shard.machine.stores.tables.ids.size).toBe(0);
  });

  test("sees its own writes, and compares versions with the state before it", () => {
    const shard = new StoreHarness();
    const outcome = shard.commit(set("n", "5"), increment("n", 2), remove("n"), increment("n", -1), remove("x"), {
      type: "check",
      key: "n",
      ifVersion: 0,
    });
    expect(outcome).toMatchObject({ type: "committed", results: [7, 1, -1, 0] });
    expect(shard.read("n").value).toBe("-1");
  });

  test.each(["5", " 5\n", "5.0", "0.5e1"])("increments %j", (value) => {
    const shard = new StoreHarness();
    expect(shard.commit(set("n", value), increment("n", 1))).toMatchObject({ results: [6] });
  });

  test.each(["1.5", "null", "true", "[]", "9007199254740993", "1e400"])("does not increment %s", (value) => {
    const shard = new StoreHarness();
    expect(shard.commit(set("n", value), increment("n", 0))).toMatchObject({ reason: "not_integer" });
  });

  test("that has failed is not run again by a late copy of its request (rule Q1)", () => {
    const shard = new StoreHarness();
    const request = { operations: [increment("stock", -1, { min: 0 })], dedupe: undefined };
    shard.run(request, "s", "key");
    shard.commit(set("stock", "1"));
    expect(shard.run(request, "s", "key").type).toBe("failed");
    expect(shard.read("stock").value).toBe("1");
  });

  test("gives a re-created key a new version", () => {
    const shard = new StoreHarness();
    shard.commit(set("k", "1"));
    const { version } = shard.read("k");
    shard.commit(remove("k"));
    shard.commit(set("k", "1"));
    expect(shard.commit(set("k", "2", { ifVersion: version })).type).toBe("failed");
  });

  test("is a duplicate within its dedupe window only, and before its conditions are checked", () => {
    const shard = new StoreHarness();
    const request = { operations: [set("k", "1", { ifVersion: 0 })], dedupe: { id: "d", windowMs: 500 } };
    shard.run(request);
    expect(shard.run(request)).toEqual({ type: "duplicate", version: shard.read("k").version });
    expect(shard.run(request, "other").type).toBe("committed");
    shard.nowMs += 500;
    expect(shard.run(request).type).toBe("failed");
  });

  test("is skipped below its feature level", () => {
    const shard = new StoreHarness(limits, 1, BASE_LEVEL);
    const transactions = [{ operations: [set("k", "1")], dedupe: undefined }];
    shard.ask({ type: "commitTransactions", store: "s", wallMs: 0, isShort: false, transactions });
    expect(shard.machine.undecodable).toBe(1);
  });
});

describe("a full shard", () => {
  test("refuses new keys and dedupe ids, but overwrites, deletes and swaps", () => {
    const shard = new StoreHarness({ ...limits, maxShardStoreKeys: 2 });
    shard.commit(set("a", "1"), set("b", "1"));
    expect(shard.commit(set("c", "1"))).toMatchObject({ limit: "maxShardStoreKeys" });
    expect(shard.run({ operations: [set("a", "2")], dedupe: { id: "d", windowMs: 1 } }).type).toBe("limit");
    expect(shard.commit(set("a", "22"), remove("b"), set("c", "1")).type).toBe("committed");
  });

  test("refuses more bytes, but not a smaller value", () => {
    const shard = new StoreHarness({ ...limits, maxShardStoreBytes: 1_000 });
    shard.commit(set("a", "1".repeat(950)));
    expect(shard.commit(set("b", "1".repeat(100)))).toMatchObject({ limit: "maxShardStoreBytes" });
    expect(shard.commit(publish("far", "1".repeat(100)))).toMatchObject({ limit: "maxShardStoreBytes" });
    expect(shard.commit(set("a", "1")).type).toBe("committed");
  });

  test("refuses a new store until an old one is empty", () => {
    const shard = new StoreHarness({ ...limits, maxStores: 1 });
    const other = { operations: [set("k", "1")], dedupe: undefined };
    shard.commit(set("k", "1"));
    expect(shard.run(other, "other")).toMatchObject({ limit: "maxStores" });
    shard.commit(remove("k"));
    expect(shard.run(other, "other").type).toBe("committed");
  });
});

describe("a TTL (rule S2)", () => {
  test("hides its key before the sweep", () => {
    const shard = new StoreHarness();
    shard.commit(set("k", "1", { ttlMs: 100 }));
    shard.nowMs += 100;
    shard.apply("noop", new Uint8Array(0));
    expect(shard.read("k").version).toBe(0);
    expect(listKeys(shard.machine).keys).toEqual([]);
    expect(shard.commit(increment("k", 1), set("k", "2", { ifVersion: 0 }))).toMatchObject({ results: [1] });
  });

  test("does not hide its key by a lease time that no entry has", () => {
    const shard = new StoreHarness();
    shard.commit(set("k", "1", { ttlMs: 100 }));
    shard.nowMs += 200;
    expect(shard.read("k")).toMatchObject({ value: "1", expiresInMs: 1 });
  });

  test.each<[string, StoreOperation, number | undefined]>([
    ["a set removes it", set("k", "2"), undefined],
    ["a set replaces it", set("k", "2", { ttlMs: 50 }), 50],
    ["a set can keep it", set("k", "2", { ttlMs: 50, keepsTtl: true }), 100],
    ["an increment keeps it", increment("k", 1, { ttlMs: 50 }), 100],
  ])("%s", (_, operation, expiresInMs) => {
    const shard = new StoreHarness();
    shard.commit(increment("k", 1, { ttlMs: 100 }));
    shard.commit(operation);
    expect(shard.read("k").expiresInMs).toBe(expiresInMs);
  });

  test("of many keys ends in bounded steps, and leaves nothing (rule D10)", () => {
    const shard = new StoreHarness({ ...limits, maxStoreStep: 10, keyBlockBytes: 32 });
    const operations = Array.from({ length: 100 }, (_, at) => set(`k${at}`, "1", { ttlMs: 100 }));
    shard.run({ operations, dedupe: { id: "d", windowMs: 100 } });
    shard.nowMs += 1_000;
    expect(shard.sweep()).toBeGreaterThanOrEqual(10);
    expect(shard.machine.stores.rows.rows).toBe(0);
    expect(shard.machine.stores.nextDueMs).toBeUndefined();
  });
});

test("a deleted store is empty at once, and its rows go in bounded steps", () => {
  const shard = new StoreHarness({ ...limits, maxStoreStep: 10, keyBlockBytes: 32 });
  const request = {
    operations: Array.from({ length: 100 }, (_, at) => set(`k${at}`, "1")),
    dedupe: { id: "d", windowMs: 99_000 },
  };
  shard.run(request);
  expect(shard.ask({ type: "dropStore", store: "s", wallMs: shard.wallMs })).toEqual({ type: "counted", count: 100 });
  expect(shard.run({ ...request, operations: [set("k7", "2")] }).type).toBe("committed");
  expect(listKeys(shard.machine).keys).toEqual(["k7"]);
  expect(shard.sweep()).toBeGreaterThanOrEqual(10);
  expect(listKeys(shard.machine).values).toEqual(["2"]);
  expect(shard.machine.stores.tables.keys.size).toBe(1);
});

test("a read of scattered values loads a small multiple of their size (rule D10)", () => {
  const shard = new StoreHarness();
  const keys = Array.from({ length: 3_000 }, (_, at) => `k${at}`);
  for (const key of keys) shard.commit(set(key, "1".repeat(3_000)));
  const scattered = keys.filter((_, at) => at % 50 === 0);
  for (const key of scattered) shard.read(key);
  expect(shard.machine.stores.pages.missedBytes).toBeLessThan(10 * scattered.length * 3_000);
});

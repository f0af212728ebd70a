// Rule S5.
import { expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { ChangeFeed } from "../../../../src/core/stores/feed.ts";
import { remove, set, StoreHarness } from "./store-harness.ts";

test("a listener gets each transaction's net writes, and expiries, under its prefix", () => {
  const shard = new StoreHarness();
  const start = shard.listen();
  shard.commit(set("a:1", "1"), set("a:1", "2", { ttlMs: 10 }), set("b:1", "3"), remove("a:never"));
  shard.pass(10);
  const { changes, hasGap } = shard.changes(start, "a:");
  expect(changes.map(({ key, value }) => `${key}=${value}`)).toEqual(["a:1=2", "a:1=undefined"]);
  expect(changes[1]!.version).toBeGreaterThan(changes[0]!.version);
  expect(hasGap).toBe(false);
});

test("a page ends between transactions", () => {
  const shard = new StoreHarness();
  const start = shard.listen();
  for (let turn = 0; turn < 10; turn++) shard.commit(...Array.from({ length: 128 }, (_, at) => set(`k${at}`, "1")));
  const first = shard.changes(start);
  expect(first.changes).toHaveLength(8 * 128);
  expect(first.isLast).toBe(false);
  expect(shard.changes(first.next).changes).toHaveLength(2 * 128);
});

test("a listener that falls behind gets a gap, but not because of another store", () => {
  const shard = new StoreHarness({ ...limits, maxStoreFeedBytes: 4_000 });
  const start = shard.listen();
  shard.commit(set("k", "1"));
  const { next } = shard.changes(start);
  for (let turn = 0; turn < 100; turn++) shard.run({ operations: [set("k", "1")], dedupe: undefined }, "busy");
  expect(shard.changes(start).hasGap).toBe(true);
  expect(shard.changes(next).hasGap).toBe(false);
});

test("a replica that has loaded a snapshot reports a gap for what lies before it", () => {
  const shard = new StoreHarness();
  const start = shard.listen();
  shard.commit(set("k", "1"));
  const restored = shard.restored();
  expect(shard.changes(start, "", restored).hasGap).toBe(true);
  expect(shard.changes(shard.changes(start).next, "", restored).hasGap).toBe(false);
});

test("a listener notices a restore, although the new cluster has passed its position", () => {
  const shard = new StoreHarness();
  shard.commit(set("k", "1"));
  const backup = shard.restored();
  shard.commit(set("k", "2"));
  const { version } = shard.read("k");
  backup.skipNumbersTo(version + 1_000);
  shard.machine = backup;
  shard.commit(set("other", "1"));
  expect(shard.changes(version).hasGap).toBe(true);
});

test("a listener notices that its store was deleted", () => {
  const shard = new StoreHarness();
  shard.commit(set("k", "1"));
  const start = shard.listen();
  shard.ask({ type: "dropStore", store: "s", wallMs: shard.wallMs });
  const { hasGap, next } = shard.changes(start);
  expect(hasGap).toBe(true);
  expect(shard.changes(next).hasGap).toBe(false);
});

test("the feed counts the unused room of its buffers", () => {
  const feed = new ChangeFeed(320_000);
  for (let version = 1; version <= 100; version++) {
    feed.begin("s", version);
    feed.add("k", new Uint8Array(6_000));
  }
  const buffers = new Set(feed.read("s", "", feed.floorOf("s")).changes.map(({ value }) => value.buffer));
  expect([...buffers].reduce((sum, { byteLength }) => sum + byteLength, 0)).toBeLessThan(350_000);
});

import { describe, expect, mock, test } from "bun:test";
import { sleep } from "../../../../src/library/client/clock.ts";
import { type MufakatError, RawJson } from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

describe.each(["silent", "down", "unroutable"] as const)("while all nodes are %s", (fault) => {
  test("only the first call that fails open waits, and each reports the cause once", async () => {
    const { cluster, clock, end } = scripted({ a: fault, b: fault, c: fault });
    const pages = cluster.cacheNamespace("pages");
    const causes: MufakatError[] = [];
    const options = { failOpen: true, onFailOpen: (error: MufakatError) => void causes.push(error) };
    expect(await end(pages.getOrLoad("first", () => 1, { ...options, tags: "x" }))).toBe(1);
    expect(clock.nowMs).toBeLessThan(1_020);
    const startMs = clock.nowMs;
    const mark = (await end(pages.mark(options))) as string;
    const results = [
      await end(pages.get("k", options)),
      await end(pages.set("k", 1, options)),
      await end(pages.isCurrent(mark, options)),
      await end(pages.getOrLoad("k", (_, addTags) => (addTags("y"), 2), options)),
      // A mark from an outage stores nothing, and so needs no node.
      await end(pages.set("k", 1, { mark })),
    ];
    expect(results).toEqual([undefined, false, false, 2, false]);
    expect([clock.nowMs - startMs, causes.length]).toEqual([0, 6]);
  });

  test("invalidations never fail open", async () => {
    const { cluster, end } = scripted({ a: fault, b: fault, c: fault });
    const pages = cluster.cacheNamespace("pages");
    await end(pages.get("k", { failOpen: true }));
    for (const call of [() => pages.invalidate("x"), () => pages.clear(), () => pages.delete("k")]) {
      expect(await end(call())).toMatchObject({ name: "MufakatError", retryable: true });
    }
  });
});

test("a refused token is thrown in spite of failOpen", async () => {
  const { cluster, end } = scripted({ a: "forbidden", b: "forbidden", c: "forbidden" });
  const loaded = cluster.cacheNamespace("pages").getOrLoad("k", () => 1, { failOpen: true });
  expect(await end(loaded)).toMatchObject({ code: "forbidden" });
});

test("while the keys of its tags are slow, only the first call waits, and no loader is blamed", async () => {
  const { cluster, clock, end, outputs } = scripted({ a: "ok", b: "ok", c: "ok" });
  const entry = RawJson.from('{"generation":"1-1","since":"1","tags":["x"],"value":1}');
  Object.assign(outputs, { "cache.read": { data: entry, version: "1" }, "cache.batch": "waits" });
  const pages = cluster.cacheNamespace("pages");
  await end(pages.get("k", { failOpen: true }));
  await end(sleep(clock, 100));
  const startMs = clock.nowMs;
  expect([await end(pages.get("k", { failOpen: true })), clock.nowMs - startMs]).toEqual([undefined, 1]);
  Object.assign(outputs, {
    "cache.read": { data: RawJson.from("0"), version: "1" },
    "cache.beginFill": { status: "granted", fill_token: "t" },
  });
  expect(await end(pages.getOrLoad("k", () => 2, { tags: "y", failOpen: true, loaderTimeoutMs: 500 }))).toBe(2);
});

test("a call with many tags gets more time before it fails open", async () => {
  const { cluster, end, outputs, timing } = scripted({ a: "ok", b: "ok", c: "ok" });
  const found = { status: "found", data: RawJson.from('{"state":"stamped","at":"1"}'), version: "1" };
  outputs["cache.batch"] = ({ operations }: { operations: unknown[] }) => ({ results: operations.map(() => found) });
  timing.replyMs = 400;
  const tags = Array.from({ length: 5_000 }, (_, at) => String(at));
  const onFailOpen = mock();
  outputs["cache.read"] = found;
  await end(cluster.cacheNamespace("pages").mark({ tags, failOpen: true, onFailOpen }));
  expect(onFailOpen).not.toHaveBeenCalled();
});

test("a tag that is in use outlasts its entries", async () => {
  await using cluster = memoryCluster();
  const pages = cluster.cacheNamespace("pages");
  for (let round = 0; round < 5; round++) {
    await pages.set("k", round, { tags: "x", ttlMs: 7 * 86_400_000 });
    await cluster.advance(6 * 86_400_000);
    expect(await pages.get("k")).toBe(round);
  }
});

test("a blocked event loop is no outage", async () => {
  const { cluster, clock, end, outputs } = scripted({ a: "ok", b: "ok", c: "ok" });
  await end(cluster.status());
  outputs["cache.read"] = "waits";
  const onFailOpen = mock();
  const reading = cluster.cacheNamespace("pages").get("k", { failOpen: true, onFailOpen });
  await end(sleep(clock, 10));
  clock.pause(1_200, false);
  outputs["cache.read"] = { data: RawJson.from("0"), version: "1" };
  await end(reading);
  expect(onFailOpen).not.toHaveBeenCalled();
});

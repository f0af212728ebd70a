/** The client's near cache while its nodes fail. test/unit/core/cache/near-cache.test.ts has the protocol. */
import { expect, test } from "bun:test";
import { freezeDeeply } from "../../../../src/library/client/cache/freeze.ts";
import { sleep } from "../../../../src/library/client/clock.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

const nearCache = { maxBytes: 1 << 20 };

test("a reader that shares another's request keeps its own time limit", async () => {
  const { cluster, clock, end, outputs } = scripted({ a: "ok", b: "ok", c: "ok" }, { nearCache, timeoutMs: 1_000 });
  Object.assign(outputs, { "cache.poll": "waits", "cache.read": "waits" });
  const failsAfterMs = async (startMs: number): Promise<number> => {
    await sleep(clock, startMs);
    const error: unknown = await cluster
      .cache("k")
      .get()
      .catch((cause: unknown) => cause);
    expect(error).toMatchObject({ code: "no_connection" });
    return clock.nowMs - startMs;
  };
  const durationsMs = (await end(Promise.all([1, 10, 500, 900].map(failsAfterMs)))) as number[];
  for (const durationMs of durationsMs) expect(durationMs).toBeWithin(950, 1_010);
});

test("loads that fail open leave no requests for tracked copies behind", async () => {
  const { cluster, clock, end, outputs, sent } = scripted({ a: "ok", b: "ok", c: "ok" }, { nearCache });
  // A node without a lease of its own answers polls, but grants nothing and serves nothing.
  const poll = { borrower: 7, recalled: [], recalls: 0, lease_ms: 0, barred_ms: 0 };
  Object.assign(outputs, { "cache.poll": poll, "cache.beginFill": "waits", "cache.read": "waits" });
  const loads = async (): Promise<void> => {
    for (let n = 0; n < 20; n++) {
      expect(await cluster.cache(`k${n}`).getOrLoad(() => n, { failOpen: true, timeoutMs: 10 })).toBe(n);
      await sleep(clock, 2);
    }
  };
  expect(await end(loads())).toBeUndefined();
  expect(sent.filter(({ input }) => input["intent"] === "reading").length).toBeGreaterThan(1);
  expect(sent.filter(({ input }) => "key" in input && "borrower" in input)).toEqual([]);
});

test("freezing reaches hidden members, and ends at cycles", () => {
  const hidden: unknown[] = [1n];
  const value = { [Symbol("hidden")]: hidden, bare: Object.create(null) as object };
  hidden.push(value);
  expect(freezeDeeply(value, false)).toBePositive();
  expect([value, hidden, value.bare].every(Object.isFrozen)).toBe(true);
});

test("no part of a value is frozen if one part could still change", () => {
  const getter = Object.defineProperty({}, "n", { get: () => [] });
  for (const part of [new Date(0), new Map(), new Uint8Array(1), () => 1, getter]) {
    const value = { list: [part] };
    expect(freezeDeeply(value, false)).toBeUndefined();
    expect([value, value.list, part].some(Object.isFrozen)).toBe(false);
  }
});

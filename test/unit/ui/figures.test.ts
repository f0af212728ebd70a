import { expect, test } from "bun:test";
import { limits } from "../../../src/core/kernel/limits.ts";
import { ratesBetween, type RouteCounts } from "../../../src/core/kernel/rates.ts";
import { SharedSample } from "../../../src/node/server/features/monitor/shared-sample.ts";
import { type Observation, Timeline } from "../../../src/node/server/features/monitor/timeline.ts";
import { longestWait } from "../../../src/ui/data/claims.ts";
import { type Figures, hitRatio, quantile, withoutWaits } from "../../../src/ui/data/rates.ts";
import { clientOf, duration, exact, visible } from "../../../src/ui/format.ts";
import { layOutWaits, MAX_DRAWN_OWNERS } from "../../../src/ui/pictures/wait-layout.ts";

test("readers share a sample for one interval, or while it is being taken", async () => {
  let [nowMs, taken] = [0, 0];
  const sample = new SharedSample(
    async () => ++taken,
    () => nowMs,
  );
  expect([await sample.read(), await sample.read()]).toEqual([1, 1]);
  nowMs += limits.sampleMs;
  const slow = sample.read();
  nowMs += limits.sampleMs;
  expect([await sample.read(), await slow, await sample.read()]).toEqual([2, 2, 3]);
  sample.discard();
  expect(await sample.read()).toBe(4);
});

test("the timeline records each change once, and keeps the latest", () => {
  const seen = (leader: string | undefined, term: number, connected: boolean): Observation => ({
    nodeId: "a",
    members: [{ nodeId: "b", connected, disk: "ok" }],
    groups: [{ group: 0, leader, term, stopped: undefined, repair: undefined }],
  });
  const timeline = new Timeline();
  for (const each of [seen("b", 1, true), seen("b", 1, true), seen(undefined, 2, false), seen("a", 2, false)])
    timeline.observe(each, 0);
  expect(timeline.events.map(({ kind, node = "" }) => `${kind} ${node}`).join()).toBe(
    "started a,connected b,elected b,disconnected b,leaderless ,elected a",
  );
  for (let term = 3; term <= 1_000; term++) timeline.observe(seen("a", term, false), 0);
  expect([timeline.events.length, timeline.events.at(-1)?.term]).toEqual([limits.maxTimelineEvents, 1_000]);
});

test("rates use the node's clock, and do not span a restart", () => {
  const figures = (started: number, uptime: number, n: number) => {
    const fsync = { bounds_ms: [1], counts: [n, 0] };
    return {
      started_at_ms: started,
      uptime_ms: uptime,
      cpu_ms: n,
      fsync,
      turns: fsync,
      cache: { hits: n },
      requests: [{ route: "r", failed: n, ...fsync }],
    } as unknown as Figures;
  };
  expect(ratesBetween(figures(1, 1_000, 100), figures(1, 3_000, 500))).toMatchObject({
    hits: 200,
    // These figures are those of a node without a near cache.
    near_hits: 0,
    cores: 0.2,
    requests: [{ failed: 200, counts: [200] }],
  });
  expect(ratesBetween(figures(1, 1_000, 100), figures(2, 3_000, 5))).toBeUndefined();
});

test("the hit ratio includes the hits of near caches", () => {
  expect(hitRatio([{ hits: 1, near_hits: 98, misses: 1 }])).toBe(0.99);
  expect(hitRatio([{ hits: 0, near_hits: 0, misses: 0 }])).toBeNull();
});

test("the longest wait names its lock, and is never that of a standby", () => {
  const waitedFor = (name: string, ms: number) => ({ name, holders: [], queue: [{ owner: "a", waiting_for_ms: ms }] });
  const election = { ...waitedFor("leader", 9_000), election: true } as const;
  expect(longestWait([waitedFor("a", 1), election, waitedFor("b", 2)])).toEqual({ name: "b", ms: 2 });
  expect(longestWait([election])).toBeUndefined();
});

test("waits and long polls do not count as latency", () => {
  const requests = ["locks.acquire (waiting)", "cache.poll (waiting)", "cache.borrow"].map(
    (route) => ({ route }) as RouteCounts,
  );
  expect(withoutWaits(requests).map(({ route }) => route)).toEqual(["cache.borrow"]);
});

test("a quantile spans the nodes' histograms, and is unknown without requests", () => {
  const nodes = [
    [50, 0, 0],
    [0, 40, 10],
  ].map((counts) => ({ bounds_ms: [10, 20], counts }));
  expect([0.25, 0.7, 0.99].map((part) => quantile(nodes, part))).toEqual([5, 15, 20]);
  expect(duration(quantile([], 0.5))).toBe("–");
});

test("the wait graph follows chains, ends on a cycle of names, and is bounded", () => {
  const { places } = layOutWaits({ c: ["a", "b"], b: ["a"], x: ["y", "x"], y: ["x"] });
  expect(["a", "b", "c"].map((owner) => places.get(owner)?.column)).toEqual([0, 1, 2]);
  expect(new Set([...places.values()].map((place) => JSON.stringify(place))).size).toBe(5);
  const crowd = layOutWaits({ a: Array.from({ length: 100 }, (_, at) => `b${at}`) });
  expect([crowd.places.size, crowd.edges.length + crowd.omittedEdges]).toEqual([MAX_DRAWN_OWNERS, 100]);
});

test("an owner shows as its client's name, and a setting without rounding", () => {
  const owners = ["ci/a~b:47~eptkqdg8mfb96qsrclpm-12", "a~b", "eptkqdg8mfb96qsrclpm-1"];
  expect(owners.map(clientOf)).toEqual(["ci/a~b:47", "a~b", "eptkqdg8mfb96qsrclpm-1"]);
  expect([0, 1_500, 150_000, 7_200_000].map(exact)).toEqual(["0 ms", "1,500 ms", "150 s", "2 h"]);
});

test("control characters are spelled out, and shortening keeps an emoji whole", () => {
  expect(visible("\u001b[31m\u202e🎉")).toBe("\\u001b[31m\\u202e🎉");
  expect([visible("a🎉b", 2), visible("a🎉b", 3)]).toEqual(["a…", "a🎉…"]);
});

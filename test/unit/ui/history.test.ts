import { describe, expect, test } from "bun:test";
import { MufakatError } from "../../../src/library/client/errors.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { Counters } from "../../../src/core/kernel/rates.ts";
import { QueueHistory } from "../../../src/node/server/features/monitor/queue-history.ts";
import { NodeHistory } from "../../../src/node/server/features/monitor/recorder.ts";
import { type Queue, SeenQueues } from "../../../src/ui/data/queue-history.ts";
import { momentsOf, Track } from "../../../src/ui/data/track.ts";

const { historyMs, historyStepMs: STEP } = limits;
const ALL = { prefix: "", after: "" };

/** A process that has served `rate` requests and cache hits per second. */
function countersAt(uptimeMs: number, rate = 10, startedAtMs = 1): Counters {
  const count = (uptimeMs * rate) / 1000;
  const durations = { bounds_ms: [1, 2], counts: [count, 0, 0] };
  return {
    started_at_ms: startedAtMs,
    uptime_ms: uptimeMs,
    cpu_ms: uptimeMs / 4,
    resident_bytes: 7,
    requests: [{ route: "locks.acquire", subsystem: "locks", failed: 0, ...durations }],
    fsync: durations,
    turns: durations,
    cache: { hits: count, misses: 0, invalidations: 0 },
    ledger: null,
  };
}

function recorded(seconds: readonly number[], rate?: number, startedAtMs?: number): NodeHistory {
  const history = new NodeHistory();
  for (const second of seconds) history.record(countersAt(second * 1000, rate, startedAtMs));
  return history;
}

function queue(name: string, ready: number, published = 0): Queue {
  return {
    queue: name,
    ready,
    published,
    in_flight: 0,
    delayed: 0,
    dead: 0,
    acked: 0,
    nacked: 0,
    timed_out: 0,
  } as Queue;
}

describe("a node's history", () => {
  test("covers the last 15 minutes up to the moment of the read, and no more", () => {
    const history = recorded(Array.from({ length: 721 }, (_, at) => at * 5));
    const { spans } = history.read(countersAt(3_602_000));
    expect([spans.length, spans[0]?.from_ms, spans.at(-1)?.to_ms]).toEqual([181, 3_600_000 - historyMs, 3_602_000]);
    expect(spans[0]).toMatchObject({ hits: 10, cores: 0.25, fsync: [10], requests: [{ counts: [10] }] });
  });

  test("has a gap while the process was paused", () => {
    const { spans } = recorded([0, 5, 25, 30]).read(countersAt(30_000));
    expect(spans.map((span) => `${span.from_ms}-${span.to_ms}`)).toEqual(["0-5000", "25000-30000"]);
  });
});

describe("the queues' history", () => {
  test("adds up the granted queues of a range, and counts a new queue from zero", () => {
    const history = new QueueHistory();
    history.record({ queues: [queue("a", 1, 100), queue("b", 2, 100)] }, 0);
    history.record({ queues: [queue("a", 1, 150), queue("ab", 4, 5), queue("b", 2, 200)] }, STEP);
    const read = (range: object, isGranted = (_: string): boolean => true) =>
      history.read({ ...ALL, ...range }, isGranted, STEP + 40).points;
    expect(read({})).toMatchObject([{ age_ms: 40, ready: 7, published: 31 }]);
    expect(read({ prefix: "a", until: "a" })).toMatchObject([{ ready: 1, published: 10 }]);
    expect(read({ after: "a" })).toMatchObject([{ ready: 6 }]);
    expect(read({}, (name) => name === "b")).toMatchObject([{ ready: 2, published: 20 }]);
    expect(history.read(ALL, () => true, STEP + historyMs).points).toEqual([]);
  });

  test("shows nothing of a range that reaches beyond the kept queues, and no rate for a queue that moves up", () => {
    const history = new QueueHistory();
    history.record({ queues: [queue("a", 1), queue("b", 1)], next: "b" }, 0);
    history.record({ queues: [queue("b", 1), queue("c", 1, 5_000)], next: "c" }, STEP);
    const read = (range: object) => history.read({ ...ALL, ...range }, () => true, STEP);
    for (const range of [{}, { prefix: "c" }, { prefix: "d", until: "d" }])
      expect(read(range)).toEqual({ points: [], beyond_limit: true });
    for (const range of [{ prefix: "b" }, { prefix: "c", until: "c" }])
      expect(read(range)).toMatchObject({ points: [{ ready: 1, published: 0 }], beyond_limit: false });
  });
});

describe("the page", () => {
  /** A page whose clock is far from the node's. Each poll is a second after the previous one. */
  function watching(read: ConstructorParameters<typeof Track>[0]) {
    const page = { nowMs: 1_700_000_000_001, reads: 0 };
    const track = new Track(
      () => (page.reads++, read()),
      () => {},
      () => page.nowMs,
    );
    const poll = async (counters: Counters): Promise<void> => {
      page.nowMs += 1000;
      track.add(counters);
      await new Promise(setImmediate);
    };
    const hits = () =>
      momentsOf([{ nodeId: "a", track, rates: undefined }], page.nowMs).map(({ nodes }) => nodes.get("a")?.hits);
    return { page, track, poll, hits };
  }

  test("starts with a node's history, and keeps it across that node's restart, with a gap", async () => {
    let reply = recorded([0, 5, 10, 15]).read(countersAt(15_000));
    const { page, track, poll, hits } = watching(async () => reply);
    await poll(countersAt(15_000));
    expect(hits()).toEqual([10, 10, 10, 10]);
    track.interrupt();
    page.nowMs += 19_000;
    reply = recorded([0, 5], 3, 2).read(countersAt(10_000, 3, 2));
    await poll(countersAt(10_000, 3, 2));
    expect(hits()).toEqual([10, 10, 10, undefined, undefined, 3, 3, 3]);
  });

  test("reads the history again after it was hidden, and after a failed read", async () => {
    let uptimeMs = 0;
    const { page, poll, hits } = watching(async () => {
      if (page.reads === 1) throw new MufakatError("internal", "broken");
      return recorded([0, 5, 10, 15, 20].filter((second) => second * 1000 < uptimeMs)).read(countersAt(uptimeMs));
    });
    for (uptimeMs of [1_000, 2_000, 3_000]) await poll(countersAt(uptimeMs));
    expect(page.reads).toBe(2);
    page.nowMs += 20_000;
    await poll(countersAt((uptimeMs = 24_000)));
    expect([page.reads, ...hits()]).toEqual([3, 10, 10, 10, 10, 10]);
  });

  test("continues the queues' history by steps, and notes each break in its own samples", () => {
    const seen = new SeenQueues();
    const add = (second: number) => seen.add({ atMs: second * 1000, queues: [queue("a", second, 2 * second)] });
    add(11);
    seen.fill([5, 10].map((second) => ({ atMs: second * 1000, ready: second, published: 9 })));
    for (let second = 12; second <= 17; second++) add(second);
    expect(seen.points.map(({ ready, published }) => `${ready}:${published}`).join()).toBe("5:9,10:9,16:2,17:2");
    expect([add(60)?.[0]?.rates, seen.breaks]).toEqual([undefined, 2]);
  });
});

import { expect, test } from "bun:test";
import { emptied } from "../../torture/checks/pushes/pushed-queue.ts";
import { checkPushes } from "../../torture/checks/pushes/pushes.ts";
import type { HistoryRecord, OutageRecord, PushRecord } from "../../torture/history.ts";

// Times are in seconds. The push has a concurrency of 2, a time limit of 100 s, and a `maxDeliveries` and `freeMisses` of 2.
type Event = Partial<HistoryRecord>;
const span = (from: number, to: number) => ({ from_us: from * 1e6, to_us: to * 1e6 });
const push = (event: PushRecord["event"], number: number, from: number, to: number, more: object): Event => ({
  type: "push",
  event,
  number,
  max_deliveries: 2,
  free_misses: 2,
  ...span(from, to),
  ...more,
});
const published = (number: number, group?: string) => push("published", number, 0, 0, { group });
const dead = (number: number, attempt: number, failures: number) =>
  push("dead", number, 900, 900, { attempt, failures });
const request = (number: number, from: number, to: number, more: Partial<Record<keyof PushRecord, unknown>> = {}) =>
  push("request", number, from, to, { status: 204, failures: 0, concurrency: 2, timeout_us: 100e6, ...more });
const fault = (kind: string, from: number, to: number): Event => ({ type: "fault", fault: kind, ...span(from, to) });
const outage = (kind: OutageRecord["kind"], from: number, to: number, number = 1): Event => ({
  type: "outage",
  kind,
  outage: number,
  ...span(from, to),
});

/** A read of the shard in each second. @param termAt gives the term, or undefined if the read fails */
function shard(termAt: (second: number) => number | undefined = () => 1): Event[] {
  return Array.from({ length: 400 }, (_, at): Event[] => {
    const term = termAt(at);
    return term === undefined ? [] : [{ type: "shard", term, ...span(at, at + 0.01) }];
  }).flat();
}

/** Numbers each message's attempts, unless a request names its own. */
function found(...events: readonly (Event | readonly Event[])[]): string[] {
  const attempts = new Map<number, number>();
  const records = [...events.flat(), { type: "end" }].map((event, n) => {
    const record = { queue: "q", n, ...event } as HistoryRecord;
    if (record.type !== "push" || record.event !== "request") return record;
    const { number, attempt = (attempts.get(number) ?? 0) + 1 } = record;
    attempts.set(number, attempt);
    return { ...record, attempt };
  });
  return [...new Set(checkPushes({ records }).map(({ rule }) => rule))];
}

const error = { status: 500 };
const silence = { status: undefined };
const g = { group: "g" };

test("a confirmed message is handled, or is a dead letter", () => {
  expect(found(published(1), request(1, 1, 2, error), request(1, 3, 4, { failures: 1 }))).toEqual([]);
  const twice = [published(1), request(1, 1, 2, error), request(1, 3, 4, { ...error, failures: 1 })];
  expect(found(twice, dead(1, 2, 2))).toEqual([]);
  expect(found(twice)).toEqual(["a confirmed message is pushed until it is handled"]);
  expect(found(published(1), request(1, 1, 2, error), dead(1, 1, 1))).toEqual([
    "a dead letter has used up its deliveries",
  ]);
});

test("a message that is left in its queue has not reached an end", () => {
  const left: Event = { type: "recovery", what: `${emptied("q")} (left: 1)`, done: false };
  expect(found(published(1), request(1, 1, 1, { status: 503 }), request(2, 2, 2), left)).toEqual([
    "while others are answered, every message reaches an end",
  ]);
});

test("a request has a valid signature, its message's id and a new attempt", () => {
  const wrong = ["a request is signed, and names its message and its attempt"];
  expect(found(request(1, 1, 2, { status: 401 }))).toEqual(wrong);
  expect(found(request(1, 1, 2, { ...silence, id: "a" }), request(1, 3, 4, { id: "b" }))).toEqual(wrong);
  expect(found(request(1, 1, 2, silence), request(1, 3, 4, { attempt: 1 }))).toEqual(wrong);
});

test("only a request that has outlasted its time limit may exceed the concurrency", () => {
  const tooMany = ["a push keeps its concurrency"];
  expect(found(request(1, 1, 9), request(2, 2, 9), request(3, 3, 9))).toEqual(tooMany);
  expect(found(request(1, 1, 200), request(2, 2, 9), request(3, 3, 9))).toEqual(tooMany);
  expect(found(request(1, 1, 200), request(2, 102, 109), request(3, 103, 109))).toEqual([]);
});

test("a group has one request at a time, in order, and goes on after a dead letter", () => {
  const both = [published(1, "g"), published(2, "g")];
  const disorder = ["a push keeps the order of a group"];
  expect(found(both, request(1, 1, 2, g), request(2, 3, 4, g))).toEqual([]);
  expect(found(both, request(2, 1, 2, g), request(1, 3, 4, g))).toEqual(disorder);
  expect(found(request(1, 1, 5, { ...g, ...silence }), request(1, 2, 6, g))).toEqual(disorder);
  const failing = [
    request(1, 1, 2, { ...g, ...error }),
    request(1, 3, 4, { ...g, ...error, failures: 1 }),
    dead(1, 2, 2),
  ];
  expect(found(both, failing, request(2, 5, 6, g))).toEqual([]);
  expect(found(both, failing, request(2, 2.2, 2.4, g))).toEqual(disorder);
});

test("a request without a verdict fails its message only the third time, with answers to other messages between", () => {
  const blamed = ["an outage alone fails no message"];
  const failed = [...shard(), request(1, 60, 61, { failures: 1 })];
  const tries = (count: number, more: (at: number) => object = () => ({})) =>
    Array.from({ length: count }, (_, at) =>
      request(1, 10 * at + 1, 10 * at + 2, { ...silence, timeout_us: 2e6, ...more(at) }),
    );
  const [first, second] = [request(2, 4, 5), request(3, 14, 15)];
  expect(found(tries(1), first, failed)).toEqual(blamed);
  expect(found(tries(2), first, failed)).toEqual(blamed);
  expect(found(tries(3), failed)).toEqual(blamed);
  // One old trouble does not excuse the probes of a later outage.
  expect(found(tries(6), first, failed)).toEqual(blamed);
  const thrice = (more?: (at: number) => object) => found(tries(3, more), first, second, failed);
  expect(thrice()).toEqual([]);
  expect(thrice(() => ({ status: 503 }))).toEqual([]);
  expect(thrice(() => ({ free_misses: 3 }))).toEqual(blamed);
  expect(
    found(
      tries(2, () => ({ timeout_us: 10e6 })),
      first,
      failed,
    ),
  ).toEqual([]);
  expect(thrice(() => ({ status: 429 }))).toEqual(blamed);
  expect(thrice(() => ({ status: 503, retry_after_us: 1 }))).toEqual(blamed);
});

test("an attempt that the endpoint did not see may have been cut by its stop, or by a pause of the node", () => {
  const quick = { timeout_us: 2e6 };
  const requests = [
    request(2, 5, 6, quick),
    request(1, 10, 11, { ...silence, ...quick, attempt: 2 }),
    request(3, 12, 13, quick),
    request(1, 15, 16, { ...silence, ...quick }),
    request(1, 20, 21, { failures: 1, ...quick }),
  ];
  expect(found(published(1), requests)).toEqual(["an outage alone fails no message"]);
  expect(found(published(1), requests, outage("crashed", 1, 2))).toEqual([]);
  expect(found(published(1), requests, fault("pause", 1, 2))).toEqual([]);
});

test("a verdict stands, unless it was late or a fault of a node came between", () => {
  const ignored = ["the endpoint's verdict stands"];
  const again = request(1, 200, 201);
  expect(found(request(1, 1, 2), again)).toEqual(ignored);
  expect(found(request(1, 1, 2, error), again)).toEqual(ignored);
  expect(found(request(1, 1, 2), again, fault("client-kill", 1, 3))).toEqual(ignored);
  expect(found(request(1, 1, 2), again, fault("kill", 1, 3))).toEqual([]);
  expect(found(request(1, 1, 120), again)).toEqual([]);
  expect(found(request(1, 1, 2), again, { type: "stall", ...span(0, 1) })).toEqual([]);
});

test("a message runs a bounded number of times while others are answered, also under several leaders", () => {
  const unbounded = ["a message runs a bounded number of times"];
  const runs = (count: number, more: object, hasOthers = true) =>
    Array.from({ length: count }, (_, at) => [
      request(1, 10 * at, 10 * at + 1, more),
      ...(hasOthers ? [request(2 + at, 10 * at + 2, 10 * at + 3)] : []),
    ]).flat();
  expect(found(shard(), runs(5, { status: 503 }))).toEqual([]);
  expect(found(shard(), runs(20, { status: 503 }))).toEqual(unbounded);
  expect(found(shard(), runs(20, { status: 503 }, false))).toEqual([]);
  expect(found(shard(), runs(20, { status: 429 }))).toEqual([]);
  expect(found(shard(), runs(20, { status: 503, free_misses: 20 }))).not.toContain(unbounded[0]);
  // Each run follows the miss of another message, so it may be a probe.
  const pauses = Array.from({ length: 20 }, (_, at) => request(99, 10 * at + 9, 10 * at + 9, { status: 429 }));
  expect(found(shard(), runs(20, { status: 503 }), pauses)).not.toContain(unbounded[0]);
  const terms = shard((at) => Math.floor((at + 5) / 30));
  expect(found(terms, runs(20, { status: 503 }))).toEqual(unbounded);
  expect(found([0, 1, 2].map((failures) => request(1, failures, failures, { ...error, failures })))).toEqual(unbounded);
});

test("a waiting message gets a request within 15 seconds in which the push is free to send", () => {
  const stalled = ["a push probes at least every 15 seconds"];
  const waits = (until: number) => [published(1), published(2), request(1, 1, 60), request(2, until, until + 1)];
  expect(found(shard(), waits(16))).toEqual([]);
  expect(found(shard(), waits(30))).toEqual(stalled);
  expect(
    found(
      shard((at) => (at > 5 && at < 20 ? undefined : 1)),
      waits(30),
    ),
  ).toEqual([]);
  expect(found(shard(), waits(30), outage("refusing", 14, 16))).toEqual([]);
  expect(found(shard(), waits(30), request(3, 1, 29))).toEqual([]);
  expect(found(shard(), waits(30), request(3, 2, 2, { status: 429, retry_after_us: 20e6 }))).toEqual([]);
});

test("a message that has returned gets a request once its longest delay is over", () => {
  const waits = (until: number) => [request(1, 1, 1, { status: 502 }), request(1, until, until)];
  expect(found(shard(), waits(90))).toEqual([]);
  expect(found(shard(), waits(120))).toEqual(["a push probes at least every 15 seconds"]);
  expect(found(shard(), waits(120), fault("kill", 1, 2))).toEqual([]);
});

test("attempts without a request need a stop of the endpoint or a fault", () => {
  const skips = (attempt: number) => [request(1, 5, 5, { status: 502 }), request(1, 20, 20, { attempt })];
  expect(found(shard(), skips(3))).toEqual([]);
  expect(found(shard(), skips(9))).toEqual(["a message is taken only to be sent"]);
  expect(found(shard(), skips(9), outage("refusing", 6, 9))).toEqual([]);
  expect(found(shard(), skips(9), fault("partition", 6, 9))).toEqual([]);
});

test("a delivery that a change of leader has lost keeps its place", () => {
  const waits = [
    published(1),
    published(2),
    published(3),
    request(1, 1, 60),
    request(2, 30, 31),
    request(3, 50, 51, { attempt: 2 }),
  ];
  expect(found(shard(), waits)).toEqual(["a push probes at least every 15 seconds"]);
  expect(
    found(
      shard((at) => (at < 2 ? 1 : 2)),
      waits,
    ),
  ).toEqual([]);
});

test("probes with one bad message must not keep another waiting", () => {
  const probes = Array.from({ length: 10 }, (_, at) => request(1, 10 * at, 10 * at, { status: 504 }));
  expect(found(shard(), published(2), probes, request(2, 35, 36))).toEqual([]);
  expect(found(shard(), published(2), probes, request(2, 95, 96))).toEqual(["bad messages do not hold up the others"]);
});

test("the whole push waits for Retry-After, unless its leader changes or the message waits alone", () => {
  const hasty = ["a push waits for Retry-After"];
  const wait = { status: 429, retry_after_us: 10e6 };
  expect(found(shard(), request(1, 20, 20, wait), request(2, 20.2, 21), request(3, 30, 31))).toEqual([]);
  expect(found(shard(), request(1, 20, 20, wait), request(2, 25, 26))).toEqual(hasty);
  expect(
    found(
      shard((at) => (at < 24 ? 1 : 2)),
      request(1, 20, 20, wait),
      request(2, 25, 26),
    ),
  ).toEqual([]);
  const again = [request(1, 1, 1, wait), request(3, 12, 13), request(1, 20, 20, wait)];
  expect(found(shard(), again, request(2, 25, 26))).toEqual([]);
  expect(found(shard(), again, request(1, 25, 26))).toEqual(hasty);
});

test("each answer lets one more message wait alone for its Retry-After", () => {
  const busy = { status: 429 };
  const wait = { ...busy, retry_after_us: 10e6 };
  const twice = [request(1, 1, 1, busy), request(2, 2, 2, busy), request(1, 20, 20, wait), request(2, 22, 22, wait)];
  const others = [request(3, 12, 13), request(5, 26, 27)];
  expect(found(shard(), twice, others)).toEqual(["a push waits for Retry-After"]);
  expect(found(shard(), twice, others, request(4, 14, 15))).toEqual([]);
});

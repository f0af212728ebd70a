import { expect, test } from "bun:test";
import { checkDrains } from "../../torture/checks/drains.ts";
import type { DrainedRecord, HistoryRecord } from "../../torture/history.ts";

// Times are in seconds. Each call has a time limit of 10 s and a concurrency of 1.
type Event = Partial<HistoryRecord>;
const span = (from: number, to: number) => ({ from_us: from * 1e6, to_us: to * 1e6 });
const drain = (call: number, from: number, to: number, more = {}): Event => ({
  type: "drain",
  call,
  timeout_us: 10e6,
  concurrency: 1,
  stalled_us: 0,
  completed: 0,
  is_empty: true,
  ...span(from, to),
  ...more,
});
const message = (event: DrainedRecord["event"], number: number, from: number, to: number, more = {}): Event => ({
  type: "drained",
  event,
  number,
  call: 1,
  attempt: 1,
  failures: 0,
  ...span(from, to),
  ...more,
});
const published = (number: number, more = {}) => message("published", number, 0, 0, { call: undefined, ...more });
const ran = (number: number, from: number, to: number, more = {}) =>
  message("ran", number, from, to, { ending: "returned", ...more });
const completed = (number: number) => message("completed", number, 3, 3);

function found(...events: readonly Event[]): string[] {
  const records = [...events, { type: "end" }].map((event, n) => ({ queue: "q", n, ...event })) as HistoryRecord[];
  return [...new Set(checkDrains({ records }).map(({ rule }) => rule))];
}

test("a call takes at most two seconds more than its time, unless its process stood still", () => {
  expect(found(drain(1, 0, 12))).toEqual([]);
  expect(found(drain(1, 0, 13))).toEqual(["a drain ends in time"]);
  expect(found(drain(1, 0, 13, { stalled_us: 1e6 }), drain(2, 0, 30, { code: "killed" }))).toEqual([]);
});

test("handlers start in the first four fifths, end by 95 %, and keep the concurrency", () => {
  const late = ["a drain keeps its handlers within its time"];
  expect(found(drain(1, 0, 10), ran(1, 7.9, 9.5))).toEqual([]);
  expect(found(drain(1, 0, 10), ran(1, 8.5, 9))).toEqual(late);
  expect(found(drain(1, 0, 10), ran(1, 5, 9.9))).toEqual(late);
  expect(found(drain(1, 0, 10), ran(1, 1, 2), ran(2, 2, 3))).toEqual([]);
  expect(found(drain(1, 0, 10), ran(1, 1, 3), ran(2, 2, 3))).toEqual(["a drain keeps its concurrency"]);
});

test("the result counts the confirmed acks, and tells an empty queue from a lack of time or of a cluster", () => {
  const untrue = ["the result of a drain is true"];
  expect(found(ran(1, 1, 2), completed(1), drain(1, 0, 4, { completed: 1 }))).toEqual([]);
  expect(found(ran(1, 1, 2), drain(1, 0, 4, { completed: 1 }))).toEqual(untrue);
  expect(found(ran(1, 1, 2, { ending: "threw" }), completed(1), drain(1, 0, 4, { completed: 1 }))).toEqual(untrue);
  expect(found(ran(1, 2, 9.5, { ending: "aborted" }), drain(1, 0, 10))).toEqual(untrue);
  expect(found(drain(1, 0, 10, { is_empty: false }))).toEqual(untrue);
  expect(found(drain(1, 0, 10, { is_empty: undefined, completed: undefined, code: "unreachable" }))).toEqual([]);
});

test("a call is not empty while a message is ready", () => {
  const later = [drain(1, 1, 2), drain(2, 3, 5)];
  expect(found(published(1), ...later, ran(1, 4, 5, { call: 2 }))).toEqual([
    "a drain is empty only if nothing was ready",
  ]);
  expect(found(published(1), ...later, ran(1, 4, 5, { call: 2, attempt: 2 }))).toEqual([]);
  expect(found(published(1, { group: "g" }), ...later, ran(1, 4, 5, { call: 2 }))).toEqual([]);
  expect(found(published(1), drain(1, 1, 2), drain(2, 0.5, 5), ran(1, 4, 5, { call: 2 }))).toEqual([]);
});

test("a confirmed message is handled or dead, and a completed one does not return", () => {
  const threw = ran(1, 1, 2, { ending: "threw" });
  expect(found(published(1), threw)).toEqual(["a confirmed message is drained until it is handled"]);
  expect(found(published(1), threw, message("dead", 1, 9, 9, { failures: 1 }))).toEqual([]);
  const twice = [ran(1, 1, 2), ran(1, 5, 6, { call: 2, attempt: 2 })];
  expect(found(...twice)).toEqual([]);
  expect(found(...twice, completed(1))).toEqual(["a completed message does not return"]);
});

test("the end of a call fails a message only the fourth time, or if the cluster did not confirm it", () => {
  const cutOff = (attempt: number, call = {}) => [
    drain(1, 0, 10, { is_empty: false, ...call }),
    ran(1, 2, 9.5, { ending: "aborted", attempt }),
    ran(1, 20, 21, { call: 2, attempt: attempt + 1, failures: 1 }),
  ];
  expect(found(...cutOff(3))).toEqual(["the end of a drain fails no message"]);
  expect(found(...cutOff(4))).toEqual([]);
  expect(found(...cutOff(1, { is_lost: true }))).toEqual([]);
});

test("a throw counts one failure and a return none, and a dead letter has used up its deliveries", () => {
  const overruled = ["a handler's verdict stands"];
  const after = (ending: string, failures: number, call = {}) =>
    found(drain(1, 0, 10, call), ran(1, 1, 2, { ending }), ran(1, 20, 21, { call: 2, attempt: 2, failures }));
  expect([after("threw", 1), after("threw", 0), after("threw", 2)]).toEqual([[], overruled, overruled]);
  expect([after("returned", 1), after("returned", 1, { stalled_us: 20e6 })]).toEqual([overruled, []]);
  const dead = (failures: number) => found(published(1), message("dead", 1, 9, 9, { failures, max_deliveries: 2 }));
  expect([dead(2), dead(1)]).toEqual([[], ["a dead letter has used up its deliveries"]]);
});

test("a group runs in order", () => {
  const group = [published(1, { group: "g" }), published(2, { group: "g" })];
  expect(found(...group, ran(1, 1, 2), ran(2, 3, 4))).toEqual([]);
  expect(found(...group, ran(2, 1, 2), ran(1, 3, 4))).toEqual(["a drain keeps the order of a group"]);
});

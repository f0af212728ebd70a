import { expect, test } from "bun:test";
import { checkRateLimits } from "../../torture/checks/rate-limits.ts";
import type { HistoryRecord } from "../../torture/history.ts";

// Times are in seconds. The limit is 2 in 200 s, so a key regains one call in 100 s.
type Event = Partial<HistoryRecord>;
const call = (at: number, more: object): Event => ({
  type: "rate",
  name: "n",
  key: "k",
  limit: 2,
  window_ms: 200_000,
  outcome: "ok",
  from_us: at * 1e6,
  to_us: at * 1e6 + 1_000,
  ...more,
});
/** @param used the cost that is in use afterwards */
const decision = (at: number, allowed: boolean, used: number, more = {}) =>
  call(at, {
    cost: 1,
    allowed,
    remaining: Math.floor(2 - used),
    reset_ms: used * 100_000,
    retry_after_ms: allowed ? 0 : (used - 1) * 100_000,
    ...more,
  });
const allowed = (at: number, used: number) => decision(at, true, used);
const refused = (at: number, used: number) => decision(at, false, used);
const reset = (at: number, outcome = "ok") => call(at, { outcome });
const exhausted = [allowed(10, 1), allowed(10, 2)];
const fault = (kind: string, from: number, to: number, more = {}): Event => ({
  type: "fault",
  fault: kind,
  nodes: ["a", "b", "c"],
  from_us: from * 1e6,
  to_us: to * 1e6,
  ...more,
});

function found(events: readonly Event[], lastEpoch = 1): string[] {
  const epochs = [
    { type: "epoch", epoch: 1, from_us: 0, to_us: 0 },
    { type: "epoch", epoch: lastEpoch, from_us: 1e9, to_us: 1e9 },
  ];
  const records = [...events, ...epochs].map((event, n) => ({ n, ...event })) as HistoryRecord[];
  return [...new Set(checkRateLimits({ records }).map(({ rule }) => rule))];
}

test("a key gets its limit, what it regains, and its limit again for each reset and each lost count", () => {
  const excess = ["a rate limit allows no more than it promises"];
  expect(found([...exhausted, refused(20, 1.9), allowed(111, 1.99)])).toEqual([]);
  expect(found([...exhausted, allowed(107, 2)])).toEqual(excess);
  expect(found([...exhausted, fault("clock-step", 50, 51, { detail: "monotonic" }), allowed(107, 2)])).toEqual([]);
  expect(found([...exhausted, fault("clock-step", 50, 51, { detail: "wall" }), allowed(107, 2)])).toEqual(excess);
  const again = [allowed(20, 1), allowed(20, 2)];
  expect(found([...exhausted, reset(15), ...again])).toEqual([]);
  expect(found([reset(5), ...exhausted, ...again])).toEqual(excess);
  expect(found([reset(5, "unknown"), ...exhausted, ...again])).toEqual([]);
  expect(found([...exhausted, ...again], 2)).toEqual([]);
  expect(found([...exhausted, ...again, allowed(30, 1)], 2)).toEqual(excess);
});

test("only takes that were or may have been counted explain a refusal", () => {
  const groundless = ["a rate limit counts only what was taken"];
  expect(found([allowed(10, 1), refused(20, 1.9)], 9)).toEqual(groundless);
  expect(found([call(1, { cost: 1, outcome: "unknown" }), allowed(10, 1), refused(20, 1.9)])).toEqual([]);
  expect(found([...exhausted, refused(20, 1.9), refused(115, 1.85)])).toEqual(groundless);
  expect(found([allowed(10, 2)])).toEqual(groundless);
});

test("a confirmed reset stays, whatever happens to the nodes", () => {
  expect(found([...exhausted, reset(15), refused(20, 1.9)], 9)).toEqual(["a confirmed reset stays"]);
  expect(found([...exhausted, reset(15, "unknown"), refused(20, 1.9)])).toEqual([]);
  expect(found([...exhausted, reset(20), refused(20, 1.9)])).toEqual([]);
});

test.each([{ remaining: 1 }, { retry_after_ms: 0 }, { retry_after_ms: 50_000 }])(
  "a refusal with %j contradicts itself",
  (wrong) => {
    expect(found([...exhausted, decision(20, false, 1.9, wrong)])).toEqual(["the figures of a decision agree"]);
  },
);

test("no node decides after its lease while all are apart", () => {
  const apart = fault("partition", 10, 14, { without: ["b", "c"] });
  expect(found([apart, allowed(10.5, 1)])).toEqual([]);
  expect(found([apart, allowed(13, 1)])).toEqual(["no rate limit decides without a majority"]);
  expect(found([fault("partition", 10, 14, { without: ["c"] }), allowed(13, 1)])).toEqual([]);
});

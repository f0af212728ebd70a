import { describe, expect, test } from "bun:test";
import { checkTopics } from "../../torture/checks/topics/topics.ts";
import type { HistoryRecord } from "../../torture/history.ts";

// Times are in seconds. The topic keeps 10 s or 1,000 bytes. Event N has the position 10 × N, and is published at N.
type Step = Partial<HistoryRecord>;
const span = (from: number, to: number) => ({ from_us: from * 1e6, to_us: to * 1e6 });
const published = (number: number, more = {}): Step => ({
  type: "events",
  client: `client${number}`,
  number,
  keys: ["paid"],
  bytes: 100,
  outcome: "ok",
  position: 10 * number,
  ...span(number, number + 0.5),
  ...more,
});
const uncertain = (number: number, more = {}) =>
  published(number, { outcome: "unknown", position: undefined, ...more });
const refused = (number: number) => published(number, { outcome: "error", position: undefined });
const three = [published(1), published(2), published(3)];

const step = (event: string, position: number, more = {}) =>
  ({ type: "listener", event, listener: 1, position, to_us: 5e6, ...more }) as Step;
const opened = (position: number, more = {}) =>
  step("opened", position, { after: position, filters: ["*"], ...span(0, 0), ...more });
const heard = (number: number, more = {}) => step("heard", 10 * number, { number, key: "paid", ...more });
const gap = (position: number, at: number) => step("gap", position, { to_us: at * 1e6 });

const subscribed = (at: number, filters: string[], more = {}): Step => ({
  type: "subscription",
  queue: "q",
  filters,
  outcome: "ok",
  ...span(at, at + 0.1),
  ...more,
});
const copy = (number: number, message = number): Step => ({ type: "copy", queue: "q", number, message });

function foundIn(steps: readonly Step[]): string[] {
  const all = [{ type: "run", max_drift: 0.01 }, { type: "topic", retention_us: 10e6, max_bytes: 1_000 }, ...steps];
  const records = all.map((each, n) => ({ topic: "t", n, ...each })) as HistoryRecord[];
  return [...new Set(checkTopics({ records }).map(({ rule }) => rule))];
}

const found = (...steps: readonly Step[]) => foundIn([...steps, { type: "end" }]);

describe("a publish", () => {
  test("with an unknown outcome may be seen or not", () => {
    expect(found(uncertain(1), uncertain(2), opened(0), heard(2))).toEqual([]);
  });

  test("adds its event once", () => {
    const twice = [opened(0), heard(1, { position: 5 }), heard(1)];
    expect(found(published(1), ...twice)).toEqual(["E1 an event exists once"]);
  });

  test("shares no position with another", () => {
    expect(found(published(1), published(2, { position: 10 }))).toEqual(["E1 a position has one event"]);
  });

  test("is atomic, even if its outcome is unknown", () => {
    const batch = uncertain(1, { keys: ["paid", "paid"] });
    expect(found(batch, opened(0), heard(1), step("closed", 99))).toEqual(["E2 a listener gets every event or a gap"]);
  });

  test("follows the confirmed ones, and the earlier ones of its client", () => {
    const rule = ["E1 events keep the order of their publishes"];
    const overlapping = { position: 5, ...span(1, 2) };
    expect(found(published(1), published(2, { position: 5 }))).toEqual(rule);
    expect(found(published(1), published(2, overlapping))).toEqual([]);
    expect(found(published(1), published(2, { ...overlapping, client: "client1" }))).toEqual(rule);
  });

  test("that was refused reaches no listener and no queue", () => {
    const rule = ["a refused publish is seen nowhere"];
    expect(found(refused(1), opened(0), heard(1))).toEqual(rule);
    expect(found(subscribed(0, ["*"]), refused(1), copy(1))).toEqual(rule);
  });

  test("is the origin of every event, and gives it its key", () => {
    const rule = ["an event is as it was published"];
    expect(found(opened(0), heard(1))).toEqual(rule);
    expect(found(published(1), opened(0), heard(1, { key: "other" }))).toEqual(rule);
  });
});

describe("a listener", () => {
  const skip = ["E2 a listener gets every event or a gap"];
  const falseGap = ["E2 a gap is real"];

  test("may get every event, and may be killed before the last", () => {
    expect(found(...three, opened(0), heard(1), heard(2), heard(3), step("closed", 35))).toEqual([]);
    expect(found(...three, opened(0), heard(1))).toEqual([]);
  });

  test("skips no event at its start, on its way or at its end", () => {
    expect(found(...three, opened(0), heard(2))).toEqual(skip);
    expect(found(...three, opened(0), heard(1), heard(3))).toEqual(skip);
    expect(found(...three, opened(0), heard(1), step("closed", 20))).toEqual(skip);
  });

  test("skips no uncertain event that another listener has got", () => {
    const other = [opened(0, { listener: 2 }), heard(1, { listener: 2 })];
    expect(found(uncertain(1), published(2), ...other, opened(0), heard(2))).toEqual(skip);
  });

  test("gets no event twice, nor one from before its position", () => {
    const rule = ["E2 a listener gets no event twice"];
    expect(found(...three, opened(0), heard(1), heard(1))).toEqual(rule);
    expect(found(...three, opened(20), heard(2))).toEqual(rule);
  });

  test("gets the events that its filters match, and no others", () => {
    const events = [published(1, { keys: ["refund.card"] }), published(2)];
    expect(found(...events, opened(0, { filters: ["paid"] }), heard(2))).toEqual([]);
    expect(found(...events, opened(0, { filters: ["paid", "refund.*"] }), heard(2))).toEqual(skip);
    expect(found(...events, opened(0, { filters: ["pai"] }), heard(2))).toEqual([
      "a listener gets only matching events",
    ]);
  });

  test("without a position starts between the earlier and the later publishes", () => {
    const rule = ["E2 a listener starts where it has asked to"];
    const fromNow = (position: number) => opened(position, { after: undefined, ...span(1.6, 1.9) });
    expect(found(...three, fromNow(15))).toEqual([]);
    expect(found(...three, fromNow(5))).toEqual(rule);
    expect(found(...three, fromNow(20))).toEqual(rule);
  });

  test("from the start misses only what the topic may have dropped", () => {
    const fromStart = (at: number) => opened(19, { after: "start", ...span(at, at) });
    expect(found(...three, fromStart(11), heard(2))).toEqual([]);
    expect(found(...three, fromStart(5), heard(2))).toEqual(skip);
  });

  test("is told of a gap only after the retention, less the clocks' drift", () => {
    expect(found(...three, opened(0), gap(0, 10.95), heard(2))).toEqual([]);
    expect(found(...three, opened(0), gap(0, 10.8), heard(1))).toEqual(falseGap);
  });

  test("is told of no gap for events that it has got", () => {
    expect(found(...three, opened(30), gap(30, 99))).toEqual(falseGap);
  });

  test("is told of a gap when the events behind it exceed the topic's size", () => {
    const large = published(2, { bytes: 950 });
    expect(found(published(1), large, opened(0), gap(0, 3), heard(2))).toEqual([]);
    expect(found(published(1), large, opened(10), gap(10, 3), heard(2))).toEqual(falseGap);
  });

  test("is told of no gap because of an old uncertain publish, if it has just got an event", () => {
    expect(found(uncertain(1), published(20), opened(200), gap(200, 21))).toEqual(falseGap);
  });

  test("skips only dropped events at a gap, and none after it", () => {
    expect(found(...three, opened(0), gap(0, 11), heard(3))).toEqual(skip);
    expect(found(...three, published(4), opened(0), gap(0, 99), heard(2), heard(4))).toEqual(skip);
  });
});

describe("a subscribed queue", () => {
  const always = subscribed(0, ["*"]);
  const loss = ["E4 a subscribed queue gets every matching event"];
  const unwanted = ["a queue gets only the events that it has subscribed to"];

  test("may deliver its messages twice, and in any order", () => {
    expect(found(always, ...three, copy(2), copy(1), copy(3), copy(1))).toEqual([]);
  });

  test("gets each event once", () => {
    expect(found(always, published(1), copy(1), copy(1, 2))).toEqual(["E4 an event enters a queue once"]);
  });

  test("gets the events in their order", () => {
    expect(found(always, ...three, copy(1), copy(3, 2), copy(2, 3))).toEqual(["E4 events enter a queue in order"]);
  });

  test("gets every event that was confirmed or heard", () => {
    expect(found(always, ...three, copy(1), copy(3))).toEqual(loss);
    expect(found(always, uncertain(1), opened(0), heard(1))).toEqual(loss);
    expect(found(always, uncertain(1))).toEqual([]);
  });

  test("may still lack an event if the history is truncated", () => {
    expect(foundIn([always, published(1)])).toEqual([]);
  });

  test("gets no event that its filter skips", () => {
    expect(found(subscribed(0, ["refund.*"]), published(1))).toEqual([]);
    expect(found(subscribed(0, ["refund.*"]), published(1), copy(1))).toEqual(unwanted);
  });

  test("gets exactly the events between its subscribe and its unsubscribe", () => {
    const changes = [subscribed(1.7, ["*"]), subscribed(2.7, [])];
    expect(found(...changes, ...three, copy(2))).toEqual([]);
    expect(found(...changes, ...three)).toEqual(loss);
    expect(found(...changes, ...three, copy(1), copy(2))).toEqual(unwanted);
    expect(found(...changes, ...three, copy(2), copy(3))).toEqual(unwanted);
  });

  test("may or may not get an event that overlaps a change, or follows an uncertain one", () => {
    expect(found(subscribed(1.2, ["*"]), published(1))).toEqual([]);
    expect(found(subscribed(1.2, ["*"]), published(1), copy(1))).toEqual([]);
    expect(found(subscribed(0, [], { outcome: "unknown" }), subscribed(0.5, ["*"]), ...three, copy(1))).toEqual([]);
  });
});

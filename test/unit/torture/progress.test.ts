import { expect, test } from "bun:test";
import { checkProgress } from "../../torture/checks/progress.ts";
import type { EndRecord, HistoryRecord, ProgressRecord } from "../../torture/history.ts";

// Times are in seconds. The faults end at 100.
const end: EndRecord = { type: "end", n: 0, healed_us: 100e6, at_us: 200e6 };
const pulse = (load: string, event: ProgressRecord["event"], from: number, to: number): ProgressRecord => {
  return { type: "progress", n: 0, load, event, from_us: from * 1e6, to_us: to * 1e6 };
};
const started = [pulse("locks", "started", 0, 0), pulse("cache", "started", 0, 0), pulse("cache", "worked", 101, 102)];
const found = (...records: readonly HistoryRecord[]) => checkProgress({ records }).map(({ what }) => what);

test("each load finishes a round within 30 seconds after the faults", () => {
  expect(found(...started, pulse("locks", "worked", 125, 130), end)).toEqual([]);
  expect(found(...started, pulse("locks", "worked", 125, 131), end)).toEqual([
    "the load locks resumed only after 31.0 s",
  ]);
  expect(found(...started, end)).toEqual(["the load locks did not resume"]);
});

test("a round that began during the faults does not count", () => {
  expect(found(...started, pulse("locks", "worked", 99, 101), end)).toEqual(["the load locks did not resume"]);
});

test("a truncated history, and one without pulses, say nothing about progress", () => {
  expect([found(...started), found(end)]).toEqual([[], []]);
});

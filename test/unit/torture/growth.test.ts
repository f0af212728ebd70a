import { expect, test } from "bun:test";
import { type Gauge, tablesOf, trendsOf } from "../../torture/soak/growth.ts";

const run = (gauge: Gauge, at: (minute: number) => number) =>
  trendsOf(Array.from({ length: 120 }, (_, minute) => [{ process: "node1", gauge, value: at(minute) }]));

test.each<[string, Gauge, (minute: number) => number, boolean]>([
  ["growth during the warm-up passes", "memory", (minute) => 100 + 5 * Math.min(minute, 40), true],
  ["a log that grows and is compacted passes", "disk", (minute) => 200 + 30 * (minute % 11), true],
  ["a few slow minutes pass", "latency", (minute) => (minute > 110 ? 900 : 5), true],
  ["a leak under the log's cycles fails", "disk", (minute) => 200 + 30 * (minute % 11) + 4 * minute, false],
  ["three leaked objects a second fail", "objects", (minute) => 250_000 + 180 * minute, false],
  ["a descriptor in three minutes fails", "descriptors", (minute) => 50 + Math.floor(minute / 3), false],
  ["a scenario that hangs fails", "rounds", (minute) => (minute < 100 ? 60 : 0), false],
  ["a scenario that has hung since the warm-up fails", "rounds", () => 0, false],
])("%s", (_name, gauge, at, isLevel) => {
  expect(run(gauge, at).map((trend) => trend.isLevel)).toEqual([isLevel]);
});

test("the table has the medians of the middle and the last third", () => {
  expect(tablesOf(run("disk", (minute) => minute))).toContain("| node1 | 59.5 → 99.5 MiB |");
});

test.each([
  [4, true],
  [5, false],
])("a node that keeps %d objects for each ledger entry is level: %p", (objects, isLevel) => {
  const samples = [1_000, 2_000, 3_000].map((entries) => [
    { process: "node1", gauge: "objects" as const, value: 10_000 + objects * entries },
    { process: "node1", gauge: "ledger entries" as const, value: entries },
  ]);
  expect(trendsOf(samples)).toMatchObject([{ isLevel }, { isLevel: true }]);
});

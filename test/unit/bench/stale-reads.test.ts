import { expect, test } from "bun:test";
import { StaleReads } from "../../../bench/load/workloads/cache/stale-reads.ts";

const write = (id: number, key: number, startMs: number, endMs: number) => Float64Array.of(id, key, startMs, endMs);
const read = (id: number, startMs: number) => Float64Array.of(id, startMs);

test("a read is stale only if it began after a newer write of its key had returned", () => {
  const stale = new StaleReads();
  stale.addWrites([write(1, 7, 0, 10), write(2, 8, 0, 10)]);
  stale.addWrites([write(4, 7, 40, 50), write(3, 7, 20, 30)]);
  const reads = [read(1, 29), read(1, 31), read(3, 31), read(3, 51), read(4, 99), read(2, 99)];
  expect(reads.map((each) => stale.countIn(each))).toEqual([0, 1, 0, 1, 0, 0]);
});

test("either of two overlapping writes may win, until a third replaces both", () => {
  const stale = new StaleReads();
  const reads = Float64Array.of(...read(1, 99), ...read(2, 99));
  stale.addWrites([write(1, 7, 0, 30), write(2, 7, 10, 20)]);
  expect(stale.countIn(reads)).toBe(0);
  stale.addWrites([write(3, 7, 40, 50)]);
  expect(stale.countIn(reads)).toBe(2);
});

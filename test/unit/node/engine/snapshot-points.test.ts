import { describe, expect, test } from "bun:test";
import { SnapshotPoints } from "../../../../src/node/engine/snapshots/snapshot-points.ts";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

const pace = { snapshotEveryEntries: 100, snapshotEveryBytes: 1_000, largeStateRecords: 50 };

/** The points up to entry 400 of a process that starts from the snapshot of entry `start`. Entry 333 is a `point`. */
function pointsAfter(start: number, records = 0, featureLevel = BASE_LEVEL): number[] {
  const points = new SnapshotPoints(pace, { records, featureLevel }, start);
  const indexes = Array.from({ length: 400 - start }, (_, i) => start + 1 + i);
  return indexes.filter((index) => points.isPoint({ index, kind: index === 333 ? "point" : "command" }));
}

describe("snapshot points", () => {
  test("are further apart for a larger state", () => {
    expect([49, 50, 100, 1e6].map((records) => pointsAfter(0, records))).toEqual([
      [100, 200, 300, 333, 400],
      [200, 333, 400],
      [333, 400],
      [333, 400],
    ]);
  });

  test("are due after at most twice the bytes, however large the state is", () => {
    const points = new SnapshotPoints(pace, { records: 1e6, featureLevel: BASE_LEVEL }, 0);
    expect([1_999, 2_000].map((bytes) => points.hasEnoughBytes(bytes))).toEqual([false, true]);
  });

  test("are the same after a restart from a backup's snapshot", () => {
    expect(pointsAfter(7)).toEqual(pointsAfter(0));
  });

  test("do not exist below the base level", () => {
    expect(pointsAfter(0, 0, BASE_LEVEL - 1)).toEqual([]);
  });
});

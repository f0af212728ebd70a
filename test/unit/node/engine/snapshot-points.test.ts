import { describe, expect, test } from "bun:test";
import { SnapshotPoints } from "../../../../src/node/engine/snapshots/snapshot-points.ts";

const pace = { snapshotEveryEntries: 100, snapshotEveryBytes: 1_000, largeStateRecords: 50 };

/** The points up to entry 400 of a process that starts from the snapshot of entry `start`. */
function pointsAfter(start: number, bytesOf: (index: number) => number, records = 0, featureLevel = 14): number[] {
  const points = new SnapshotPoints(pace, { records, featureLevel }, start);
  const found: number[] = [];
  for (let index = start + 1, bytes = 0; index <= 400; index++) {
    bytes += bytesOf(index);
    if (!points.isPoint({ index, kind: index === 333 && featureLevel > 14 ? "point" : "command" }, bytes)) continue;
    points.restart(index, { bytes, work: 0, liveWork: 0, growthWork: 0 });
    found.push(index);
  }
  return found;
}

const uneven = (index: number): number => (index * index) % 97;

describe("snapshot points", () => {
  test("are further apart for a larger state", () => {
    const found = [49, 50, 100, 1e6].map((records) => pointsAfter(0, () => 1, records));
    expect(found).toEqual([[100, 200, 300, 400], [200, 400], [400], [400]]);
  });

  test("are at most twice the bytes apart, however large the state is", () => {
    expect(pointsAfter(0, () => 16, 1e6)).toEqual([125, 250, 375, 400]);
  });

  test("are the same after a restart from any of them", () => {
    const all = pointsAfter(0, uneven);
    expect(all.length).toBeGreaterThan(15);
    for (const [i, start] of all.entries()) expect(pointsAfter(start, uneven)).toEqual(all.slice(i + 1));
  });

  test("are the leader's entries in place of counted bytes from level 15, so no start shifts them", () => {
    for (const start of [0, 7]) expect(pointsAfter(start, uneven, 0, 15)).toEqual([100, 200, 300, 333, 400]);
  });

  test("are the same from the next multiple on after a restart from a backup's snapshot", () => {
    expect(pointsAfter(7, uneven).filter((index) => index > 100)).toEqual(pointsAfter(100, uneven));
  });
});

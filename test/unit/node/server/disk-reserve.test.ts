import { describe, expect, test } from "bun:test";
import { Reclaiming } from "../../../../src/node/engine/snapshots/reclaiming.ts";
import { reserveOf } from "../../../../src/node/server/plumbing/disk/reserve.ts";

const MIB = 2 ** 20;
const disk = (freeMib: number, totalMib = 10_000) => ({ freeBytes: freeMib * MIB, totalBytes: totalMib * MIB });

// Rule D12.
describe("the reserve of a disk", () => {
  test("does not grow with the volume, and leaves most of a small one", () => {
    expect(reserveOf(disk(300, 10_000_000), [], false)).toMatchObject({
      bytes: 128 * MIB,
      missingBytes: 0,
      wantedBytes: 0,
    });
    expect(reserveOf(disk(70, 120), [], false)).toMatchObject({ bytes: 30 * MIB, missingBytes: 0, wantedBytes: 0 });
  });

  test("covers the next checkpoint of every group", () => {
    const groups = [10, 30].map((mib) => ({ stateBytes: 2 * MIB, newPageBytes: mib * MIB, backlogBytes: 0 }));
    expect(reserveOf(disk(1_000), groups, false).bytes).toBe((128 + 3 * 4 + 40 + 30) * MIB);
  });

  test("tells a disk that its backlog has filled from one that other files have", () => {
    const isLarge = (mib: number) =>
      reserveOf(disk(1), [{ stateBytes: 0, newPageBytes: 0, backlogBytes: mib * MIB }], false).isBacklogLarge;
    expect([isLarge(9_000), isLarge(500)]).toEqual([true, false]);
  });

  test("asks for space back before it refuses, and names exactly what ends a refusal", () => {
    expect(reserveOf(disk(130), [], false)).toMatchObject({ missingBytes: 0, wantedBytes: 254 * MIB });
    const missingMib = reserveOf(disk(100), [], false).missingBytes / MIB;
    expect(reserveOf(disk(100 + missingMib - 1), [], true).missingBytes).toBe(MIB);
    expect(reserveOf(disk(100 + missingMib), [], true).missingBytes).toBe(0);
  });
});

test("a group on a nearly full disk takes three quick snapshots, and more only while new data is refused or the log is long", () => {
  const reclaiming = new Reclaiming(50 * MIB);
  let nowMs = 0;
  const snapshotsInAMinute = (changes: number, isUrgent: boolean, holdsLog = false): number => {
    let count = 0;
    for (const endMs = nowMs + 60_000; nowMs < endMs; nowMs += 250) {
      reclaiming.want(MIB, isUrgent);
      if (!reclaiming.isDue(changes, holdsLog, nowMs)) continue;
      reclaiming.taken(200, nowMs);
      count++;
    }
    return count;
  };
  expect(snapshotsInAMinute(1, false)).toBe(3);
  expect(snapshotsInAMinute(2, false)).toBe(1);
  expect(snapshotsInAMinute(2, true)).toBe(3);
  expect(snapshotsInAMinute(3, true)).toBe(3);
  expect(snapshotsInAMinute(3, true)).toBe(1);
  expect(snapshotsInAMinute(3, false, true)).toBe(60);
});

test("a group that has always been small leaves the quick snapshots to the others", () => {
  const reclaiming = new Reclaiming(0);
  reclaiming.want(MIB, true);
  reclaiming.taken(200, 0);
  expect([reclaiming.isDue(1, false, 5_000), reclaiming.isDue(1, false, 60_000)]).toEqual([false, true]);
});

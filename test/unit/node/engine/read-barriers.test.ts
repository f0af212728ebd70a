import { describe, expect, test } from "bun:test";
import { LEADER_WAIT_MS } from "../../../../src/node/engine/consensus/ingress.ts";
import { ReadBarriers } from "../../../../src/node/engine/consensus/read-barriers.ts";

/** Read barriers, with a record of their requests and results. */
function harness(seed = 100) {
  const barriers = new ReadBarriers(seed);
  const asked: number[] = [];
  const ends: (number | undefined)[] = [];
  return {
    barriers,
    asked,
    ends,
    read: (nowMs = 0) => barriers.add(nowMs, (index) => ends.push(index)),
    pump: (nowMs = 0, answer = true) => {
      barriers.pump(nowMs, (id) => {
        asked.push(id);
        return answer;
      });
    },
  };
}

describe("a read barrier", () => {
  test("shares one request with the reads of its turn, and completes when the index is applied", () => {
    const { barriers, asked, ends, read, pump } = harness();
    for (let i = 0; i < 3; i++) read();
    pump();
    expect(asked).toHaveLength(1);
    barriers.answered(asked[0]!, 9);
    barriers.applied(8);
    expect(ends).toEqual([]);
    barriers.applied(12);
    expect(ends).toEqual([12, 12, 12]);
    barriers.applied(13);
    expect(ends).toHaveLength(3);
  });

  test("does not join a request that was sent before it arrived", () => {
    const { barriers, asked, ends, read, pump } = harness();
    read();
    pump();
    read();
    barriers.answered(asked[0]!, 1);
    barriers.applied(5);
    expect(ends).toHaveLength(1);
    pump();
    expect(asked).toHaveLength(2);
  });

  test("retries after a short pause when it asked a non-leader", () => {
    const { barriers, asked, read, pump } = harness();
    read();
    pump(0);
    barriers.refused(asked[0]!, 0);
    pump(10);
    expect(asked).toHaveLength(1);
    pump(60);
    expect(asked).toHaveLength(2);
  });

  test("asks a new leader at once, and ignores replies to the old request", () => {
    const { barriers, asked, ends, read, pump } = harness();
    read();
    pump(0);
    barriers.leaderChanged();
    pump(1);
    barriers.answered(asked[0]!, 1);
    // A late refusal of the old request causes no pause either.
    barriers.refused(asked[0]!, 1);
    barriers.applied(100);
    expect(ends).toEqual([]);
    read(1);
    pump(1);
    expect(asked).toHaveLength(3);
  });

  test("retries when no reply arrives", () => {
    const { barriers, asked, read, pump } = harness();
    read();
    pump(0);
    barriers.sweep(400);
    pump(400);
    expect(asked).toHaveLength(1);
    barriers.sweep(600);
    pump(600);
    expect(asked).toHaveLength(2);
  });

  test("tries one request per turn while there is no leader", () => {
    const { asked, read, pump } = harness();
    read();
    pump(0, false);
    pump(1, false);
    expect(asked).toHaveLength(2);
  });

  test("times out at any stage", () => {
    const { barriers, asked, ends, read, pump } = harness();
    read();
    pump(0);
    barriers.answered(asked[0]!, 50);
    read();
    pump(0);
    read();
    for (let nowMs = 0; nowMs <= LEADER_WAIT_MS; nowMs += 100) barriers.sweep(nowMs);
    expect(ends).toEqual([undefined, undefined, undefined]);
    barriers.applied(100);
    expect(ends).toHaveLength(3);
  });

  test("ignores a reply meant for an earlier process", () => {
    const [before, after] = [harness(5_000_000), harness(9_000_000)];
    before.read();
    before.pump();
    after.read();
    after.pump();
    after.barriers.answered(before.asked[0]!, 1);
    after.barriers.applied(1);
    expect(after.ends).toEqual([]);
  });

  test("has ids that fit the wire format for any seed", () => {
    const { asked, read, pump } = harness(Number.MAX_SAFE_INTEGER);
    for (let i = 0; i < 3; i++) {
      read();
      pump();
    }
    for (const id of asked) expect(Number.isSafeInteger(id)).toBe(true);
    expect(new Set(asked).size).toBe(3);
  });
});

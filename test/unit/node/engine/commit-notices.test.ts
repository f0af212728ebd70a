import { expect, test } from "bun:test";
import { CommitNotices } from "../../../../src/node/engine/commit-notices.ts";

const heartbeat = (round: number) =>
  ({
    type: "raft",
    message: { type: "heartbeat", group: 0, from: 1, to: 2, term: 1, round, commitIndex: 1, leaseTimeMs: 0 },
  }) as const;

/** A leader with a commit notice for replica 2, after 20 flushes at this interval. */
function leader(intervalMs: number): CommitNotices {
  const notices = new CommitNotices();
  for (let flush = 0; flush < 20; flush++) {
    notices.beginTurn(flush * intervalMs, false);
    notices.flushed();
  }
  notices.queued(2, heartbeat(0));
  return notices;
}

test("only a busy leader holds a commit notice, and only until the next tick", () => {
  expect(leader(100).takeUrgency(2)).toBe(true);
  const busy = leader(1);
  expect(busy.takeUrgency(2)).toBe(false);
  busy.beginTurn(21, true);
  expect(busy.takeUrgency(2)).toBe(true);
});

test("any other message sends the frame", () => {
  const busy = leader(1);
  busy.queued(2, heartbeat(7));
  expect([busy.takeUrgency(2), busy.takeUrgency(2)]).toEqual([true, false]);
});

test("a follower that forwards requests hears at once of commits in their group only", () => {
  const busy = leader(1);
  busy.received(2, { type: "readRequest", group: 0, id: 1 });
  busy.received(3, { type: "readRequest", group: 1, id: 1 });
  for (const peer of [2, 3]) busy.queued(peer, heartbeat(0));
  expect([busy.takeUrgency(2), busy.takeUrgency(3)]).toEqual([true, false]);
});

test("entries wait only between the flushes of a busy leader, and never for a follower that forwards requests", () => {
  const busy = leader(1);
  busy.received(2, { type: "readRequest", group: 0, id: 1 });
  expect([leader(100).mayWait(3, 0), busy.mayWait(2, 0)]).toEqual([false, false]);
  expect([busy.mayWait(2, 1), busy.mayWait(3, 0)]).toEqual([true, true]);
  busy.beginTurn(21, true);
  expect(busy.mayWait(3, 0)).toBe(false);
  busy.beginTurn(500, false);
  expect(busy.mayWait(3, 0)).toBe(false);
});

/** Snapshot installation on a follower, message by message. Replica 2 follows replica 1, and 3 in later terms. */
import { describe, expect, test } from "bun:test";
import { ELECTION_MS, RaftCluster } from "../../../support/raft/raft-cluster.ts";
import { append, at, entries, entry, LARGE, Offer, replies } from "../../../support/raft/snapshot-offer.ts";

describe("a fully received snapshot", () => {
  test("replaces a log that ends before it", () => {
    const cluster = new RaftCluster(3, LARGE);
    cluster.deliver(append(0, 0, 1, entries(1, 3, 1), 2));
    const offer = new Offer(10, 1);
    cluster.deliver(offer.whole());
    const { raft, applied, disk } = cluster.replica(2);
    expect(applied).toEqual(offer.commands);
    expect([raft.log.lastIndex, raft.log.lastTerm, raft.log.commitIndex, raft.log.appliedIndex]).toEqual([
      10, 1, 10, 10,
    ]);
    expect(disk.compacted).toEqual({ index: 10, term: 1, leaseTimeMs: 10 });
    expect(disk.entries).toEqual([]);
    expect(replies(cluster)).toEqual([
      ["receiving", 10, offer.size],
      ["installed", 10, offer.size],
    ]);
  });

  // Rule R2.
  test("replaces a conflicting log of any length (Raft §7)", () => {
    const cluster = new RaftCluster(3, LARGE);
    cluster.replica(2).startWith([1, 1, 2, 2, 2, 2], { term: 2, vote: 0 });
    const offer = new Offer(4, 3);
    cluster.deliver(offer.whole());
    expect(cluster.raft(2).log.lastIndex).toBe(4);
    expect(cluster.replica(2).disk.entries).toEqual([]);
    cluster.restart(2);
    expect(cluster.raft(2).log.lastIndex).toBe(4);
    expect(cluster.replica(2).applied).toEqual(offer.commands);
  });

  test("keeps later entries if the log has its last entry at installation (Raft §7)", () => {
    const cluster = new RaftCluster(3, LARGE);
    const replica = cluster.replica(2);
    replica.slowSnapshots = true;
    const offer = new Offer(4, 1);
    cluster.deliver(offer.whole());
    replica.completeTask();
    replica.pump();
    expect(replica.raft.snapshots.isInstalling).toBe(true);
    cluster.deliver(append(0, 0, 1, entries(1, 6, 1), 2));
    replica.slowSnapshots = false;
    replica.pump();
    expect([replica.raft.log.compacted.index, replica.raft.log.lastIndex, replica.raft.log.commitIndex]).toEqual([
      0, 6, 4,
    ]);
    expect(replica.applied).toEqual(offer.commands);
    expect(replica.raft.log.snapshot).toEqual(offer.snapshot);
    cluster.deliver(append(6, 1, 1, [], 6));
    expect(replica.applied).toEqual([...offer.commands, "1/5", "1/6"]);
    cluster.restart(2);
    expect([replica.raft.log.lastIndex, replica.raft.log.commitIndex, replica.applied]).toEqual([6, 4, offer.commands]);
  });

  // Rule R2.
  test("must be followed by the next entry, without a gap", () => {
    const cluster = new RaftCluster(3, LARGE);
    cluster.deliver(new Offer(10, 1).whole());
    cluster.deliver(append(12, 1, 1, [entry(13, 1)], 13));
    expect(cluster.take("appendReply")).toMatchObject([{ success: false, index: 12, hintIndex: 10, hintTerm: 1 }]);
    cluster.deliver(append(10, 1, 1, [entry(11, 1)], 11));
    expect(cluster.take("appendReply")).toMatchObject([{ success: true, index: 11 }]);
    expect(cluster.replica(2).applied.at(-1)).toBe("1/11");
  });

  test("makes an earlier append in flight harmless", () => {
    const cluster = new RaftCluster(3, LARGE);
    const offer = new Offer(10, 1);
    cluster.deliver(offer.whole());
    cluster.deliver(append(2, 1, 1, entries(3, 5, 1), 5));
    expect(cluster.take("appendReply")).toMatchObject([{ success: true, index: 10 }]);
    expect([cluster.raft(2).log.lastIndex, cluster.raft(2).log.commitIndex]).toEqual([10, 10]);
    expect(cluster.replica(2).applied).toEqual(offer.commands);
  });

  test("supplies the last index and term for elections", () => {
    const cluster = new RaftCluster(3, LARGE);
    cluster.deliver(new Offer(10, 4).whole());
    for (const [lastIndex, lastTerm, granted] of [
      [50, 3, false],
      [9, 4, false],
      [10, 4, true],
    ] as const) {
      cluster.forgetLeader(2);
      cluster.deliver({ type: "preVoteRequest", ...at(3, 2, 5), lastIndex, lastTerm });
      expect(cluster.take("preVoteReply", 3)).toMatchObject([{ granted }]);
    }
  });

  test("carries the lease time that the next leader resumes from (rule T1)", () => {
    const cluster = new RaftCluster(3, LARGE);
    const offer = new Offer(500, 1);
    cluster.deliver(offer.piece(0, 10));
    expect(cluster.raft(2).leaseTime.nowMs).toBe(500);
    cluster.deliver(offer.whole());
    expect(cluster.raft(2).log.lastLeaseTimeMs).toBe(500);
    cluster.restart(2);
    expect([cluster.raft(2).leaseTime.nowMs, cluster.raft(2).log.lastLeaseTimeMs]).toEqual([500, 500]);
    cluster.elect(2);
    expect(cluster.raft(2).log.slice(501, 501, 0)[0]?.leaseTimeMs).toBeGreaterThanOrEqual(500);
  });

  test("takes effect after a crash before the log recorded it", () => {
    const cluster = new RaftCluster(3, LARGE);
    const replica = cluster.replica(2);
    cluster.deliver(append(0, 0, 1, entries(1, 3, 1), 2));
    replica.slowDisk = true;
    const offer = new Offer(10, 1);
    cluster.deliver(offer.whole());
    expect([replica.raft.log.compacted.index, replica.disk.compacted.index]).toEqual([10, 0]);
    replica.slowDisk = false;
    cluster.restart(2);
    expect([replica.raft.log.compacted.index, replica.raft.log.lastIndex, replica.applied]).toEqual([
      10,
      10,
      offer.commands,
    ]);
    expect(replica.raft.leaseTime.nowMs).toBe(10);
    replica.pump();
    expect(replica.disk.compacted.index).toBe(10);
    cluster.deliver(append(10, 1, 1, [entry(11, 1)], 11));
    expect(replica.applied.at(-1)).toBe("1/11");
  });

  test("discards entries not yet given to the disk", () => {
    const cluster = new RaftCluster(3, LARGE);
    const replica = cluster.replica(2);
    replica.startWith([1, 1, 2, 2, 2, 2], { term: 2, vote: 0 });
    replica.slowSnapshots = true;
    const offer = new Offer(9, 3);
    cluster.deliver(offer.whole());
    replica.completeTask();
    replica.pump();
    replica.completeTask();
    replica.raft.step(append(2, 1, 3, [entry(3, 3), entry(4, 3)]));
    replica.completeTask();
    replica.pump();
    expect([replica.disk.compacted.index, replica.disk.entries]).toEqual([9, []]);
    cluster.deliver(append(9, 3, 3, [entry(10, 3)], 10));
    expect(replica.disk.entries).toHaveLength(1);
  });

  test("makes the entries that it covers count as durable", () => {
    const cluster = new RaftCluster(3, LARGE);
    const replica = cluster.replica(2);
    replica.startWith([1], { term: 1, vote: 0 });
    replica.slowDisk = true;
    replica.slowSnapshots = true;
    cluster.deliver(new Offer(4, 1).whole());
    cluster.deliver(append(0, 0, 1, entries(1, 6, 1)));
    replica.slowSnapshots = false;
    replica.pump();
    expect([replica.raft.log.appliedIndex, replica.raft.log.durableIndex, replica.raft.log.lastIndex]).toEqual([
      4, 4, 6,
    ]);
  });

  test("invalidates writes in flight, so their completion is ignored", () => {
    const cluster = new RaftCluster(3, LARGE);
    const replica = cluster.replica(2);
    replica.startWith([1], { term: 1, vote: 0 });
    replica.slowDisk = true;
    cluster.deliver(append(1, 1, 1, entries(2, 12, 1)));
    // The leader of term 2 never had them.
    const offer = new Offer(10, 2, 3);
    cluster.deliver(offer.whole());
    while (replica.raft.log.compacted.index === 0) {
      replica.completeFlush();
      replica.pump();
    }
    expect(replica.raft.log.durableIndex).toBe(10);
    while (replica.flushes.length > 0) replica.completeFlush();
    expect([replica.raft.log.lastIndex, replica.raft.log.durableIndex, replica.disk.entries.length]).toEqual([
      10, 10, 0,
    ]);
    expect(cluster.take("appendReply")).toEqual([]);
  });
});

describe("a snapshot already covered by the log", () => {
  test("is answered as installed, and nothing is stored", () => {
    const cluster = new RaftCluster(3);
    cluster.deliver(append(0, 0, 1, entries(1, 8, 1), 8));
    const offer = new Offer(6, 1);
    cluster.deliver(offer.piece(0, 10));
    expect(replies(cluster)).toEqual([["installed", 6, offer.size]]);
    expect(cluster.replica(2).snapshots.partial).toBeUndefined();
  });

  test("commits its last entry if that was not known to be committed", () => {
    const cluster = new RaftCluster(3);
    cluster.deliver(append(0, 0, 1, entries(1, 8, 1), 2));
    const offer = new Offer(6, 1);
    cluster.deliver(offer.piece(0, 0));
    expect(replies(cluster)).toEqual([["installed", 6, offer.size]]);
    expect(cluster.raft(2).log.commitIndex).toBe(6);
    expect(cluster.replica(2).applied).toHaveLength(6);
  });

  test("is acknowledged only once those entries are durable (rule D2)", () => {
    const cluster = new RaftCluster(3);
    const replica = cluster.replica(2);
    replica.startWith([1], { term: 1, vote: 0 });
    replica.slowDisk = true;
    cluster.deliver(append(1, 1, 1, entries(2, 8, 1), 8));
    const offer = new Offer(6, 1);
    cluster.deliver(offer.piece(0, 0));
    expect(replies(cluster)).toEqual([]);
    while (replica.flushes.length > 0) replica.completeFlush();
    expect(replies(cluster)).toEqual([["installed", 6, offer.size]]);
  });

  test("stops the replica if it conflicts with a committed entry", () => {
    const cluster = new RaftCluster(3);
    cluster.deliver(append(0, 0, 1, entries(1, 8, 1), 8));
    expect(() => cluster.deliver(new Offer(6, 2).piece(0, 0))).toThrow("conflicts with a committed entry");
  });
});

/** Replica 2 has received the whole snapshot and is installing it. */
function installing(offer: Offer): RaftCluster {
  const cluster = new RaftCluster(3, LARGE);
  const replica = cluster.replica(2);
  replica.slowSnapshots = true;
  cluster.deliver(offer.whole());
  replica.completeTask();
  replica.pump();
  expect(replica.raft.snapshots.isInstalling).toBe(true);
  return cluster;
}

describe("while a snapshot is being installed", () => {
  // Rule R2.
  test("appends may overtake it, making it a no-op", () => {
    const offer = new Offer(4, 1);
    const cluster = installing(offer);
    const replica = cluster.replica(2);
    cluster.deliver(append(0, 0, 1, entries(1, 6, 1), 6));
    replies(cluster);
    replica.slowSnapshots = false;
    replica.pump();
    expect(replica.applied).toEqual([...offer.commands, "1/5", "1/6"]);
    expect([replica.raft.log.compacted.index, replica.raft.log.appliedIndex]).toEqual([0, 6]);
    expect(replies(cluster)).toEqual([["installed", 4, offer.size]]);
    cluster.restart(2);
    expect(replica.raft.log.lastIndex).toBe(6);
  });

  test("another snapshot is not accepted until it finishes", () => {
    const offer = new Offer(4, 1);
    const newer = new Offer(9, 1);
    const cluster = installing(offer);
    const replica = cluster.replica(2);
    cluster.deliver(newer.whole());
    expect(replica.raft.snapshots.receiving).toEqual(offer.snapshot);
    replica.slowSnapshots = false;
    replica.pump();
    expect(replica.applied).toEqual(offer.commands);
    cluster.deliver(newer.whole());
    expect(replica.applied).toEqual(newer.commands);
  });

  test("a local snapshot that started earlier is superseded", () => {
    const cluster = new RaftCluster(3, LARGE);
    const replica = cluster.replica(2);
    cluster.deliver(append(0, 0, 1, entries(1, 3, 1), 3));
    replica.slowSnapshots = true;
    replica.takeSnapshot();
    const own = replica.tasks.shift()!;
    replica.slowSnapshots = false;
    const offer = new Offer(10, 1);
    cluster.deliver(offer.whole());
    own();
    replica.pump();
    expect([replica.raft.log.snapshot?.index, replica.raft.log.compacted.index]).toEqual([10, 10]);
    expect([...replica.snapshots.whole.keys()]).toEqual([10]);
    cluster.restart(2);
    expect(replica.applied).toEqual(offer.commands);
  });

  test("the leader learns that all bytes have arrived, and waits", () => {
    const offer = new Offer(4, 1);
    const cluster = installing(offer);
    replies(cluster);
    cluster.deliver(offer.piece(0, 0));
    expect(replies(cluster)).toEqual([["receiving", 4, offer.size]]);
  });

  test("timeoutNow is ignored", () => {
    const cluster = installing(new Offer(4, 1));
    cluster.deliver({ type: "timeoutNow", ...at(1, 2, 1) });
    expect([cluster.raft(2).role, cluster.raft(2).term]).toEqual(["follower", 1]);
  });

  test("the replica follows a new leader and reports completion to it", () => {
    const offer = new Offer(4, 1);
    const cluster = installing(offer);
    cluster.take("snapshotReply");
    cluster.deliver({ ...append(0, 0, 2, [], 0, 3) });
    cluster.replica(2).slowSnapshots = false;
    cluster.replica(2).pump();
    expect(cluster.take("snapshotReply")).toMatchObject([{ to: 3, term: 2, state: "installed", index: 4 }]);
  });

  // Rule R2.
  test("a crash leaves either the old state or the new one", () => {
    for (const tasks of [0, 1]) {
      const offer = new Offer(4, 1);
      const cluster = installing(offer);
      const replica = cluster.replica(2);
      for (let i = 0; i < tasks; i++) replica.completeTask();
      cluster.crash(2);
      cluster.restart(2);
      expect(replica.raft.log.lastIndex).toBe(tasks === 0 ? 0 : 4);
      replica.slowSnapshots = false;
      replica.pump();
      expect(replica.applied).toEqual(offer.commands);
      cluster.pass(ELECTION_MS);
      expect(replica.raft.log.commitIndex).toBe(4);
    }
  });
});

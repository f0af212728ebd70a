import { describe, expect, test } from "bun:test";
import { ELECTION_MS, HEARTBEAT_MS, RaftCluster } from "../../../support/raft/raft-cluster.ts";

const leaseTimes = (cluster: RaftCluster, id: number): number[] =>
  cluster.replica(id).disk.entries.map((entry) => entry.leaseTimeMs);

describe("lease time", () => {
  test("runs with the leader's clock while a majority answers", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    const before = cluster.raft(1).leaseTime.nowMs;
    cluster.pass(10_000);
    const ran = cluster.raft(1).leaseTime.nowMs - before;
    expect(ran).toBeLessThanOrEqual(10_000);
    expect(ran).toBeGreaterThanOrEqual(10_000 - 2 * HEARTBEAT_MS);
  });

  test("runs in a group of one voter", () => {
    const cluster = new RaftCluster(1);
    cluster.elect(1);
    cluster.pass(1_000);
    expect(cluster.raft(1).leaseTime.nowMs).toBeWithin(1_000 - 2 * HEARTBEAT_MS, 1_001);
  });

  // Rule T1.
  test("does not run before the new leader's no-op has committed", () => {
    const cluster = new RaftCluster(3);
    cluster.lose((message) => message.type === "appendReply");
    cluster.elect(1);
    cluster.pass(1_000);
    expect(cluster.leaders).toEqual([1]);
    expect(cluster.raft(1).leaseTime.nowMs).toBe(0);
    cluster.heal();
    cluster.pass(1_000);
    expect(cluster.raft(1).leaseTime.nowMs).toBeWithin(500, 1_001);
  });

  // Rule T1.
  test("advances by at most two heartbeat intervals per round, however long the leader paused", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.pass(500);
    const before = cluster.raft(1).leaseTime.nowMs;
    cluster.nowMs += 60_000;
    cluster.pass(10);
    expect(cluster.raft(1).leaseTime.nowMs - before).toBeLessThanOrEqual(2 * HEARTBEAT_MS);
  });

  // Rule T1.
  test("stops without a majority, and the leader steps down", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.pass(500);
    cluster.isolate(1);
    const before = cluster.raft(1).leaseTime.nowMs;
    cluster.pass(4 * ELECTION_MS, { only: [1] });
    expect(cluster.raft(1).leaseTime.nowMs).toBe(before);
    expect(cluster.raft(1).leaseTime.running).toBe(false);
  });

  test("advances to a round's send time when the round is confirmed", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.pass(500);
    cluster.cut(2, 1);
    cluster.cut(3, 1);
    cluster.pass(HEARTBEAT_MS, { only: [1] });
    cluster.heal();
    const before = cluster.raft(1).leaseTime.nowMs;
    cluster.pass(HEARTBEAT_MS, { only: [1] });
    const ran = cluster.raft(1).leaseTime.nowMs - before;
    expect(ran).toBeWithin(HEARTBEAT_MS, 2 * HEARTBEAT_MS + 1);
  });

  test("resumes under a new leader from the largest value that it heard", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.pass(3_000);
    const before = cluster.raft(1).leaseTime.nowMs;
    cluster.crash(1);
    cluster.pass(4 * ELECTION_MS);
    const [leader = 0] = cluster.leaders;
    expect(leader).toBeGreaterThan(1);
    const after = cluster.raft(leader).leaseTime.nowMs;
    expect(after).toBeGreaterThan(before - 2 * HEARTBEAT_MS);
    expect(after).toBeLessThan(before + 4 * ELECTION_MS);
  });

  test("resumes from the log after a full restart", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.pass(3_000);
    cluster.raft(1).propose("time", new Uint8Array(0), true);
    cluster.settle();
    const written = leaseTimes(cluster, 1).at(-1) ?? 0;
    expect(written).toBeGreaterThan(2_500);
    for (const id of cluster.voters) cluster.crash(id);
    cluster.nowMs += 3_600_000;
    for (const id of cluster.voters) cluster.restart(id);
    cluster.elect(1);
    expect(leaseTimes(cluster, 1).at(-1)).toBe(written);
    expect(cluster.raft(1).leaseTime.nowMs).toBeLessThan(written + 2 * HEARTBEAT_MS);
  });

  // Rule T1.
  test("never decreases along the log across leader changes", () => {
    const cluster = new RaftCluster(5);
    for (let i = 0; i < 12; i++) {
      cluster.pass(4 * ELECTION_MS);
      const [leader = 0] = cluster.leaders;
      cluster.propose(leader, `${i}`);
      cluster.settle();
      if (i % 3 === 0) {
        for (const id of cluster.voters) if (id !== leader && id !== (leader % 5) + 1) cluster.cut(leader, id);
      } else if (i % 3 === 1) cluster.isolate(leader);
      cluster.propose(leader, `${i} lost?`);
      cluster.pass(4 * ELECTION_MS);
      cluster.heal();
    }
    cluster.pass(4 * ELECTION_MS);
    for (const id of cluster.voters) {
      const times = leaseTimes(cluster, id);
      expect(times).toEqual(times.toSorted((a, b) => a - b));
      expect(cluster.replica(id).terms).toEqual(cluster.replica(1).terms);
    }
  });

  // Rule T1.
  test("from an old leader is discarded if it would shorten its successor's leases", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.pass(HEARTBEAT_MS);
    // Leader 1 runs for 4 s without replica 3, while replica 2 follows its lease time.
    cluster.cut(1, 3);
    cluster.pass(4_000, { only: [1, 2] });
    expect(cluster.raft(2).leaseTime.nowMs).toBeGreaterThan(3_800);
    cluster.crash(1);
    cluster.heal();
    cluster.forgetLeader(2);
    // Replica 3 has the whole log, so it can lead. It resumes from its older lease time.
    cluster.elect(3);
    const resumed = cluster.raft(3).leaseTime.nowMs;
    expect(resumed).toBeLessThan(500);
    cluster.propose(3, "a lease of one second");
    cluster.settle();
    cluster.pass(200);
    cluster.crash(3);
    cluster.restart(1);
    cluster.settle();
    cluster.elect(2);
    expect(cluster.raft(2).leaseTime.nowMs).toBeLessThan(resumed + 500);
  });

  test("from a leader with no entries in the log is not resumed from", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    const { term } = cluster.raft(1);
    cluster.crash(1);
    cluster.deliver({
      type: "heartbeat",
      group: 0,
      from: 1,
      to: 3,
      term: term + 1,
      round: 1,
      commitIndex: 0,
      leaseTimeMs: 90_000,
    });
    cluster.settle();
    cluster.forgetLeader(3);
    cluster.pass(4 * ELECTION_MS);
    const [leader = 0] = cluster.leaders;
    expect(cluster.raft(leader).leaseTime.nowMs).toBeLessThan(5_000);
  });
});

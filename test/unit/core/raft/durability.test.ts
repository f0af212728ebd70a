import { describe, expect, test } from "bun:test";
import type { Entry, Message } from "../../../../src/core/raft/types.ts";
import { bytes, RaftCluster } from "../../../support/raft/raft-cluster.ts";

const at = (from: number, to: number, term: number) => ({ group: 0, from, to, term });
const entry = (index: number, term: number): Entry => ({
  index,
  term,
  kind: "command",
  leaseTimeMs: 0,
  payload: bytes(`${term}/${index}`),
});
const append = (from: number, term: number, prevIndex: number, prevTerm: number, entries: Entry[]): Message => ({
  type: "append",
  ...at(from, 2, term),
  prevIndex,
  prevTerm,
  commitIndex: 0,
  leaseTimeMs: 0,
  entries,
});

describe("before {term, vote} is on disk (rule D1)", () => {
  // Rule D1.
  test("a candidate sends no vote requests", () => {
    const cluster = new RaftCluster(3);
    cluster.replica(1).slowDisk = true;
    cluster.campaign(1);
    cluster.settle();
    expect(cluster.raft(1).term).toBe(1);
    expect(cluster.sent.map(({ type }) => type)).not.toContain("voteRequest");
    cluster.replica(1).completeFlush();
    expect(cluster.take("voteRequest")).toHaveLength(2);
  });

  // Rule D1.
  test("no vote is sent", () => {
    const cluster = new RaftCluster(3);
    cluster.replica(2).slowDisk = true;
    cluster.deliver({ type: "voteRequest", ...at(1, 2, 4), lastIndex: 0, lastTerm: 0 });
    expect(cluster.transit).toEqual([]);
    cluster.replica(2).completeFlush();
    expect(cluster.transit).toMatchObject([{ type: "voteReply", term: 4, granted: true }]);
    expect(cluster.replica(2).disk.hardState).toEqual({ term: 4, vote: 1 });
  });

  test("no rejection, heartbeat reply or append reply of that term is sent", () => {
    const messages: Message[] = [
      { type: "voteRequest", ...at(1, 2, 4), lastIndex: 0, lastTerm: 0 },
      { type: "heartbeat", ...at(1, 2, 4), round: 1, commitIndex: 0, leaseTimeMs: 0 },
      append(1, 4, 0, 0, []),
      append(1, 4, 7, 3, []),
    ];
    for (const message of messages) {
      const cluster = new RaftCluster(3);
      cluster.replica(2).startWith([3], { term: 3, vote: 0 });
      cluster.replica(2).slowDisk = true;
      cluster.deliver(message);
      cluster.deliver(message);
      expect(cluster.transit).toEqual([]);
      cluster.replica(2).completeFlush();
      cluster.settle();
      expect(cluster.sent.filter(({ from }) => from === 2).length).toBeGreaterThan(0);
    }
  });

  test("a crash loses both the vote and its reply", () => {
    const cluster = new RaftCluster(3);
    cluster.replica(2).slowDisk = true;
    cluster.deliver({ type: "voteRequest", ...at(1, 2, 4), lastIndex: 0, lastTerm: 0 });
    cluster.restart(2);
    expect([cluster.raft(2).term, cluster.raft(2).vote, cluster.sent.length]).toEqual([0, 0, 0]);
  });

  test("a lone voter leads but commits nothing", () => {
    const cluster = new RaftCluster(1);
    cluster.replica(1).slowDisk = true;
    cluster.elect(1);
    cluster.propose(1, "a");
    cluster.settle();
    expect(cluster.raft(1).log.commitIndex).toBe(0);
    while (cluster.replica(1).flushes.length > 0) cluster.replica(1).completeFlush();
    expect(cluster.replica(1).applied).toEqual(["a"]);
  });
});

describe("a leader whose term is on disk", () => {
  // Rule D1.
  test("sends entries while its own disk still writes them", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.replica(1).slowDisk = true;
    cluster.propose(1, "a");
    cluster.replica(1).pump();
    expect(cluster.take("append")).toHaveLength(2);
    expect(cluster.replica(1).disk.entries).toHaveLength(1);
  });

  test("does not count its own log before it is durable", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.crash(3);
    cluster.replica(1).slowDisk = true;
    cluster.propose(1, "a");
    cluster.settle();
    expect(cluster.raft(1).follower(2)?.matchIndex).toBe(2);
    expect(cluster.raft(1).log.commitIndex).toBe(1);
    cluster.replica(1).completeFlush();
    expect(cluster.raft(1).log.commitIndex).toBe(2);
  });

  // Rule D3.
  test("commits with a majority of followers but applies only after its own flush", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.replica(1).slowDisk = true;
    cluster.propose(1, "a");
    cluster.settle();
    expect(cluster.raft(1).log.commitIndex).toBe(2);
    expect(cluster.replica(1).applied).toEqual([]);
    expect(cluster.replica(2).applied).toEqual(["a"]);
    cluster.replica(1).completeFlush();
    expect(cluster.replica(1).applied).toEqual(["a"]);
  });
});

describe("an append reply (rule D2)", () => {
  test("is sent once its entries are durable", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.replica(2).slowDisk = true;
    cluster.propose(1, "a");
    cluster.settle();
    expect(cluster.raft(1).follower(2)?.matchIndex).toBe(1);
    cluster.replica(2).completeFlush();
    cluster.settle();
    expect(cluster.raft(1).follower(2)?.matchIndex).toBe(2);
  });

  // Rule D2.
  test("to a duplicate waits for the same flush", () => {
    const cluster = new RaftCluster(3);
    cluster.elect(1);
    cluster.replica(2).slowDisk = true;
    cluster.propose(1, "a");
    cluster.replica(1).pump();
    const [message] = cluster.take("append", 2);
    cluster.deliver(message!);
    cluster.deliver(message!);
    expect(cluster.take("appendReply")).toEqual([]);
    cluster.replica(2).completeFlush();
    expect(cluster.take("appendReply")).toMatchObject([{ index: 2 }]);
    // The duplicate's reply comes later, after its own empty flush.
    cluster.replica(2).pump();
    expect(cluster.take("appendReply")).toMatchObject([{ index: 2 }]);
  });

  test("to a duplicate of durable entries is sent immediately", () => {
    const cluster = new RaftCluster(3);
    cluster.deliver(append(1, 1, 0, 0, [entry(1, 1)]));
    cluster.replica(2).slowDisk = true;
    cluster.transit = [];
    cluster.deliver(append(1, 1, 1, 1, [entry(2, 1)]));
    cluster.deliver(append(1, 1, 0, 0, [entry(1, 1)]));
    expect(cluster.take("appendReply")).toMatchObject([{ success: true, index: 1 }]);
  });

  test("covers only the appended entries, not later ones", () => {
    const cluster = new RaftCluster(3);
    cluster.replica(2).startWith([1, 1, 1]);
    cluster.deliver(append(1, 2, 0, 0, [entry(1, 1)]));
    expect(cluster.take("appendReply")).toMatchObject([{ success: true, index: 1 }]);
  });
});

describe("a write that completes after its entries were truncated", () => {
  // Rule D2.
  test("does not make their replacements durable", () => {
    const cluster = new RaftCluster(3);
    const replica = cluster.replica(2);
    cluster.deliver(append(1, 1, 0, 0, [entry(1, 1)]));
    replica.slowDisk = true;
    cluster.deliver(append(1, 1, 1, 1, [entry(2, 1), entry(3, 1)]));
    cluster.deliver(append(3, 2, 1, 1, [entry(2, 2), entry(3, 2)]));
    cluster.transit = [];
    replica.completeFlush();
    expect(replica.raft.log.durableIndex).toBe(1);
    replica.completeFlush();
    expect(replica.raft.log.durableIndex).toBe(3);
    expect(replica.disk.entries.map(({ term }) => term)).toEqual([1, 2, 2]);
  });

  // Rule D2.
  test("sends no reply that acknowledges them", () => {
    const cluster = new RaftCluster(3);
    const replica = cluster.replica(2);
    cluster.deliver(append(1, 1, 0, 0, [entry(1, 1)]));
    replica.slowDisk = true;
    cluster.deliver(append(1, 1, 1, 1, [entry(2, 1), entry(3, 1)]));
    cluster.deliver(append(3, 2, 1, 1, [entry(2, 2)]));
    cluster.transit = [];
    replica.completeFlush();
    replica.completeFlush();
    const replies = cluster.take("appendReply");
    expect(replies.map(({ term, to, index }) => [term, to, index])).toEqual([[2, 3, 2]]);
  });

  test("lowers the durable index if they were already durable", () => {
    const cluster = new RaftCluster(3);
    cluster.deliver(append(1, 1, 0, 0, [entry(1, 1), entry(2, 1), entry(3, 1)]));
    const replica = cluster.replica(2);
    replica.slowDisk = true;
    cluster.transit = [];
    cluster.deliver(append(3, 2, 1, 1, [entry(2, 2)]));
    expect(replica.raft.log.durableIndex).toBe(1);
    expect(cluster.take("appendReply")).toEqual([]);
    cluster.restart(2);
    expect(replica.terms).toEqual([1, 1, 1]);
  });

  test("is followed on disk by the truncation and then the new entries", () => {
    const cluster = new RaftCluster(3);
    const replica = cluster.replica(2);
    replica.slowDisk = true;
    cluster.deliver(append(1, 1, 0, 0, [entry(1, 1), entry(2, 1), entry(3, 1), entry(4, 1)]));
    cluster.deliver(append(3, 2, 2, 1, [entry(3, 2), entry(4, 2)]));
    cluster.deliver(append(1, 3, 1, 1, [entry(2, 3)]));
    cluster.deliver(append(1, 3, 2, 3, [entry(3, 3)]));
    while (replica.flushes.length > 0) replica.completeFlush();
    expect(replica.disk.entries.map(({ term }) => term)).toEqual([1, 3, 3]);
    expect(replica.raft.log.durableIndex).toBe(3);
    replica.slowDisk = false;
    cluster.restart(2);
    expect(replica.terms).toEqual([1, 3, 3]);
  });
});

describe("truncations within one turn", () => {
  test("are merged into one at the lowest index, followed by the surviving entries", () => {
    const cluster = new RaftCluster(3);
    const { raft } = cluster.replica(2);
    cluster.deliver(append(1, 1, 0, 0, [entry(1, 1), entry(2, 1), entry(3, 1), entry(4, 1)]));
    raft.step(append(1, 1, 4, 1, [entry(5, 1)]));
    raft.step(append(3, 2, 2, 1, [entry(3, 2), entry(4, 2), entry(5, 2)]));
    raft.step(append(1, 3, 3, 2, [entry(4, 3)]));
    raft.step(append(3, 4, 1, 1, [entry(2, 4), entry(3, 4)]));
    const effects = raft.takeEffects(cluster.nowMs);
    expect(effects.truncateFrom).toBe(2);
    expect(effects.entries.map(({ index, term }) => [index, term])).toEqual([
      [2, 4],
      [3, 4],
    ]);
  });

  test("are omitted if the host never received the entries", () => {
    const cluster = new RaftCluster(3);
    const { raft } = cluster.replica(2);
    raft.step(append(1, 1, 0, 0, [entry(1, 1), entry(2, 1)]));
    raft.step(append(3, 2, 1, 1, [entry(2, 2)]));
    const effects = raft.takeEffects(cluster.nowMs);
    expect(effects.truncateFrom).toBeUndefined();
    expect(effects.entries.map(({ term }) => term)).toEqual([1, 2]);
  });
});

import { expect, test } from "bun:test";
import { type ClusterOptions, ELECTION_MS, HEARTBEAT_MS, RaftCluster } from "../../../support/raft/raft-cluster.ts";

function busyCluster(size: number, options?: ClusterOptions): RaftCluster {
  const cluster = new RaftCluster(size, options);
  cluster.elect(1);
  cluster.isBusy = true;
  return cluster;
}

function commit(cluster: RaftCluster, ...payloads: string[]): void {
  for (const payload of payloads) {
    cluster.propose(1, payload);
    cluster.settle();
  }
}

/** One turn of the leader in which no follower may wait. */
function tick(cluster: RaftCluster): void {
  cluster.isBusy = false;
  cluster.replica(1).pump();
  cluster.isBusy = true;
  cluster.settle();
}

const appliedOf = (cluster: RaftCluster) => cluster.voters.map((id) => cluster.replica(id).applied.join(""));

test("a busy leader commits with a bare majority, and sends the others one append at its tick", () => {
  const cluster = busyCluster(5);
  commit(cluster, "a", "b", "c");
  expect(appliedOf(cluster)).toEqual(["abc", "abc", "abc", "", ""]);
  cluster.sent.length = 0;
  tick(cluster);
  expect(appliedOf(cluster)).toEqual(["abc", "abc", "abc", "abc", "abc"]);
  expect(cluster.sent.filter(({ type }) => type === "append")).toHaveLength(2);
});

test.each([3, 5])("a silent follower among %d delays commits until one tick, and not again", (size) => {
  const cluster = busyCluster(size);
  cluster.isolate(2);
  commit(cluster, "a");
  expect(appliedOf(cluster)[0]).toBe("");
  tick(cluster);
  commit(cluster, "b", "c", "d");
  expect(appliedOf(cluster)[0]).toBe("abcd");
});

test("a spare follower gets all its entries, even if they need more than one turn", () => {
  const cluster = busyCluster(3, { maxAppendBytes: 1, maxInflightAppends: 1 });
  commit(cluster, "a", "b", "c");
  tick(cluster);
  expect(cluster.raft(3).log.lastIndex).toBe(cluster.raft(1).log.lastIndex);
});

test("a transfer to a spare follower does not wait for a tick", () => {
  const cluster = busyCluster(3);
  commit(cluster, "a");
  cluster.raft(1).transferTo(3);
  cluster.settle();
  expect(cluster.raft(3).role).toBe("leader");
});

test("the follower that campaigns first after a crash has every entry", () => {
  const cluster = busyCluster(3);
  commit(cluster, "a");
  cluster.crash(1);
  cluster.pass(ELECTION_MS + HEARTBEAT_MS);
  expect([cluster.raft(2).role, cluster.replica(2).applied]).toEqual(["leader", ["a"]]);
});

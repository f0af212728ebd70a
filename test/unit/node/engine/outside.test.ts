import { describe, expect, test } from "bun:test";
import type { GroupHost } from "../../../../src/node/engine/consensus/group-host.ts";
import { type FakeNode, FakeNodes, nodeFactsOf } from "../../../support/engine/engine-fakes.ts";

/** Four nodes, and one shard on three of them. */
class Cluster {
  readonly nodes = new FakeNodes(4);

  constructor() {
    const { nodes } = this;
    for (const { self: from, engine } of nodes.nodes) {
      for (const { self: to } of nodes.nodes) if (from !== to) engine.onConnected(to, nodeFactsOf(to));
    }
    nodes.addGroup(1, [1, 2, 3]);
    nodes.pass(15_000);
  }

  hostOn(node: FakeNode): GroupHost<string, string> {
    return node.engine.group(1)!;
  }

  get outsider(): FakeNode {
    return this.nodes.nodes.find((node) => this.hostOn(node).isOutside)!;
  }

  get leader(): FakeNode {
    return this.nodes.nodes.find((node) => this.hostOn(node).raft.established)!;
  }

  /** The commands that the shard's leader has applied. */
  get applied(): string {
    return this.hostOn(this.leader).machine.digest();
  }

  submit(command: string): string[] {
    const { outsider } = this;
    return outsider.submit(command, [], this.hostOn(outsider));
  }
}

describe("a node without a replica of a shard", () => {
  // Rule R6.
  test("receives the outcomes of its operations from the leader", () => {
    const cluster = new Cluster();
    const ends = cluster.submit("publish");
    cluster.nodes.pass(300);
    expect(ends).toEqual(["did publish"]);
    expect(cluster.hostOn(cluster.outsider).machine.digest()).not.toContain("publish");
  });

  // Rule R6.
  test("receives a waiter's outcome from a later leader", () => {
    const cluster = new Cluster();
    const ends = cluster.submit("wait");
    cluster.nodes.pass(300);
    expect([ends, cluster.hostOn(cluster.outsider).ingress.queuedCount]).toEqual([[], 1]);
    cluster.nodes.isolate(cluster.leader.self);
    cluster.nodes.pass(2_000);
    // The waiter has sequence 2, after the registration.
    expect(cluster.submit("wake 2")).toEqual([]);
    cluster.nodes.pass(500);
    expect(ends).toEqual(["woken"]);
  });

  // Rule R6.
  test("asks again for an outcome that was lost", () => {
    const cluster = new Cluster();
    const { leader } = cluster;
    const send = leader.engine.send.bind(leader.engine);
    let lost = 0;
    leader.engine.send = (peer, message) => {
      if (message.type === "outcomes" && lost++ === 0) return;
      send(peer, message);
    };
    const ends = cluster.submit("publish");
    cluster.nodes.pass(300);
    expect([ends, lost]).toEqual([[], 1]);
    cluster.nodes.pass(2_000);
    expect(ends).toEqual(["did publish"]);
  });

  // Rule R6.
  test("reads the shard's current state, even during a leadership transfer", () => {
    const cluster = new Cluster();
    const { outsider } = cluster;
    cluster.submit("publish");
    cluster.nodes.pass(300);
    const answers: string[] = [];
    const ask = (): void => {
      cluster.hostOn(outsider).query(new Uint8Array(0), outsider.nowMs, (answer) => {
        answers.push(answer === undefined ? "nothing" : new TextDecoder().decode(answer));
      });
    };
    ask();
    cluster.nodes.pass(300);
    expect(answers).toEqual([cluster.applied]);
    cluster.nodes.isolate(cluster.leader.self);
    ask();
    cluster.nodes.pass(3_000);
    expect(answers).toHaveLength(2);
    expect(answers[1]).toContain("publish");
  });

  // Rule R6.
  test("keeps only the term, vote and log position of a shard that it left, and can rejoin it (R6, D7)", () => {
    const nodes = new FakeNodes(4);
    for (const { self: from, engine } of nodes.nodes) {
      for (const { self: to } of nodes.nodes) if (from !== to) engine.onConnected(to, nodeFactsOf(to));
    }
    const groups = [1, 2, 3, 4];
    for (const group of groups) nodes.addGroup(group, [1, 2, 3]);
    nodes.pass(6_000);
    // The ring moves three of the four shards off one of their initial nodes.
    const left = groups.flatMap((group) =>
      nodes.nodes
        .filter(({ self, engine }) => self < 4 && engine.group(group)!.isOutside)
        .map((node) => [group, node] as const),
    );
    const [group, out] = left[0]!;
    const hostOn = (node: FakeNode) => node.engine.group(group)!;
    const before = hostOn(out);
    const { term, vote, log } = before.raft;
    expect([left.length, log.lastIndex > 0]).toEqual([3, true]);
    nodes.pass(12_000);
    const { raft, ingress } = hostOn(out);
    expect([raft.term, raft.vote, raft.log.lastIndex, raft.floor?.index]).toEqual([term, vote, 0, log.lastIndex]);
    // The ingress survives the change of host.
    expect([hostOn(out) === before, ingress === before.ingress]).toEqual([false, true]);
    const leader = nodes.nodes.find((node) => hostOn(node).raft.established)!;
    const asOf = leader.host.raft.log.appliedIndex;
    hostOn(leader).raft.proposeConfiguration({ ...hostOn(leader).raft.configuration, learners: [out.self], asOf });
    nodes.pass(50);
    expect([raft.log.lastIndex > log.lastIndex, raft.repairing]).toEqual([true, false]);
  });

  test("excludes a former leader whose removal is uncommitted, since it may be the only electable node (R5)", () => {
    const cluster = new Cluster();
    const first = cluster.leader;
    const other = cluster.nodes.nodes.find((node) => node !== first && !cluster.hostOn(node).isOutside)!;
    for (const to of [other, first]) {
      cluster.hostOn(cluster.leader).transferLeadership(to.self, to.nowMs, () => {});
      cluster.nodes.pass(600);
    }
    expect(cluster.leader).toBe(first);
    const { raft } = cluster.hostOn(first);
    cluster.nodes.isolate(first.self);
    const { configuration } = raft;
    const voters = configuration.voters.filter((id) => id !== first.self);
    expect(raft.proposeConfiguration({ ...configuration, voters })).toBe("accepted");
    cluster.nodes.pass(1_000);
    expect([raft.role === "leader", cluster.hostOn(first).isOutside]).toEqual([false, false]);
  });

  test("times out a query while the shard has no leader", () => {
    const cluster = new Cluster();
    const { outsider } = cluster;
    cluster.nodes.isolate(outsider.self);
    const answers: unknown[] = [];
    cluster.hostOn(outsider).query(new Uint8Array(0), outsider.nowMs, (answer) => answers.push(answer));
    const ends = outsider.submit("publish", [], cluster.hostOn(outsider));
    cluster.nodes.pass(6_000);
    expect([answers, ends]).toEqual([[undefined], ["no_leader"]]);
  });
});

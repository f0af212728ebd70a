import { describe, expect, test } from "bun:test";
import type { GroupHost } from "../../../../src/node/engine/consensus/group-host.ts";
import type { OpenConsistentSnapshot } from "../../../../src/node/engine/consistent-snapshots/consistent-snapshots.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { type EchoMachine, type FakeNode, FakeNodes } from "../../../support/engine/engine-fakes.ts";
import { fixedAndVariedSeeds } from "../../../support/seed.ts";

const GROUPS = [0, 1, 2];

interface Attempt extends OpenConsistentSnapshot {
  /** The node that keeps each group's snapshot. */
  readonly keepers: FakeNode[];
  readonly ends: (number | "made")[];
}

/** Four nodes and three groups. Node 4 has no replica of group 1, and node 1 none of group 2. */
class Cluster extends FakeNodes {
  constructor() {
    super(4);
    // The ids of consistent snapshots count from the identities, which are far apart in real nodes.
    for (const { host, self } of this.nodes) Object.assign(host.ingress, { identity: self * 1_000_000 });
    this.addGroup(1, [1, 2, 3]);
    this.addGroup(2, [2, 3, 4]);
    // Otherwise the groups would move to their places on the ring.
    for (const { engine } of this.nodes) engine.shards.tick = () => {};
    this.pass(2_000);
  }

  host(node: FakeNode, group: number): GroupHost<string, string> {
    return node.engine.group(group)!;
  }

  /** The leader of the highest term. */
  leader(group: number): FakeNode {
    const leaders = this.nodes.filter((node) => this.host(node, group).raft.role === "leader");
    return leaders.toSorted((a, b) => this.host(b, group).raft.term - this.host(a, group).raft.term)[0]!;
  }

  follower(group: number): FakeNode {
    return [this.node(2), this.node(3)].find((node) => node !== this.leader(group))!;
  }

  submit(node: FakeNode, group: number, command: string): string[] {
    return node.submit(command, [], this.host(node, group));
  }

  applied(node: FakeNode, group: number): string[] {
    return (this.host(node, group).machine as EchoMachine).applied;
  }

  begin(node: FakeNode, leaders = GROUPS.map((group) => this.leader(group))): Attempt {
    const ends: Attempt["ends"] = [];
    const isHere = (group: number) => this.host(node, group).raft.configuration.voters.includes(node.self);
    const groups = GROUPS.map((group) => ({ group, leader: leaders[group]!.self, isHere: isHere(group) }));
    const cut = node.engine.consistentSnapshots.start(groups, nodeLimits.backupPauseMs, (failed) =>
      ends.push(failed ?? "made"),
    );
    return { ...cut, ends, keepers: GROUPS.map((group) => (isHere(group) ? node : leaders[group]!)) };
  }

  /** Delivers only the `pause` messages of a new consistent snapshot, and lets the leaders take them. */
  pauseOnly(node: FakeNode): Attempt {
    const attempt = this.begin(node);
    node.turn();
    for (const { to, message } of node.network.take()) this.node(to).receive(node.self, message);
    for (const other of this.nodes) if (other !== node) other.turn();
    expect(GROUPS.map((group) => this.host(this.leader(group), group).raft.isPaused)).toEqual([true, true, true]);
    return attempt;
  }

  /** Lets time pass while the node stands still, like a stopped process whose connections stay open. */
  passWithout(frozen: FakeNode, ms: number): void {
    const all = [...this.nodes];
    for (let passed = 0; passed < ms; passed += 10) {
      frozen.nowMs += 10;
      for (const node of all) if (node !== frozen) node.tick();
      for (let round = 0; round < 10; round++) {
        for (const node of all) {
          if (node === frozen) continue;
          if (node.turnWanted) node.turn();
          for (const { to, message } of node.network.take()) this.node(to).receive(node.self, message);
        }
      }
    }
  }

  /** The commands in each group's snapshot, or undefined where there is none. */
  contents({ id, keepers }: Attempt): (string[] | undefined)[] {
    const found: (string[] | undefined)[] = [];
    for (const [group, { engine, store }] of keepers.entries()) {
      engine.consistentSnapshots.snapshot(id, group, (_failure, snapshot) => {
        const bytes = snapshot && store.read(group, snapshot, 0, snapshot.totalBytes);
        found[group] = bytes && JSON.parse(new TextDecoder().decode(bytes)).applied;
      });
    }
    for (let step = 0; step < 4; step++) {
      this.pass(110);
      for (const { maker } of this.nodes) while (maker.orders.length > 0) maker.complete();
    }
    return found;
  }
}

// Rule M3.
describe("a consistent snapshot", () => {
  test("gives snapshots of its moment, also of a group that its node lacks, although later entries are applied", () => {
    const cluster = new Cluster();
    for (const group of GROUPS) cluster.submit(cluster.node(2), group, "before");
    cluster.settle();
    const attempt = cluster.begin(cluster.node(4));
    cluster.pass(20);
    expect([attempt.ends, attempt.keepers[1]!.self]).toEqual([["made"], cluster.leader(1).self]);
    const ends = GROUPS.map((group) => cluster.submit(cluster.node(2), group, "after"));
    cluster.settle();
    expect(ends.flat()).toEqual(Array(3).fill("did after"));
    expect(cluster.contents(attempt).map((commands) => commands?.at(-1))).toEqual(Array(3).fill("before"));
  });

  test("holds local and forwarded requests, and proposes them before the time entry that is due", () => {
    const cluster = new Cluster();
    const [leader, follower] = [cluster.leader(1), cluster.follower(1)];
    const { raft, machine } = cluster.host(leader, 1);
    const owner = cluster.nodes.find(
      (node) => GROUPS.every((group) => cluster.leader(group) !== node) && node !== follower,
    )!;
    cluster.pauseOnly(owner);
    const { lastIndex } = raft.log;
    const leaseTimeMs = raft.leaseTime.nowMs;
    (machine as EchoMachine).deadlineMs = leaseTimeMs;
    const ends = [cluster.submit(leader, 1, "renew here"), cluster.submit(follower, 1, "renew there")];
    cluster.passWithout(owner, nodeLimits.backupPauseMs - 20);
    expect([ends.flat(), raft.log.lastIndex, raft.leaseTime.nowMs]).toEqual([[], lastIndex, leaseTimeMs]);
    // The owner never resumes the group.
    cluster.passWithout(owner, 30);
    expect(ends.flat()).toEqual(["did renew here", "did renew there"]);
    const kinds = raft.log.slice(lastIndex + 1, raft.log.lastIndex, Infinity).map(({ kind }) => kind);
    expect(kinds).toEqual(["command", "command", "time"]);
  });

  test("ends its pauses at once when its node disconnects", () => {
    const cluster = new Cluster();
    const owner = cluster.nodes.find((node) => GROUPS.every((group) => cluster.leader(group) !== node))!;
    cluster.pauseOnly(owner);
    cluster.isolate(owner.self);
    const ends = GROUPS.map((group) => cluster.submit(cluster.leader(group), group, "x"));
    cluster.settle();
    expect(ends.flat()).toEqual(Array(3).fill("did x"));
  });

  test("fails if a pause has ended before all groups were paused", () => {
    const cluster = new Cluster();
    const owner = cluster.nodes.find((node) => GROUPS.every((group) => cluster.leader(group) !== node))!;
    const attempt = cluster.pauseOnly(owner);
    cluster.passWithout(owner, nodeLimits.backupPauseMs + 20);
    cluster.pass(50);
    expect(attempt.ends).toEqual([expect.any(Number)]);
  });

  test("fails with a deposed leader that does not know it yet", () => {
    const cluster = new Cluster();
    const deposed = cluster.leader(1);
    const owner = cluster.node(4);
    // The old leader reaches only the owner, which has no replica of the group. Its clock stands still.
    const others = cluster.nodes.filter((node) => node !== deposed && node !== owner);
    for (const other of others) {
      other.network.disconnected.add(deposed.self);
      deposed.network.disconnected.add(other.self);
    }
    cluster.passWithout(deposed, 1_500);
    const ends = cluster.submit(cluster.leader(1), 1, "confirmed");
    cluster.passWithout(deposed, 50);
    expect([ends, cluster.host(deposed, 1).raft.role]).toEqual([["did confirmed"], "leader"]);
    const attempt = cluster.begin(owner, [cluster.leader(0), deposed, cluster.leader(2)]);
    cluster.pass(nodeLimits.backupConfirmMs + 100);
    expect(attempt.ends).toEqual([1]);
  });

  test("is refused while another node's consistent snapshot pauses a group", () => {
    const cluster = new Cluster();
    const attempts = [cluster.begin(cluster.node(2)), cluster.begin(cluster.node(3))];
    cluster.pass(50);
    expect(attempts.flatMap(({ ends }) => ends)).toContainEqual(expect.any(Number));
    for (const attempt of attempts) attempt.end();
    const again = cluster.begin(cluster.node(3));
    cluster.pass(50);
    expect(again.ends).toEqual(["made"]);
  });

  test("has a peer keep its snapshot for as long as the backup lasts, and not after its node has gone", () => {
    const cluster = new Cluster();
    const attempt = cluster.begin(cluster.node(4));
    cluster.pass(2 * nodeLimits.backupKeepMs);
    expect(cluster.contents(attempt)[1]).toBeDefined();
    cluster.isolate(4);
    cluster.pass(nodeLimits.backupKeepMs + 100);
    expect(cluster.contents(attempt)[1]).toBeUndefined();
  });

  test("leaves no snapshot pinned or reserved when it ends", () => {
    const cluster = new Cluster();
    const attempt = cluster.begin(cluster.node(4));
    cluster.pass(20);
    attempt.end();
    cluster.settle();
    expect(cluster.contents(attempt)).toEqual([undefined, undefined, undefined]);
    expect(cluster.nodes.map(({ log }) => log.pins)).toEqual([0, 0, 0, 0]);
  });
});

/** One client writes 0, 1, 2, … to random groups, each after the last has returned, while frames are delayed. */
function contentsUnderFaults(seed: number): { made: number; failed: number } {
  const random = new Prng(seed);
  const cluster = new Cluster();
  const queues = new Map<string, (() => void)[]>();
  /** The numbers that have returned, in order. */
  const returned: number[] = [];
  let [next, made, failed] = [0, 0, 0];
  let ends: string[] | undefined;
  let attempt: (Attempt & { returnedBefore: number }) | undefined;
  let slow: FakeNode | undefined;
  const deliverAll = () => {
    for (const queue of queues.values()) for (const deliver of queue.splice(0)) deliver();
  };
  for (let step = 0; step < 3_000; step++) {
    if (ends?.[0]?.startsWith("did")) returned.push(next - 1);
    if (ends?.length !== 0) ends = cluster.submit(cluster.node(random.pick([2, 3])), random.pick(GROUPS), `${next++}`);
    if (step % 5 === 0) for (const node of cluster.nodes) node.tick();
    for (const node of cluster.nodes) {
      if (node.turnWanted) node.turn();
      for (const { to, message } of node.network.take()) {
        queues.getOrInsert(`${node.self}>${to}`, []).push(() => cluster.node(to).receive(node.self, message));
      }
    }
    for (const [link, queue] of queues) {
      const isSlow = slow !== undefined && link.includes(String(slow.self));
      if (!isSlow && random.chance(0.4)) for (const deliver of queue.splice(0)) deliver();
    }
    if (random.chance(slow === undefined ? 0.003 : 0.006)) slow = slow ? undefined : random.pick(cluster.nodes);
    if (random.chance(0.01)) {
      const node = cluster.node(random.pick([2, 3]));
      cluster.host(node, random.pick(GROUPS)).transferLeadership(0, node.nowMs, () => {});
    }
    const leaders = GROUPS.map((group) => cluster.leader(group));
    if (attempt === undefined && random.chance(0.05) && !leaders.includes(undefined!)) {
      attempt = { ...cluster.begin(random.pick(cluster.nodes), leaders), returnedBefore: returned.length };
    }
    if (attempt === undefined || attempt.ends.length === 0) continue;
    if (attempt.ends[0] === "made") {
      deliverAll();
      const groups = cluster.contents(attempt);
      expect(groups).toEqual(GROUPS.map(() => expect.any(Array)));
      const saved = new Set(groups.flatMap((commands) => commands!.map(Number).filter(Number.isInteger)));
      const last = Math.max(-1, ...saved, ...returned.slice(0, attempt.returnedBefore));
      expect(returned.filter((number) => number <= last && !saved.has(number))).toEqual([]);
      made++;
    } else failed++;
    attempt.end();
    attempt = undefined;
  }
  return { made, failed };
}

// Rule M3.
test("a consistent snapshot that contains a write contains every write that had returned before it, in any group", () => {
  const count = Math.ceil(Number(process.env["MUFAKAT_SIM_SEEDS"] ?? 200) / 34);
  const runs = fixedAndVariedSeeds(0, count).map(contentsUnderFaults);
  expect(runs.reduce((sum, { made }) => sum + made, 0)).toBeGreaterThan(50);
  expect(runs.reduce((sum, { failed }) => sum + failed, 0)).toBeGreaterThan(5);
}, 600_000);

import type { ControlResult } from "../../core/control/types.ts";
import { decodeAnswer, type ShardAnswer, encodeQuery } from "../../core/shard/queries.ts";
import { FEATURE_LEVEL } from "../../core/kernel/feature-level.ts";
import { roleIn } from "../../core/raft/configuration.ts";
import type { GroupId, ReplicaId } from "../../core/raft/types.ts";
import { placeShards } from "../../core/ring/placement.ts";
import { simKeys } from "../workloads/cache-workload.ts";
import { SIM_REPLICAS, SIM_SHARD } from "../profile.ts";
import { simQueues } from "../workloads/queue-client.ts";
import type { SimNode } from "../nodes/sim-node.ts";
import type { SimGroup, SimProcess, SimShard } from "../nodes/sim-process.ts";
import type { Simulation } from "../simulation.ts";
import { check, Violation } from "./violation.ts";
import { replicasAmong } from "../../core/kernel/replica-count.ts";

/** The budget for each recovery step, in virtual ms and in events. */
const WITHIN_MS = 40_000;
const WITHIN_EVENTS = 400_000;
/**
 * The time allowed for draining the queues. A delivery that is never acked returns only after 30 s plus a backoff, by
 * default.
 */
const DRAINED_WITHIN_MS = 120_000;
/** Faults injected before healing take effect within this time. */
const STRUCK_WITHIN_MS = 100;
/** How long the clients keep running after a shard's feature level has risen during recovery. */
const LOAD_AFTER_UPGRADE_MS = 500;

/** Attempts per probe request. */
const PROBE_TRIES = 4;

function nameOf(group: GroupId): string {
  return group === 0 ? "the cluster" : `shard ${group}`;
}

function seesRoom({ engine }: SimProcess): boolean {
  let room = engine.disk.state === "ok";
  engine.disk.forEachPeer((_peer, state) => (room &&= state === "ok"));
  return room;
}

/**
 * The liveness check. Heals all faults, then requires the cluster to elect leaders, finish membership changes and
 * repairs, serve requests on every node, and converge.
 */
export class Recovery {
  private asked = 0;
  private ring: { readonly key: string; readonly replicas: readonly string[] } | undefined;

  constructor(private readonly simulation: Simulation) {}

  /** @throws {Violation} if a step exceeds its budget */
  demand(): void {
    const { simulation } = this;
    simulation.nemesis.heal();
    simulation.replicaChanges?.stop();
    this.finishUpgrade();
    simulation.workload.stop();
    simulation.caches?.stop();
    simulation.nearCaches?.stop();
    simulation.queues?.stop();
    // A resumed node may still hit a crash or disk error that was injected during its pause.
    const struckMs = simulation.scheduler.nowMs + STRUCK_WITHIN_MS;
    this.until("pending faults have taken effect", () => simulation.scheduler.nowMs >= struckMs);
    const { poisonIndex } = simulation.hooks;
    if (poisonIndex !== undefined) this.upgrade(poisonIndex);
    this.until("all membership changes have ended", () => simulation.administrator.pending === 0);
    this.endForgotten();
    // Shard placement depends on the feature level.
    if (simulation.shardChecks !== undefined) this.untilLevel();
    for (const group of simulation.groupChecks.keys()) {
      const name = nameOf(group);
      this.until(`all replicas of ${name} follow one established leader`, () => this.leader(group) !== undefined);
      this.until(`${name} has exactly the expected voters`, () => this.isSettled(group));
    }
    this.until("every node is repaired", () => simulation.nodes.every(({ isSound }) => isSound));
    this.until("all nodes know that every disk has room", () => this.processes().every(seesRoom));
    for (const [group, { raft }] of simulation.groupChecks) {
      const target = raft.committedIndex;
      this.until(`all nodes apply entry ${target} of ${nameOf(group)}`, () =>
        this.members(group).every(({ machine }) => machine.appliedIndex >= target),
      );
    }
    this.until("all requests end", () => this.pendingRequests === 0);
    for (const node of simulation.nodes) this.probe(node);
    this.drain();
    if (simulation.losesShard) this.loseShard();
    this.probeCaches();
    this.untilLevel();
    this.until("no proposals are in flight", () =>
      this.processes().every(({ groups }) => groups.every(({ host }) => host.ingress.outstandingCount === 0)),
    );
    this.until("all nodes have applied the same index", () =>
      [...simulation.groupChecks.keys()].every((group) => this.isCaughtUp(group)),
    );
    simulation.workload.checkLeft((operation) => simulation.judge.isCleared(operation));
    for (const group of simulation.groupChecks.keys()) {
      for (const { checks, machine, host } of this.members(group)) {
        checks.applied.compareDigest(host.raft.self, checks.applied.lastIndex, machine);
      }
    }
  }

  /**
   * Destroys two of the shard's three disks at once. The cluster must continue, and so must the shard after
   * `acceptLoss`.
   */
  private loseShard(): void {
    const { simulation } = this;
    const { administrator, nodes, shardChecks, scheduler } = simulation;
    // The survivors must be a majority of the cluster.
    for (let size = nodes.length; size < 5; size++) administrator.join();
    this.until("the cluster has five nodes", () => administrator.pending === 0 && nodes.length >= 5);
    for (const group of simulation.groupChecks.keys()) {
      this.until("all new nodes are voters", () => this.isSettled(group));
    }
    // Wait until all nodes know that the last new node has become a voter. Before that, losing two nodes would also
    // cost the control group its majority.
    this.until(
      "all nodes have applied the promotions",
      () => simulation.checks.raft.members.committed.learners.length === 0 && this.isCaughtUp(0),
    );
    const committed = (): readonly ReplicaId[] => shardChecks?.raft.members.committed.voters ?? [];
    // Wait until the replicas are equal. Entries that the survivor lacked would be lost legitimately, but the checks
    // would report that as a violation.
    const isWhole = (): boolean => committed().length === SIM_REPLICAS && this.isCaughtUp(SIM_SHARD);
    this.until("the shard has three equal replicas", isWhole);
    const voters = committed();
    const doomed = nodes.filter(({ id }) => voters.includes(id)).slice(1);
    for (const node of doomed) administrator.replace(node);
    const deadlineMs = scheduler.nowMs + WITHIN_MS;
    while (administrator.pending > 0) {
      check(scheduler.nowMs < deadlineMs, "R6 a lost shard delays no replacement", () => {
        return `${doomed.map(({ name }) => name).join(" and ")} cannot be replaced: ${this.describe()}`;
      });
      simulation.step();
    }
    const before = shardChecks?.raft.members.committed;
    administrator.acceptLoss(SIM_SHARD);
    this.until("the shard resumes", () => shardChecks?.raft.members.committed !== before);
    for (const group of simulation.groupChecks.keys()) {
      this.until(`${nameOf(group)} has all its replicas again`, () => {
        return this.leader(group) !== undefined && this.isSettled(group);
      });
    }
    for (const node of nodes) this.probe(node);
    this.drain();
  }

  /**
   * Completes a rolling upgrade. If faults have kept the shard's feature level from rising, it rises here, while the
   * clients still run.
   */
  private finishUpgrade(): void {
    const { rollingUpgrade, queues, shardJudge, scheduler } = this.simulation;
    if (rollingUpgrade === undefined) return;
    rollingUpgrade.finish();
    if (queues === undefined || shardJudge.level === FEATURE_LEVEL) return;
    this.until("the shard is upgraded", () => shardJudge.level === FEATURE_LEVEL);
    const endMs = scheduler.nowMs + LOAD_AFTER_UPGRADE_MS;
    this.until("the clients have used the new level", () => scheduler.nowMs >= endMs);
  }

  private untilLevel(): void {
    const groups = [...this.simulation.groupChecks.keys()];
    this.until("every group has the current feature level", () =>
      groups.every((group) => this.members(group).every(({ machine }) => machine.featureLevel === FEATURE_LEVEL)),
    );
  }

  /** Checks that every confirmed message is eventually acked or dead-lettered, every job finishes and every outbox empties. */
  private drain(): void {
    const { queues, shardJudge, nodes } = this.simulation;
    if (queues === undefined) return;
    const shards = (): SimShard[] =>
      this.processes().flatMap(({ shard }) => (shard && this.counts(shard) ? [shard] : []));
    const isDrained = (shard: SimShard): boolean => {
      const states = simQueues.map((queue) => shard.queues.queues.view(queue));
      return states.every(({ ready, delayed, inFlight }) => ready + delayed + inFlight === 0);
    };
    const hasNoEffects = (shard: SimShard): boolean => shard.queues.stores.tables.lanes.size === 0;
    queues.drain();
    this.until(
      "all effects have entered their targets",
      () => shardJudge.stores.effects.pending === 0 && shards().every(hasNoEffects),
      DRAINED_WITHIN_MS,
    );
    this.until("all messages are acked or dead-lettered", () => shards().every(isDrained), DRAINED_WITHIN_MS);
    this.until("all jobs finish", () => shardJudge.jobs.unfinished === 0, DRAINED_WITHIN_MS);
    queues.stop();
    this.until("all queue requests end", () => queues.pending === 0);
    // Wait for lagging replicas. Such a replica can look drained and still hold a dead letter that a later entry has
    // moved.
    const isCurrent = (shard: SimShard): boolean => shard.queues.appliedIndex === shardJudge.lastIndex;
    this.until("every replica has applied the last entry", () => shards().every(isCurrent));
    for (const { queues: machine } of shards()) shardJudge.count(machine);
    for (const node of nodes) this.query(node, simQueues[0]);
  }

  /** Whether the node is a voter in the shard's newest committed configuration. */
  private counts({ host }: { readonly host: SimShard["host"] }): boolean {
    const committed = this.simulation.shardChecks?.raft.members.committed;
    return committed !== undefined && roleIn(committed, host.raft.self) === "voter";
  }

  /** Checks that a node without a replica of the shard also sees the drained queue. */
  private query(node: SimNode, queue: string): void {
    const { process } = node;
    const shard = process?.shard;
    if (process === undefined || shard === undefined || !shard.host.isOutside) return;
    let answer: Uint8Array | undefined;
    shard.host.query(encodeQuery({ type: "queue", queue }), process.engine.nowMs(), (found) => {
      check(found !== undefined, "liveness", () => `${node.name} cannot read a queue`);
      answer = found;
    });
    process.engine.wake();
    this.until(`${node.name} has read a queue`, () => answer !== undefined);
    const [view] =
      answer === undefined ? [] : (decodeAnswer(answer) as Extract<ShardAnswer, { type: "queues" }>).queues;
    const isEmpty = view !== undefined && view.ready + view.delayed + view.inFlight === 0;
    check(isEmpty, "R4 a read sees all acknowledged writes", () => `${node.name} reads ${JSON.stringify(view)}`);
  }

  /** Checks that every node rejoins the cache and reads every node's writes, and that a near cache gets a hit. */
  private probeCaches(): void {
    const { caches, nodes } = this.simulation;
    if (caches === undefined) return;
    const isWhole = ({ cache }: SimProcess): boolean => cache?.hasLease === true && cache.node.isSettled;
    this.until("every node has a lease and has entered the epoch", () => this.processes().every(isWhole));
    for (const key of simKeys) {
      for (const node of nodes) {
        let isRead = false;
        caches.probe(key, node, () => (isRead = true));
        this.until(`all nodes read what ${node.name} writes`, () => isRead);
        if (key === simKeys[0] && node === nodes[0]) this.probeNearCache(key, node);
      }
    }
  }

  private probeNearCache(key: string, node: SimNode): void {
    let isHit = false;
    this.simulation.nearCaches?.probe(key, node, () => (isHit = true));
    this.until(`a near cache has a copy from ${node.name}`, () => isHit);
  }

  private get pendingRequests(): number {
    const { workload, queues, caches } = this.simulation;
    return workload.pending + (queues?.pending ?? 0) + (caches?.pending ?? 0);
  }

  /** The group's running replicas. For a shard, only the voters. */
  private members(group: GroupId): SimGroup[] {
    const all = this.processes().flatMap(({ groups }) => groups.filter(({ host }) => host.group === group));
    return group === 0 ? all : all.filter((each) => this.counts(each));
  }

  /**
   * Stops removed nodes that cannot learn of their removal, as an operator would. A node that was removed during a
   * partition, and whose peers were all replaced, would otherwise campaign indefinitely.
   */
  private endForgotten(): void {
    const { nodes, network, checks } = this.simulation;
    for (const node of [...nodes]) {
      if (!checks.raft.members.isMember(node.id) && network.isForgotten(node.id)) node.end();
    }
  }

  /** Checks that every node stops applying at the poison entry but stays up, and serves again once upgraded. */
  private upgrade(poisonIndex: number): void {
    const { simulation } = this;
    const { nodes, checks } = simulation;
    if (checks.raft.committedIndex >= poisonIndex) {
      this.until(`all nodes have stopped at entry ${poisonIndex}`, () =>
        nodes.every(({ process }) => process?.host.stopped?.index === poisonIndex),
      );
      this.until("all requests end", () => this.pendingRequests === 0);
    }
    simulation.upgraded = true;
    for (const node of nodes) {
      node.crash("process");
      node.start();
      // Nodes that are not upgraded yet still store entries, so the first upgraded node can commit.
      this.until(`${node.name} serves`, () => node.process?.host.ingress.isRegistered === true);
      this.probe(node);
    }
  }

  private processes(): SimProcess[] {
    return this.simulation.nodes.flatMap(({ process }) => (process === undefined ? [] : [process]));
  }

  private leader(group: GroupId): SimGroup | undefined {
    const members = this.members(group);
    const leader = members.find(({ host }) => host.raft.established);
    if (this.processes().length < this.simulation.nodes.length || leader === undefined) return undefined;
    const { term, leader: id } = leader.host.raft;
    return members.every(({ host }) => host.raft.term === term && host.raft.leader === id) ? leader : undefined;
  }

  private isSettled(group: GroupId): boolean {
    const { voters = [], learners } = this.leader(group)?.host.raft.configuration ?? {};
    const there = group === 0 ? this.simulation.nodes.map(({ id }) => id) : this.placed();
    return learners?.length === 0 && String(voters) === String(there.sort((a, b) => a - b));
  }

  /** The nodes on which the consistent-hash ring places the shard. */
  private placed(): ReplicaId[] {
    const { nodes, checks } = this.simulation;
    const count = replicasAmong(nodes.length, checks.raft.members.committed.facts?.replicaCount ?? SIM_REPLICAS);
    const names = nodes.map(({ name }) => name).toSorted();
    // Cached, since this runs after every event and building a ring is slow.
    const key = `${count} of ${names.join()}`;
    if (this.ring?.key !== key) {
      const [shard] = placeShards({
        nodes: names,
        shards: 1,
        replicas: count,
      }).shards;
      this.ring = { key, replicas: shard?.replicas ?? [] };
    }
    const { replicas } = this.ring;
    return nodes.filter(({ name }) => replicas.includes(name)).map(({ id }) => id);
  }

  private isCaughtUp(group: GroupId): boolean {
    const lastIndex = this.simulation.groupChecks.get(group)?.applied.lastIndex;
    const members = this.members(group);
    const isWhole = this.processes().length === this.simulation.nodes.length;
    return isWhole && members.every(({ machine }) => machine.appliedIndex === lastIndex);
  }

  private until(what: string, reached: () => boolean, withinMs = WITHIN_MS): void {
    const { simulation } = this;
    const { scheduler } = simulation;
    const deadlineMs = scheduler.nowMs + withinMs;
    const lastEvent = simulation.events + WITHIN_EVENTS * (withinMs / WITHIN_MS);
    while (!reached()) {
      check(scheduler.nowMs < deadlineMs && simulation.events < lastEvent, "liveness", () => {
        return `timed out (limit ${withinMs} ms) waiting until ${what} (${this.describe()})`;
      });
      simulation.step();
    }
  }

  /** Acquires and releases an uncontended lock through the node. */
  private probe(node: SimNode): void {
    const lock = `probe-${node.id}`;
    const principal = { kind: "owner", name: "probe" } as const;
    const grant = this.submit(node, { type: "acquire", lock, mode: "exclusive", principal, ttlMs: 10_000, waitMs: 0 });
    if (grant.type !== "granted") throw new Violation("liveness", `${node.name} answers ${JSON.stringify(grant)}`);
    const { fencingToken } = grant;
    const released = this.submit(node, { type: "release", lock, holder: principal, fencingToken });
    check(released.type === "released", "liveness", () => `${node.name} answers ${JSON.stringify(released)}`);
  }

  private submit(node: SimNode, command: Parameters<SimProcess["host"]["ingress"]["submit"]>[0]): ControlResult {
    const { process } = node;
    if (process === undefined) throw new Violation("liveness", `${node.name} is down`);
    const idempotencyKey = `probe-${++this.asked}`;
    let result: ControlResult | undefined;
    const submit = (tries: number): void => {
      process.host.ingress.submit(command, process.engine.nowMs(), { idempotencyKey }, (end) => {
        if ("result" in end) result = end.result;
        // With one append in flight on a slow network, the backlog can outlast the request's timeout.
        else if (end.failure === "outcome_unknown" && tries > 1) submit(tries - 1);
        else throw new Violation("liveness", `${node.name} refuses a request: ${end.failure}`);
      });
      process.engine.wake();
    };
    submit(PROBE_TRIES);
    this.until(`${node.name} answers`, () => result !== undefined);
    return result as ControlResult;
  }

  private describe(): string {
    const states = this.simulation.nodes.map(({ name, process }) => {
      if (process === undefined) return `${name} down`;
      return process.groups.map(({ host: { raft, group } }) => {
        const where = group === 0 ? name : `shard ${group} of ${name}`;
        return `${where} ${raft.role} ${raft.term} commit ${raft.log.commitIndex} applied ${raft.log.appliedIndex}`;
      });
    });
    return `${states.flat().join(", ")}; ${this.pendingRequests} requests in flight`;
  }
}

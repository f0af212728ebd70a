import type { CacheBounds } from "../core/cache/lines.ts";
import { groupOf, readPeerMessages, writePeerMessage } from "../node/engine/peer-messages.ts";
import { firstShardConfiguration } from "../node/engine/shards/desired-placement.ts";
import { assert } from "../core/kernel/assert.ts";
import { ByteWriter } from "../core/kernel/bytes.ts";
import { Hash } from "../core/kernel/hash.ts";
import { Prng } from "../core/kernel/prng.ts";
import type { GroupId, ReplicaId } from "../core/raft/types.ts";
import { Administrator } from "./workloads/administrator.ts";
import { CacheWorkload } from "./workloads/cache-workload.ts";
import { NearWorkload } from "./workloads/near-workload.ts";
import { ClientChecks } from "./checks/client-checks.ts";
import { Departures } from "./checks/departures.ts";
import { type AnyGroupChecks, GroupChecks } from "./checks/group-checks.ts";
import { checkLinearizability } from "./checks/linearizability/judge-histories.ts";
import { LockJudge } from "./checks/lock-judge.ts";
import { MAX_IDENTITY } from "./checks/map-keys.ts";
import { ShardJudge } from "./checks/shard-judge.ts";
import { ShardSizes } from "./checks/shard-sizes.ts";
import type { SimHistory } from "./workloads/client-records.ts";
import { hashBytes } from "./hash-bytes.ts";
import type { SimHooks } from "./faults/hooks.ts";
import { Nemesis } from "./faults/nemesis.ts";
import { SimNetwork } from "./fakes/network.ts";
import type { LogPosition } from "../node/engine/applied-positions.ts";
import { factsOf, firstConfiguration, type NodeOrigin } from "./nodes/node-origin.ts";
import { drawProfile, type Profile, profileWithStores, SIM_SHARD } from "./profile.ts";
import { QueueWorkload } from "./workloads/queue-workload.ts";
import { Recovery } from "./checks/recovery.ts";
import { RollingUpgrade } from "./workloads/rolling-upgrade.ts";
import { Scheduler } from "./scheduler.ts";
import { profileWithCache } from "./nodes/sim-cache.ts";
import { SimNode } from "./nodes/sim-node.ts";
import { Trace } from "./report/trace.ts";
import { Violation } from "./checks/violation.ts";
import { Workload } from "./workloads/lock-workload.ts";
import type { Checks, ShardChecks, World } from "./world.ts";
import type { FaultSchedule } from "./faults/fault-schedule.ts";
import { changeReplicas } from "./faults/replica-changes.ts";

/** The fraction of a run's events that precede its upgrade. */
const BEFORE_UPGRADE = 0.4;
/** In some runs the keys do not all fit into one node's cache. */
const CACHE_BOUNDS = [
  { maxEntries: 100, maxBytes: 1_000_000 },
  { maxEntries: 100, maxBytes: 1_000_000, maxUnpacked: 0 },
  { maxEntries: 2, maxBytes: 1_000_000, maxUnpacked: 0 },
];

/** The optional subsystems of a run. */
export interface SimParts {
  /** A shard of queues. */
  readonly queues?: boolean | undefined;
  /** A shard of queues, with request ids, subscriptions and the commands of SQS. */
  readonly workers?: boolean | undefined;
  /** A shard with job queues. */
  readonly jobs?: boolean | undefined;
  /** A shard with stores, whose transactions ack messages and have effects. */
  readonly stores?: boolean | undefined;
  readonly cache?: boolean | undefined;
  /** At the end of the run, destroys a majority of the shard's replicas. */
  readonly losses?: boolean | undefined;
  /** The version of the last release, if the nodes run it at first. By default they all run this version. */
  readonly upgradeFrom?: string | undefined;
}

/**
 * Keeps the identities of processes far apart, like random ones, since a process numbers its requests upward from its
 * identity. Otherwise a restarted node could reuse a request's number, and mistake the old request's answer for the
 * answer to the new request.
 */
const IDENTITY_GAP = 256;

/**
 * One deterministic run of a cluster in virtual time. The nodes run the production engine on a simulated network, disk
 * and clock, and every random choice derives from the seed.
 *
 * A run has three phases: workloads send requests while `Nemesis` injects faults; `Recovery` heals the faults and
 * checks liveness; the client history is checked for linearizability. Safety checks run throughout, and the first
 * `Violation` ends the run.
 */
export class Simulation implements World {
  readonly profile: Profile;
  readonly scheduler = new Scheduler();
  readonly random: Prng;
  readonly network: SimNetwork;
  readonly checks: Checks;
  readonly shardChecks: ShardChecks | undefined;
  readonly shardSizes: ShardSizes = new ShardSizes();
  readonly groupChecks = new Map<GroupId, AnyGroupChecks>();
  readonly trace = new Trace(this.scheduler);
  readonly judge = new LockJudge((lengthMs, lastedMs) => this.checks.lease.ended(lengthMs, lastedMs, this.jumpedMs));
  /** The current nodes. */
  readonly nodes: SimNode[] = [];
  /** All nodes by replica id, including those that are gone. */
  readonly replicas = new Map<ReplicaId, SimNode>();
  readonly administrator: Administrator;
  readonly nemesis: Nemesis;
  readonly replicaChanges: FaultSchedule | undefined;
  readonly workload: Workload;
  /** Undefined in runs without queues. */
  readonly queues: QueueWorkload | undefined;
  readonly shardJudge = new ShardJudge();
  readonly rollingUpgrade: RollingUpgrade | undefined;
  readonly losesShard: boolean;
  readonly cacheBounds: CacheBounds | undefined;
  /** Undefined in runs without the cache. */
  readonly caches: CacheWorkload | undefined;
  readonly nearCaches: NearWorkload | undefined;
  private readonly departures: Departures | undefined;
  events = 0;
  upgraded = false;
  /** The number of objects, such as locks, whose linearizability search ran out of budget. */
  undecided = 0;
  private healedMs: number | undefined;
  private readonly hash = new Hash();
  private readonly frame = new ByteWriter(64 * 1024);
  private lastIdentity = 0;

  /** @param nodes the cluster size, or undefined to draw it from the seed */
  constructor(
    readonly seed: number,
    nodes: number | undefined,
    readonly hooks: SimHooks = {},
    {
      queues = false,
      workers = false,
      jobs = false,
      stores = false,
      cache: withCache = false,
      losses = false,
      upgradeFrom,
    }: SimParts = {},
  ) {
    const withQueues = queues || workers || jobs || stores;
    this.losesShard = losses;
    // Each component has its own random stream, so that its draws do not shift those of another.
    const stream = (number: number): Prng => new Prng(seed * 8 + number);
    const drawn = drawProfile(stream(0), nodes);
    const profile = stores ? profileWithStores(drawn) : drawn;
    this.profile = withCache ? profileWithCache(profile, stream(7)) : profile;
    this.random = stream(1);
    if (upgradeFrom !== undefined)
      this.rollingUpgrade = new RollingUpgrade(this, this.nodes, new Prng(stream(5).uint32()));
    if (withCache) this.cacheBounds = stream(7).pick(CACHE_BOUNDS);
    this.network = new SimNetwork(this.scheduler, stream(2), this.profile, this.tap);
    const first = firstConfiguration(this.profile.nodes);
    const { judge } = this;
    const compares = hooks.comparesNothing !== true;
    const common = { profile, compares, nowMs: () => this.scheduler.nowMs };
    const control = new GroupChecks({
      ...common,
      first,
      mayReturn: false,
      judge,
      votersOf: (node) => this.votersOf(node, 0),
    });
    this.checks = Object.assign(control, { clients: new ClientChecks(control.applied) });
    this.groupChecks.set(0, this.checks);
    if (withQueues) {
      const member = { first: firstShardConfiguration(first), mayReturn: true, judge: this.shardJudge };
      this.shardChecks = new GroupChecks({ ...common, ...member, votersOf: (node) => this.votersOf(node, SIM_SHARD) });
      this.groupChecks.set(SIM_SHARD, this.shardChecks);
      this.departures = new Departures(first, member.first, (replica) => this.replicas.get(replica)?.gone === true);
    }
    for (const replica of first.voters) {
      this.add(replica, { facts: factsOf(`node${replica}`, this.identity()), configuration: first });
    }
    this.administrator = new Administrator(this, this.nodes, stream(5), (replica, origin) => {
      this.add(replica, origin).start();
    });
    this.nemesis = new Nemesis(this, this.nodes, this.administrator, stream(3));
    // Keep the replica count fixed in two kinds of run: those that lose a shard, which assume three replicas, and those
    // with a poison entry (one that crashes every node), after which no change commits.
    if (this.shardChecks !== undefined && !this.losesShard && this.hooks.poisonIndex === undefined) {
      this.replicaChanges = changeReplicas(this.scheduler, this.administrator, new Prng(stream(3).uint32()));
    }
    this.workload = new Workload(this, this.nodes, stream(4));
    if (this.shardChecks !== undefined) {
      this.queues = new QueueWorkload(this, this.shardChecks.applied, this.nodes, stream(6), { workers, jobs, stores });
    }
    if (withCache) {
      this.caches = new CacheWorkload(this, this.nodes, stream(7));
      this.nearCaches = new NearWorkload(this, this.nodes, this.caches.judge, new Prng(stream(7).uint32()));
    }
    for (const node of this.nodes) node.start();
  }

  progressRecord(at: ReplicaId, of: ReplicaId): readonly LogPosition[] {
    return this.nodes.find(({ id }) => id === at)?.process?.engine.progress.recordOf(of) ?? [];
  }

  private add(replica: ReplicaId, origin: NodeOrigin): SimNode {
    const node = new SimNode(this, replica, origin, {
      crashed: () => this.died(node),
      elected: () => this.nemesis.duel.elected(node),
      committed: () => this.nemesis.duel.committed(node),
      isAsked: () => this.caches?.request(node),
      refused: () => this.administrator.replace(node),
    });
    this.replicas.set(replica, node);
    this.nodes.push(node);
    return node;
  }

  private died(node: SimNode): void {
    this.workload.nodeCrashed(node);
    this.queues?.nodeCrashed(node);
    this.caches?.nodeCrashed(node);
    if (node.gone) this.nodes.splice(this.nodes.indexOf(node), 1);
    else this.nemesis.restartLater(node);
  }

  /** The voters of each configuration that may be active on the node. */
  private votersOf(node: ReplicaId, group: GroupId): readonly (readonly ReplicaId[])[] {
    const { host, shard } = this.replicas.get(node)?.process ?? {};
    const log = (group === 0 ? host : shard?.host)?.raft.log;
    return log?.configurations.since(log.commitIndex).map(({ configuration }) => configuration.voters) ?? [];
  }

  /** A hash of every event and every byte sent between nodes. */
  get fingerprint(): string {
    return this.hash.finish().toString(16).padStart(14, "0");
  }

  /** How much clock jumps may have shortened a lease: one lease-time step per jump. */
  private get jumpedMs(): number {
    const jumps = [...this.replicas.values()].reduce((sum, { clock }) => sum + clock.jumps, 0);
    return 2 * this.profile.heartbeatIntervalMs * jumps;
  }

  get history(): SimHistory {
    const { profile, replicas, nemesis, workload, scheduler, healedMs } = this;
    const names = new Set([...replicas.values()].map(({ name }) => name));
    return {
      nodes: [...names],
      clients: profile.clients,
      faults: nemesis.counts,
      records: workload.recorded(),
      clockSkew: profile.clockSkew,
      healedMs,
      endMs: scheduler.nowMs,
      shortensMs: -this.checks.lease.leastMs(0, this.jumpedMs),
    };
  }

  identity(): number {
    assert(this.lastIdentity < MAX_IDENTITY - IDENTITY_GAP, "a run stays below MAX_IDENTITY");
    this.lastIdentity += IDENTITY_GAP;
    return this.lastIdentity;
  }

  /**
   * Injects faults for `events` events, then checks recovery and linearizability.
   *
   * @throws {Violation} or a node's own invariant error
   */
  run(events: number): void {
    while (this.events < events * BEFORE_UPGRADE) this.step();
    this.rollingUpgrade?.begin();
    while (this.events < events) this.step();
    this.healedMs = this.scheduler.nowMs;
    new Recovery(this).demand();
    const { jumpedMs } = this;
    this.undecided = checkLinearizability(
      this.workload.history.operations((ttlMs) => this.checks.lease.leastMs(ttlMs, jumpedMs)),
    );
  }

  step(): void {
    const event = this.scheduler.next();
    if (event === undefined) throw new Violation("liveness", "no events are left");
    const node = this.replicas.get(event.node);
    if (node?.paused === true) {
      node.postpone(event);
      return;
    }
    this.events++;
    this.hash.integer(event.node).integer(Math.floor(event.atMs * 1000));
    event.run();
    this.nearCaches?.check();
    if (this.shardChecks === undefined) return;
    this.departures?.observe(this.checks.raft.members.committed, this.shardChecks.raft.members.committed);
  }

  /** Hashes, traces and checks every outgoing frame. */
  private readonly tap = (from: ReplicaId, to: ReplicaId, frame: Uint8Array): Uint8Array | undefined => {
    const { hooks, trace, scheduler } = this;
    let bytes: Uint8Array = frame.slice();
    let messages = readPeerMessages(bytes);
    assert(messages !== undefined, "a node sends decodable frames");
    if (hooks.message !== undefined) {
      messages = messages.map(hooks.message);
      this.frame.reset();
      for (const message of messages) writePeerMessage(this.frame, message);
      bytes = this.frame.copy();
    }
    this.hash.integer(hashBytes(bytes));
    for (const message of messages) {
      const beat = message.type === "raft" && message.message.type.startsWith("heartbeat");
      if (!beat) trace.add(from, `→ node${to}`, message.type === "raft" ? message.message : message);
      const looking = this.groupChecks.get(groupOf(message) ?? 0);
      if (looking === undefined) throw new Violation("R3 a frame names only existing groups", `node${from}`);
      looking.reserved.sent(from, message);
      if (message.type !== "raft") continue;
      looking.candidacies.sent(message.message);
      looking.raft.sent(message.message);
      looking.lease.sent(message.message, scheduler.nowMs);
    }
    return bytes;
  };
}

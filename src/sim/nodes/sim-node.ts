import type { ApplyJournal } from "../../node/engine/consensus/apply-journal.ts";
import { createGroup } from "../../node/engine/consensus/create-group.ts";
import { ApplyError, type GroupStop } from "../../node/engine/consensus/group-stop.ts";
import { controlProtocol } from "../../node/engine/consensus/control-protocol.ts";
import { Engine } from "../../node/engine/engine.ts";
import { groupOf, readPeerMessages } from "../../node/engine/peer-messages.ts";
import type { PeerEvents } from "../../node/engine/ports.ts";
import { queueProtocol } from "../../node/engine/shards/queue-protocol.ts";
import { firstShardConfiguration } from "../../node/engine/shards/desired-placement.ts";
import type { SnapshotEvent } from "../../node/engine/snapshots/group-snapshots.ts";
import { SyncTimes } from "../../node/engine/sync-times.ts";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../core/kernel/feature-level.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { GroupId, ReplicaId } from "../../core/raft/types.ts";
import { AmnesiaError, LogCorruptError, UnwrittenError } from "../../core/wal/errors.ts";
import { HardStateCopy } from "../../core/wal/hard-state-copy.ts";
import type { SegmentedLog } from "../../core/wal/log.ts";
import { openLog } from "../../core/wal/open-log.ts";
import type { WriteAheadLog } from "../../core/wal/records.ts";
import { SnapshotStore } from "../../core/wal/snapshot-store.ts";
import type { Volume } from "../../core/wal/volume.ts";
import type { TurnStart } from "../checks/appended-entries.ts";
import { checkRestored, DurableSnapshots } from "../checks/snapshot-checks.ts";
import { MemoryJournal } from "../fakes/memory-journal.ts";
import { type MemoryVolume, NO_ROOM } from "../fakes/memory-volume.ts";
import type { NodeOrigin } from "./node-origin.ts";
import { type ObservedGroup, ObservedLog, ObservedMachine } from "../checks/observed.ts";
import { SIM_REPLICAS, SIM_SHARD } from "../profile.ts";
import type { DiskCorruption } from "../faults/disk-corruption.ts";
import type { SimEvent } from "../scheduler.ts";
import { hostSimCache, SimTrackingMark } from "./sim-cache.ts";
import { SimClock } from "../fakes/sim-clock.ts";
import { SimDisk } from "../fakes/sim-disk.ts";
import { SimMachines } from "./sim-machines.ts";
import { shardOf, type SimGroup, type SimProcess, withChecks } from "./sim-process.ts";
import { SimSnapshotMaker } from "../fakes/sim-snapshots.ts";
import { timedVolume } from "../fakes/timed-volume.ts";
import { check, Violation } from "../checks/violation.ts";
import type { World } from "../world.ts";

/** The nodes compare their state hashes once per this many entries. */
const STATE_HASH_EVERY = 4;
/** A new cluster's fencing tokens and message numbers start from this time, so they are as large as real ones. */
const CREATED_AT_MS = 1_800_000_000_000;
/** Short, so that nodes drop and regain shards within a run. */
const FORGET_AFTER_MS = 200;
/** A timer fires up to this late. */
const TIMER_LATE_MS = 3;
const DISK_ERROR = "simulated disk error";
export type CrashKind = "process" | "power";

/**
 * A simulated machine that runs the production engine. Its disk and clock survive crashes; `process` does not.
 *
 * A node is down, starting (`alive`, but its log is not open yet), running, paused (its events collect in `backlog`) or
 * gone. It reports each turn, flush and applied entry to the checks.
 */
export class SimNode {
  readonly name: string;
  /** The node was removed or lost its disk, and never starts again. */
  gone = false;
  readonly clock: SimClock;
  process: SimProcess | undefined;
  paused = false;
  /** Incremented at every start and crash, so that callbacks of an earlier process can be ignored. */
  private life = 0;
  private alive = false;
  private disk: SimDisk;
  /** The files were damaged since the last start. */
  private corrupted = false;
  /** Both log and votes were damaged, so the node may refuse to start. */
  private mayForget = false;
  /** The node has connected to a peer. Survives crashes, like `peers.json`. */
  hasMet = false;
  /** The node refused to start because it had lost its votes. */
  amnesiac = false;
  repairs = 0;
  /** The number of crashes of each kind, over all of the node's processes. */
  readonly crashes = { process: 0, power: 0 };
  readonly snapshots = { taken: 0, captured: 0, failed: 0, installed: 0, refused: 0, suspended: 0 };
  readonly trackingMark = new SimTrackingMark();
  private readonly journal = new MemoryJournal();
  private readonly machines: SimMachines;
  private turnRequested = false;
  /** When the timer fires, on this node's clock. */
  private tickAtMs = Number.POSITIVE_INFINITY;
  private readonly backlog: SimEvent[] = [];
  private crashAtWrite: CrashKind | undefined;
  private diskFactor = 1;
  private diskFails = false;
  /** The process is leaving the cache, and will exit. */
  isStopping = false;
  /** The value of `misreads` when the current process started. */
  private misreadsBefore = 0;
  private syncTimes = new SyncTimes();
  /** The highest feature level that the program supports. In runs with upgrades, a restart raises it. */
  private featureLevel: number;
  /** Whether the node was repairing its log when last observed. Kept while the node is down. */
  private repairing = false;

  constructor(
    private readonly world: World,
    readonly id: ReplicaId,
    private readonly origin: NodeOrigin,
    private readonly events: SimNodeEvents,
  ) {
    const { profile, random, scheduler } = world;
    this.name = origin.facts.nodeId;

    this.clock = new SimClock(scheduler, 1 + profile.clockSkew * (2 * random.next() - 1), random.int(1_000_000));
    this.machines = new SimMachines(world, id, () => this.clock.monotonicMs());
    this.disk = this.newDisk();
    this.featureLevel = world.rollingUpgrade === undefined ? FEATURE_LEVEL : BASE_LEVEL;
    // In runs with upgrades, a joining node may already have the newer program.
    if (world.rollingUpgrade?.stage === "finished" || (scheduler.nowMs > 0 && random.chance(0.6))) this.upgrade();
  }

  /** Whether the node still has everything that it acknowledged. */
  get isSound(): boolean {
    if (this.corrupted) return false;
    // A replica that has left a shard has dropped its log and is in no quorum.
    const isRepairing = ({ host }: SimGroup): boolean => host.raft.repairing && !host.isOutside;
    if (this.process !== undefined) this.repairing = this.process.groups.some(isRepairing);
    return !this.repairing;
  }

  get running(): boolean {
    return this.alive;
  }

  start(): void {
    if (this.alive || this.gone) return;
    const { world } = this;
    if (world.hooks.wipes === true && this.life > 0) {
      this.disk = this.newDisk();
      this.hasMet = false;
    }
    if (this.life > 0) this.upgrade();
    this.alive = true;
    this.turnRequested = false;
    this.misreadsBefore = this.misreads;
    const life = ++this.life;
    world.trace.add(this.id, "starts");
    const hooked = (volume: MemoryVolume): Volume => world.hooks.volume?.(volume) ?? volume;
    const store = new SnapshotStore(this.disk.snapshots, undefined, this.disk.openCheckpoints());
    const options = {
      identity: () => world.identity(),
      segmentBytes: world.profile.segmentBytes,
      copy: HardStateCopy.open(hooked(this.disk.votes)),
      snapshots: store,
      hadLog: this.hasMet && world.hooks.forgetsMeeting !== true,
      repair: { groups: [...world.groupChecks.keys()] },
    };
    const syncTimes = (this.syncTimes = new SyncTimes());
    const volume = timedVolume(hooked(this.disk.log), syncTimes, () => world.scheduler.nowMs);
    openLog(volume, options, (error, log) => {
      if (life !== this.life) return;
      if (log !== undefined) this.opened(log, store, volume, life);
      else if (error instanceof AmnesiaError && this.mayForget) this.refused(error);
      else if (error?.message === DISK_ERROR || error === NO_ROOM || error instanceof UnwrittenError)
        this.later(0, () => this.crash("process"));
      else throw new Violation("D4 a log opens after a crash", error?.message ?? "no log");
    });
  }

  /** Call only while the node is down. */
  corrupt(random: Prng): void {
    this.recordCorruption(this.disk.corrupt(random));
  }

  /** Destroys the node's record of its votes. Call only while the node is down. */
  forget(random: Prng): void {
    this.recordCorruption(this.disk.forget(random));
    this.mayForget = this.corrupted;
  }

  private recordCorruption(done: DiskCorruption | undefined): void {
    if (done === undefined) return;
    this.corrupted = true;
    this.world.trace.add(this.id, "suffers disk corruption", done);
  }

  private refused({ damage }: AmnesiaError): void {
    this.amnesiac = true;
    this.world.trace.add(this.id, "refuses to start", damage);
    this.later(0, () => this.events.refused(this));
  }

  crash(kind: CrashKind): void {
    if (!this.alive) return;
    const { trace, network, random, groupChecks } = this.world;
    trace.add(this.id, `crashes (${kind})`);
    this.crashes[kind]++;
    this.life++;
    this.alive = false;
    this.process?.engine.stop();
    // The crash loses repaired entries that were not yet durable.
    this.repairing = !this.isSound || [...groupChecks.values()].some(({ raft }) => raft.isUnderRepair(this.id));
    this.process = undefined;
    this.paused = false;
    this.clock.wake();
    this.backlog.length = 0;
    this.crashAtWrite = undefined;
    this.diskFails = this.isStopping = false;
    network.detach(this.id);
    for (const { lease } of groupChecks.values()) lease.stopped(this.id);
    this.disk.crash(kind, () => random.next());
    this.events.crashed(this);
  }

  /** Stops the node permanently, after its removal or the loss of its disk. */
  end(): void {
    this.gone = true;
    if (this.alive) this.crash("process");
    else this.events.crashed(this);
  }

  /**
   * Shuts down gracefully: hands the cached values to other nodes and leaves the cache's membership. The process exits
   * after `withinMs`, whether or not the handover is done.
   */
  stop(withinMs: number): void {
    const cache = this.process?.cache;
    if (cache === undefined || this.paused) return;
    this.world.trace.add(this.id, "shuts down");
    this.isStopping = true;
    cache.stopTracking();
    cache.leave();
    this.later(withinMs, () => this.crash("process"));
  }

  /** Crashes between the next write and its sync. */
  crashSoon(kind: CrashKind): void {
    this.crashAtWrite = kind;
  }

  /** @param isSuspended also stops the monotonic clock */
  pause(isSuspended = false): void {
    this.paused = true;
    if (isSuspended) this.clock.suspend();
  }

  resume(): void {
    this.paused = false;
    this.clock.wake();
    this.events.isAsked(this);
    const waiting = this.backlog.splice(0);
    for (const event of waiting) this.world.scheduler.again(event);
  }

  /** Holds an event until the node resumes. */
  postpone(event: SimEvent): void {
    this.backlog.push(event);
  }

  /** Cancels planned faults, ends active ones and starts the node. */
  mend(): void {
    this.crashAtWrite = undefined;
    this.diskFactor = 1;
    this.setRoom(Number.POSITIVE_INFINITY);
    if (this.paused) this.resume();
    // Restart a process that was due for a disk error, in case it is already handling one.
    if (this.diskFails || this.isStopping) this.crash("process");
    this.diskFails = false;
    this.disk.mend();
    this.start();
  }

  slowDisk(factor: number): void {
    this.diskFactor = factor;
  }

  setRoom(bytes: number): void {
    this.disk.setRoom(bytes);
  }

  misdirectRead(): void {
    if (this.process !== undefined) this.disk.misdirectRead();
  }

  /** Number of misdirected reads. */
  get misreads(): number {
    return this.disk.misreads;
  }

  failDisk(): void {
    this.diskFails = true;
    this.disk.failNextSync(this.world.random, new Error(DISK_ERROR));
  }

  /** Schedules work in the current process. A crash cancels it. */
  later(delayMs: number, work: () => void): void {
    const { life } = this;
    this.world.scheduler.after(delayMs, this.id, () => {
      if (life !== this.life) return;
      try {
        work();
      } catch (error) {
        this.died(error);
      }
    });
  }

  requestTurn(): void {
    if (this.turnRequested) return;
    this.turnRequested = true;
    this.later(this.world.random.next() * 0.1, () => this.turn());
  }

  private opened(log: SegmentedLog, store: SnapshotStore, volume: Volume, life: number): void {
    const { world, id } = this;
    const { repair } = log;
    if (repair !== undefined) {
      world.trace.add(id, "starts a repair", repair);
      check(this.corrupted, "D7 only damage is repaired", () => `${this.name}: ${repair.damage}`);
      this.repairs++;
    }
    const observed = new Map<GroupId, ObservedGroup>();
    for (const [group, checks] of world.groupChecks) {
      const snapshots = new DurableSnapshots(this.name, this.disk, group);
      checks.raft.started(id, log.recovered.get(group), snapshots, this.corrupted);
      observed.set(group, { checks: checks.raft, snapshots });
    }
    this.corrupted = false;
    this.mayForget = false;
    this.run(log, store, volume, observed, life);
  }

  private run(
    opened: WriteAheadLog,
    store: SnapshotStore,
    volume: Volume,
    observed: ReadonlyMap<GroupId, ObservedGroup>,
    life: number,
  ): void {
    const { world, id } = this;
    const watched = new ObservedLog(id, opened, observed);
    const log = world.hooks.log?.(watched) ?? watched;
    const scheduler = { requestTurn: () => this.requestTurn() };
    const engine = new Engine(
      id,
      {
        clock: this.clock,
        network: world.network.port(id),
        scheduler,
        heartbeatIntervalMs: world.profile.heartbeatIntervalMs,
        log,
        syncTimes: this.syncTimes,
        snapshots: { store, maker: this.newMaker(volume) },
        node: () => this.origin.facts,
        featureLevel: this.featureLevel,
        shards: { replicas: SIM_REPLICAS, forgetAfterMs: FORGET_AFTER_MS },
      },
      {
        failed: () => this.later(0, () => this.crash("process")),
        leaderChanged: () => {},
        diskChanged: (state) => world.trace.add(id, `disk ${state}`),
        turnTooLong: () => {},
        repaired: (_group, index) => world.trace.add(id, `finishes its repair at ${index}`),
        groupStopped: (group, stop) => this.groupStopped(group, stop),
        snapshotEvent: (_group, news) => this.snapshotEvent(news),
        handingOver: (_group, term, to) => world.trace.add(id, `hands over to node${to}`, { term }),
      },
    );
    this.process = this.host(engine, log);
    for (const { host, machine } of this.process.groups) checkRestored(id, host.raft, machine);
    world.network.attach(id, {
      events: this.heardBy(engine),
      facts: this.origin.facts,
      isAlive: () => life === this.life,
      removed: () => this.removed(),
      met: () => (this.hasMet = true),
    });
    this.tickAtMs = Number.POSITIVE_INFINITY;
    this.requestTurn();
  }

  private host(engine: Engine, log: WriteAheadLog): SimProcess {
    const { world, id, name } = this;
    const { checks, shardChecks, random } = world;
    const { electionTimeoutMs, heartbeatIntervalMs, snapshotLimits } = world.profile;
    const { maxAppendBytes, maxInflightAppends, maxUncommittedBytes } = world.profile;
    const bounds = { maxLogCacheBytes: 500, maxAppendBytes, maxInflightAppends, maxUncommittedBytes };
    const timing = { electionTimeoutMs, heartbeatIntervalMs, stateHashEvery: STATE_HASH_EVERY };
    const common = { ...timing, bounds, journal: this.openJournal(), snapshotLimits };
    const source = { next: () => random.next(), identity: () => world.identity() };
    const { configuration } = this.origin;

    const { machine: program, locks } = this.machines.locks();
    const control = { group: 0, configuration, machine: new ObservedMachine(id, program, locks, checks.applied) };
    const host = createGroup({ ...common, ...control, protocol: controlProtocol(name) }, engine, log, source);
    engine.addGroup(host);
    engine.features.policy = {
      hold: undefined,
      controlLevel: () => locks.featureLevel,
      wallMs: () => CREATED_AT_MS + Math.floor(world.scheduler.nowMs),
    };
    const groups: SimGroup[] = [{ host, machine: locks, checks }];
    const cache = hostSimCache(world, this, engine, host, locks);
    if (shardChecks === undefined) return { engine, host, locks, groups, cache, shard: undefined };

    const { machine: queueProgram, queues } = this.machines.queues();
    const machine = new ObservedMachine(id, queueProgram, queues, shardChecks.applied);
    const member = { group: SIM_SHARD, configuration: firstShardConfiguration(configuration), machine };
    const shard = createGroup({ ...common, ...member, protocol: queueProtocol(name) }, engine, log, source);
    engine.addGroup(shard);
    const hosted = shardOf(engine, SIM_SHARD, queues);
    groups.push(withChecks(hosted, shardChecks));
    return { engine, host, locks, groups, cache, shard: hosted };
  }

  /** Reports incoming frames to the checks before the engine handles them. */
  private heardBy(engine: Engine): PeerEvents {
    return {
      onFrame: (peer, frame) => {
        // A frame counts as contact only for the groups that it has messages for (rule R3).
        const groups = new Set(readPeerMessages(frame)?.map(groupOf));
        for (const [group, { lonely }] of this.world.groupChecks) if (groups.has(group)) lonely.heard(this.id, peer);
        return engine.onFrame(peer, frame);
      },
      onConnected: (peer, node) => {
        // No simulated fault rolls a disk back, so any proof of a rollback is a false alarm.
        const proof = engine.progress.check(this.world.progressRecord(peer, this.id));
        check(proof === undefined, "M5 only a reverted disk is taken for one", () => `n${this.id}: ${proof?.message}`);
        engine.onConnected(peer, node);
      },
      onDisconnected: (peer) => engine.onDisconnected(peer),
    };
  }

  /** Called when a peer reports this node's removal. */
  private removed(): void {
    this.world.trace.add(this.id, "learns of its removal and stops");
    this.world.checks.raft.members.leaves(this.id);
    this.world.shardChecks?.raft.members.isLeft(this.id);
    this.end();
  }

  /** The highest feature level that the program supports. */
  get knownLevel(): number {
    return this.featureLevel;
  }

  private upgrade(): void {
    if (this.world.rollingUpgrade?.stage !== "planned") this.featureLevel = FEATURE_LEVEL;
  }

  private setTimer(tickAtMs: number): void {
    if (tickAtMs === this.tickAtMs) return;
    this.tickAtMs = tickAtMs;
    if (tickAtMs === Number.POSITIVE_INFINITY) return;
    const delayMs = Math.max(0, tickAtMs - this.clock.monotonicMs()) + TIMER_LATE_MS * this.world.random.next();
    this.later(delayMs, () => {
      if (tickAtMs !== this.tickAtMs) return;
      this.tickAtMs = Number.POSITIVE_INFINITY;
      this.requestTurn();
    });
  }

  private turn(): void {
    const { process, world, id } = this;
    this.turnRequested = false;
    if (process === undefined) return;
    const starts = process.groups.map(({ host: { raft } }): TurnStart => {
      const { lastIndex, commitIndex } = raft.log;
      return { role: raft.role, term: raft.term, lastIndex, commitIndex };
    });
    for (const { host, checks } of process.groups) checks.reserved.turnBegins(id, host.raft);
    try {
      this.setTimer(process.engine.pacedTurn());
    } catch (error) {
      // Check the last turn too: its lease time may have reached peers or the log.
      for (const { host, checks } of process.groups) {
        checks.lease.observe(id, host.raft, this.clock, world.scheduler.nowMs);
      }
      this.died(error);
      return;
    }
    for (const { checks, host } of process.groups) checks.lonely.ticked(id, host.raft, process.engine.ticks.tickedMs);
    for (const [i, group] of process.groups.entries()) this.turned(group, starts[i] as TurnStart);
    world.shardSizes.turned(process);
    this.events.isAsked(this);
  }

  /** Runs one group's checks after a turn. */
  private turned({ host, checks }: SimGroup, start: TurnStart): void {
    const { world, id } = this;
    const { raft, group } = host;
    checks.appended.observe(raft, start);
    checks.raft.observe(id, raft);
    if (host.stopped?.reason === "outdated") checks.raft.members.behind(id);
    checks.lease.observe(id, raft, this.clock, world.scheduler.nowMs);
    if (raft.role === "leader") {
      if (start.role !== "leader") this.events.elected(this);
      if (raft.log.commitIndex > start.commitIndex) this.events.committed(this);
    }
    if (raft.role === start.role && raft.term === start.term) return;
    const what = `${raft.role} ${raft.term}`;
    world.trace.add(id, group === 0 ? what : `${what} of shard ${group}`);
  }

  private openJournal(): ApplyJournal {
    const { journal, world } = this;
    journal.open(world.upgraded ? "2" : "1");
    return world.hooks.journal?.(journal) ?? journal;
  }

  private died(error: unknown): void {
    const cause = error instanceof ApplyError ? error.cause : error;
    // Crashing is the correct response to a misdirected read. The next process reads again.
    const isMisread = cause instanceof LogCorruptError && this.misreads > this.misreadsBefore;
    if (!isMisread && this.world.hooks.meansDeath?.(cause) !== true) throw cause;
    this.crash("process");
  }

  private groupStopped(group: GroupId, stop: GroupStop): void {
    const { world } = this;
    world.trace.add(this.id, `group ${group} stops`, stop);
    const upgradedWithinMs = judgeStop(this, group, stop, world);
    if (upgradedWithinMs > 0) this.later(upgradedWithinMs * world.random.next(), () => this.crash("process"));
  }

  private newMaker(volume: Volume): SimSnapshotMaker {
    const { random } = this.world;
    return new SimSnapshotMaker({
      files: this.disk.snapshots,
      checkpoints: () => this.disk.openCheckpoints(),
      volume,
      random,
      machine: (group) => this.machines.ofSnapshot(group),
      later: (delayMs, work) => this.later(delayMs, work),
    });
  }

  private snapshotEvent(news: SnapshotEvent): void {
    this.snapshots[news.type]++;
    if (news.type === "taken" && news.isCaptured) this.snapshots.captured++;
    this.world.trace.add(this.id, `snapshot ${news.type}`, news);
  }

  private newDisk(): SimDisk {
    const { diskDelayed: delayed, copiesOnWrite } = this.world.profile;
    return new SimDisk({ delayed, copiesOnWrite, onPending: (pump) => this.diskIsBusy(pump) });
  }

  private diskIsBusy(pump: () => void): void {
    const { random, profile } = this.world;
    const { min, max } = profile.diskMs;
    const kind = this.crashAtWrite;
    this.crashAtWrite = undefined;
    if (kind !== undefined) this.later(0, () => this.crash(kind));
    this.later((min + (max - min) * random.next()) * this.diskFactor, pump);
  }
}

/** Callbacks from a node to the simulation. */
export interface SimNodeEvents {
  /** The process died. */
  crashed(node: SimNode): void;
  /**
   * Called after a turn in which the node became leader. `committed` is called after one in which it committed as
   * leader.
   */
  elected(node: SimNode): void;
  committed(node: SimNode): void;
  /** Called whenever a client read could arrive: after each turn, and after a pause before any message is processed. */
  isAsked(node: SimNode): void;
  /** The node may have lost its vote and must be replaced (rule D7). */
  refused(node: SimNode): void;
}

const UPGRADED_WITHIN_MS = 3_000;

/**
 * Checks why a group stopped. Without hooks, only a node that joined with an outdated program may stop.
 *
 * @returns the maximum delay in ms until the node is upgraded, or 0 for never
 * @throws {Violation} if the group should not have stopped
 */
function judgeStop({ id, name }: SimNode, group: GroupId, stop: GroupStop, { hooks, groupChecks }: World): number {
  if (stop.reason === "poisoned") {
    check(stop.index === hooks.poisonIndex, "R7 only poison stops a node", () => `${name} at ${stop.index}`);
    return 0;
  }
  if (stop.reason !== "outdated") throw new Violation("R8 replicas have one state", `${name}: ${JSON.stringify(stop)}`);
  const isBehind = groupChecks.get(group)?.raft.configurations.joinedBehind(id, stop.supported);
  check(isBehind === true, "R7 a feature level needs every member's support", () => `${name}: ${JSON.stringify(stop)}`);
  return UPGRADED_WITHIN_MS;
}

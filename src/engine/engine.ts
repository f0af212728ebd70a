import { assert } from "../kernel/assert.ts";
import { ByteWriter } from "../kernel/bytes.ts";
import { CONTINUITY_LEVEL, CORRECTIONS_LEVEL, FEATURE_LEVEL, MOMENT_LEVEL } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { NO_EFFECTS, onlySends } from "../raft/outbox.ts";
import type { FlushMark } from "../raft/raft.ts";
import type { GroupId, Message, NodeFacts, ReplicaId } from "../raft/types.ts";
import type { LogRecord, WriteAheadLog } from "../wal/records.ts";
import type { CacheHost } from "./cache/cache-host.ts";
import { CommitNotices } from "./commit-notices.ts";
import { FeatureLevels } from "./consensus/feature-levels.ts";
import type { AnyGroup } from "./consensus/group-host.ts";
import type { GroupServices } from "./consensus/group-services.ts";
import type { GroupStop } from "./consensus/group-stop.ts";
import type { Members } from "./consensus/members.ts";
import { Cuts } from "./cuts/cuts.ts";
import type { DiskState } from "./disk-report.ts";
import { DiskWatch } from "./disk-watch.ts";
import type { JoinedFlush, LoopComponent } from "./loop-component.ts";
import { MemoryReports } from "./memory-reports.ts";
import {
  type GroupMessage,
  groupOf,
  isForCache,
  isRoutine,
  type ReplicaAddress,
  type PeerMessage,
  readPeerMessages,
  writePeerMessage,
} from "./peer-messages.ts";
import type { Clock, PeerEvents, PeerNetwork, TurnScheduler } from "./ports.ts";
import type { ShardReport } from "./shards/shard-reports.ts";
import { type ShardOptions, Shards } from "./shards/shards.ts";
import { ChunkQueue } from "./snapshots/chunk-queue.ts";
import type { SnapshotEvent, SnapshotPorts } from "./snapshots/group-snapshots.ts";
import { EngineStatistics } from "./statistics.ts";
import type { SyncTimes } from "./sync-times.ts";
import { TickSchedule } from "./tick-schedule.ts";
import { type LongTurn, TurnWatch } from "./turn-watch.ts";

/** The engine's dependencies, supplied by the server or the simulator. */
export interface EnginePorts {
  readonly clock: Clock;
  readonly network: PeerNetwork;
  readonly scheduler: TurnScheduler;
  readonly heartbeatIntervalMs: number;
  readonly log: WriteAheadLog;
  readonly snapshots: SnapshotPorts;
  /** The host records the duration of each log sync here. */
  readonly syncTimes: SyncTimes;
  /** The facts that this node announces about itself, if any. */
  readonly node?: () => NodeFacts;
  /** Defaults to this release's level. The simulator overrides it to mix two releases. */
  readonly featureLevel?: number;
  readonly shards: ShardOptions;
}

/** The engine's notifications to its host. */
export interface EngineEvents {
  /** Called once, at the first disk error. The node must stop (rule D9). */
  failed(error: Error): void;
  /** `leader` is 0 if unknown. `wasHandedOver`: a leadership transfer caused the change. */
  leaderChanged(group: GroupId, term: number, leader: ReplicaId, wasHandedOver: boolean): void;
  /** This node has started to transfer its leadership. */
  handingOver(group: GroupId, term: number, to: ReplicaId): void;
  /** This node's disk has filled up or has room again. `refusal` is the out-of-space error. */
  diskChanged(state: DiskState, refusal: Error | undefined): void;
  /** A turn was over its budget (rule D10). */
  turnTooLong(turn: LongTurn): void;
  /** This node's damaged log again holds every entry that it had acknowledged (rule D7). */
  repaired(group: GroupId, lastIndex: number): void;
  /** The local replica has stopped applying and serving; the node stays up (rules R7, R8). Called once per group. */
  groupStopped(group: GroupId, stop: GroupStop): void;
  snapshotEvent(group: GroupId, news: SnapshotEvent): void;
}

const CONTROL_GROUP = 0;
const GOSSIP_EVERY_MS = 2_000;
/** A frame is sent early once it holds this much. */
const FRAME_BYTES = 1024 * 1024;

/** The records of one log write, and the work that waits for it to be durable. */
interface Flush extends JoinedFlush {
  readonly marks: { readonly group: AnyGroup; readonly mark: FlushMark }[];
  readonly deferred: Message[];
}

const hasWork = (group: AnyGroup): boolean => group.hasWork;
const isWaiting = (group: AnyGroup): boolean => group.isWaiting;

function emptyFlush(): Flush {
  return { records: [], marks: [], deferred: [], written: [] };
}

/** Drops a superseded hard state, so that terms and votes do not pile up while a slow flush is in flight. */
function dropHardState(records: LogRecord[], group: GroupId): void {
  const at = records.findIndex((record) => record.type === "hardState" && record.group === group);
  if (at >= 0) records.splice(at, 1);
}

/**
 * A node's event loop for all its Raft groups, the cache and the ledger. The engine has no clock, socket or disk of its
 * own. Its host calls {@link pacedTurn} when a turn was requested or a tick is due.
 *
 * A turn carries out effects in the only safe order (rules D1, D2, D3):
 *
 * 1. Step incoming messages and timers, then propose or forward client requests.
 * 2. Send the messages that do not depend on unwritten state.
 * 3. Write the records of all groups in one flush. This may wait for the next turn: see `shouldReplyFirst`.
 * 4. For each flush that has become durable, release the messages that waited for it.
 * 5. Apply the entries that are committed and locally durable, which answers the clients.
 *
 * A *routine* turn is one that only an idle tick, heartbeats, reports, the cache or the ledger asked for. It visits only the
 * groups that a tick or a message reaches, and takes steps 1 and 5 only for those that have work.
 *
 * A flush is `waiting` while it collects records, `flushing` while it is written (one at a time), and `durable` until a
 * turn finishes it.
 */
export class Engine implements PeerEvents, GroupServices {
  readonly statistics = new EngineStatistics();
  readonly disk: DiskWatch;
  readonly memory: MemoryReports;
  readonly features: FeatureLevels;
  readonly turns: TurnWatch;
  readonly ticks: TickSchedule;
  readonly shards: Shards;
  readonly cuts: Cuts;
  /** Exchanges with the peers what each could add to a backup. */
  holdings: Pick<LoopComponent, "receive"> | undefined;
  /** The ledger, if this node runs one. It shares the loop and the log, but is not a Raft group. */
  ledger: LoopComponent | undefined;
  /** The ledgers that this node's genesis continues, if any. */
  pastLedgers: Pick<LoopComponent, "receive"> | undefined;
  /** Whether each peer signs, if it has announced itself as a validator. Only a "no" outlasts a disconnect. */
  readonly validators = new Map<ReplicaId, boolean>();
  private readonly groups = new Map<GroupId, AnyGroup>();
  /** The values of `groups`. */
  private hosts: readonly AnyGroup[] = [];
  /** The groups that have received a message in this turn. */
  private addressed: AnyGroup[] = [];
  private inbox: { readonly peer: ReplicaId; readonly message: PeerMessage }[] = [];
  private readonly frames = new Map<ReplicaId, ByteWriter>();
  /** Whether any of the frames may hold a message. */
  private hasUnsent = false;
  private readonly chunks = new ChunkQueue();
  private readonly notices = new CommitNotices();
  private waiting: Flush = emptyFlush();
  private flushing: Flush | undefined;
  private durable: Flush[] = [];
  /** Whether the last flush held the loop until it was durable. */
  private flushBlocks = false;
  private isFlushPostponed = false;
  private cache: CacheHost | undefined;
  /** Newly connected peers that still need this node's disk report and feature level. */
  private readonly greetings = new Set<ReplicaId>();
  /** The facts that each connected peer has announced. */
  private readonly announcements = new Map<ReplicaId, NodeFacts>();
  private readonly lastHeardAtMs = new Map<ReplicaId, number>();
  private members: Members | undefined;
  /** {@link Members.onlyVoter}, combined over all groups. */
  private onlyVoter: ReplicaId | undefined;
  private diskState: DiskState = "ok";
  private disksChanged = false;
  private tickDue = false;
  /** The parts that the next turn must visit, whatever its messages are. */
  private readonly due = { all: false, cache: false, ledger: false };
  /** Whether the last tick found a request that waits for a leader or its result. */
  private hasWaitingRequests = false;
  private flushesAtTick = 0;
  /** The number of flushes when the log was last settled. */
  private settledFlushes = 0;
  private placesAtMs = Number.NEGATIVE_INFINITY;
  private stopped = false;
  private inTurn = false;

  constructor(
    readonly self: ReplicaId,
    private readonly ports: EnginePorts,
    private readonly events: EngineEvents,
  ) {
    this.disk = new DiskWatch(self, ports.log.room, ports.syncTimes);
    this.memory = new MemoryReports(self);
    this.features = new FeatureLevels(ports.featureLevel ?? FEATURE_LEVEL);
    this.turns = new TurnWatch(() => this.nowMs());
    this.ticks = new TickSchedule(ports.heartbeatIntervalMs);
    this.shards = new Shards(this.groups, this, ports.shards);
    this.cuts = new Cuts(this, ports.snapshots.store);
    ports.snapshots.store.stored = (group, error, snapshot, bytes) => {
      this.groups.get(group)?.snapshotStored(error, snapshot, bytes);
    };
  }

  get log(): WriteAheadLog {
    return this.ports.log;
  }

  get snapshots(): SnapshotPorts {
    return this.ports.snapshots;
  }

  addGroup(group: AnyGroup): void {
    this.groups.set(group.group, group);
    this.hosts = this.allGroups();
    this.followMembers();
  }

  addCache(cache: CacheHost): void {
    this.cache = cache;
  }

  /** Nodes that frames can be sent to. */
  peers(): Iterable<ReplicaId> {
    return this.frames.keys();
  }

  group(group: GroupId): AnyGroup | undefined {
    return this.groups.get(group);
  }

  allGroups(): AnyGroup[] {
    return [...this.groups.values()];
  }

  nowMs(): number {
    return this.ports.clock.monotonicMs();
  }

  announced(replica: ReplicaId): NodeFacts | undefined {
    return replica === this.self ? this.ports.node?.() : this.announcements.get(replica);
  }

  isConnected(peer: ReplicaId): boolean {
    return this.ports.network.isConnected(peer);
  }

  heardAtMs(peer: ReplicaId): number {
    return this.lastHeardAtMs.get(peer) ?? 0;
  }

  resetConnection(peer: ReplicaId): void {
    this.ports.network.reset?.(peer);
  }

  leaderChanged(group: GroupId, term: number, leader: ReplicaId, wasHandedOver: boolean): void {
    this.events.leaderChanged(group, term, leader, wasHandedOver);
    this.clusterChanged();
  }

  handingOver(group: GroupId, term: number, to: ReplicaId): void {
    this.events.handingOver(group, term, to);
  }

  groupStopped(group: GroupId, stop: GroupStop): void {
    this.events.groupStopped(group, stop);
  }

  snapshotEvent(group: GroupId, news: SnapshotEvent): void {
    this.events.snapshotEvent(group, news);
  }

  fail(error: Error): void {
    if (this.stopped) return;
    this.stopped = true;
    this.events.failed(error);
  }

  send(peer: ReplicaId, message: PeerMessage): void {
    const writer = this.frames.get(peer);
    if (writer === undefined) return;
    writePeerMessage(writer, message);
    this.hasUnsent = true;
    this.notices.queued(peer, message);
    if (writer.length >= FRAME_BYTES) this.sendFrame(peer, writer);
  }

  onFrame(peer: ReplicaId, frame: Uint8Array): boolean {
    // Copy the frame: entries keep views into it, and the network reuses its buffer after this call.
    const messages = readPeerMessages(frame.slice());
    if (messages === undefined) return false;
    this.memory.received(frame.length);
    for (const message of messages) {
      if (message.type === "raft" && message.message.from !== peer) return false;
      this.inbox.push({ peer, message });
      if (!isRoutine(message)) this.due.all = true;
    }
    this.ports.scheduler.requestTurn();
    return true;
  }

  onConnected(peer: ReplicaId, node: NodeFacts): void {
    this.announcements.set(peer, node);
    // The peer may be in no local configuration yet. A leader with a newer configuration still needs replies.
    this.frameFor(peer);
    this.greetings.add(peer);
    this.shards.connected();
    for (const group of this.groups.values()) group.peerConnected(peer);
    this.cache?.connected(peer);
    this.clusterChanged();
  }

  onDisconnected(peer: ReplicaId): void {
    this.announcements.delete(peer);
    this.chunks.forget(peer);
    this.disk.forget(peer);
    this.features.forget(peer);
    if (this.validators.get(peer) === true) this.validators.delete(peer);
    if (this.members?.replicas.has(peer) === false) this.frames.delete(peer);
    for (const group of this.groups.values()) group.peerDisconnected(peer);
    this.clusterChanged();
  }

  /** Called when a leader, a configuration or a connection has changed. */
  clusterChanged(): void {
    this.ticks.clusterChanged(this.nowMs());
    this.wake();
  }

  /** Requests a full turn. */
  wake(): void {
    this.due.all = true;
    this.ports.scheduler.requestTurn();
  }

  /** Requests a turn for the cache and the ledger only. */
  wakeComponents(): void {
    this.due.cache = this.due.ledger = true;
    this.ports.scheduler.requestTurn();
  }

  /** Requests a tick outside the schedule, for a host that moves the clock itself and calls {@link turn}. */
  tick(): void {
    this.tickDue = true;
    this.wake();
  }

  stop(): void {
    this.stopped = true;
  }

  /** Runs a turn, with a tick if one is due. @returns when the next tick is due, on the monotonic clock */
  pacedTurn(): number {
    if (this.stopped) return Number.POSITIVE_INFINITY;
    if (this.ticks.isDue(this.nowMs())) this.tickDue = true;
    this.turn();
    return this.ticks.plan(this.isBusy, this.groups.get(CONTROL_GROUP)?.raft.role === "leader");
  }

  /** Whether work waits for a tick. */
  private get isBusy(): boolean {
    if (this.statistics.flushes !== this.settledFlushes || this.notices.isHolding || this.hasWaitingRequests)
      return true;
    return this.cache?.isBusy === true || this.ledger?.isBusy === true || this.cuts.isBusy;
  }

  turn(): void {
    if (this.stopped) return;
    const { turns, statistics } = this;
    const { flushedEntries, appliedEntries } = statistics;
    const startMs = this.nowMs();
    turns.begin(startMs);
    this.notices.beginTurn(startMs, this.tickDue);
    this.inTurn = true;
    const messages = this.inbox.length;
    this.runSteps(startMs);
    this.inTurn = false;
    const tooLong = turns.end();
    if (tooLong === undefined) return;
    this.events.turnTooLong({
      ...tooLong,
      messages,
      flushedEntries: statistics.flushedEntries - flushedEntries,
      appliedEntries: statistics.appliedEntries - appliedEntries,
    });
  }

  private runSteps(nowMs: number): void {
    const { turns, due, tickDue: isTick } = this;
    due.all ||= isTick && this.isBusy;
    if (due.all) this.ticks.worked();
    const isTidyDue = isTick && this.ticks.takeTidy(nowMs);
    const isFull = due.all || isTidyDue;
    due.all = this.tickDue = false;
    if (isFull) for (const group of this.hosts) group.raft.beginTurn(nowMs);
    this.finishFlushes();
    this.stepInbox(nowMs);
    turns.lap("inbox");
    if (isTick) this.tickGroups(nowMs);
    if (isFull) this.cuts.turn(nowMs);
    if (isTidyDue) this.tidy(nowMs);
    else if (isFull && this.disksChanged) for (const group of this.hosts) group.checkDisks(nowMs);
    if (isFull) this.disksChanged = false;
    if (isTick) this.cache?.tick();
    const visited = isFull || isTick ? this.hosts : this.addressed;
    const working = isFull ? visited : visited.filter(hasWork);
    this.addressed = [];
    for (const group of working) group.pump(nowMs);
    if (isTick) this.hasWaitingRequests = working.some(isWaiting);
    const isCacheDue = isFull || isTick || due.cache;
    const isLedgerDue = isFull || due.ledger || (isTick && this.ledger?.isDue(nowMs) === true);
    due.cache = due.ledger = false;
    if (isCacheDue) this.cache?.turn();
    if (isFull) this.reportDisk(nowMs);
    this.collectEffects(visited, nowMs);
    if (isLedgerDue) this.ledger?.takePart(this.waiting, nowMs);
    turns.lap("pump");
    this.sendFrames();
    turns.lap("send");
    const { records, marks } = this.waiting;
    if (working.length > 0 || records.length > 0 || marks.length > 0) this.flushAndApply(working, isFull);
  }

  /** Housekeeping that is not latency-sensitive. */
  private tidy(nowMs: number): void {
    this.disk.tick(nowMs);
    if (this.memory.tick(nowMs)) this.reportShortMemory();
    for (const group of this.hosts) group.tidy(nowMs);
    this.shards.tick(nowMs);
    this.gossipAddresses(nowMs);
  }

  private flushAndApply(groups: readonly AnyGroup[], isFull: boolean): void {
    const { turns, statistics } = this;
    this.isFlushPostponed = !this.isFlushPostponed && this.shouldReplyFirst();
    if (this.isFlushPostponed) this.wake();
    else this.startFlush();
    this.finishFlushes();
    turns.lap("flush");
    // Acknowledge before applying, so that the leader's commit does not wait for this node's state machines.
    this.sendFrames();
    turns.lap("send");
    const { appliedEntries } = statistics;
    this.apply(groups);
    // Applying may have changed the cache roster.
    this.cache?.turn();
    turns.lap("apply");
    this.sendFrames();
    this.sendChunks();
    turns.lap("send");
    if (isFull || statistics.appliedEntries > appliedEntries) this.followMembers();
  }

  /** Discards this node's log and state of a group that it has left, or that has a newer generation. */
  renew(group: GroupId): void {
    const host = this.groups.get(group);
    assert(host !== undefined, "only a hosted group can be renewed");
    this.groups.set(group, host.renewed());
    this.hosts = this.allGroups();
    this.addressed = [];
    this.wake();
    // The group's deferred messages refer to entries that it no longer has.
    for (const { deferred } of [this.waiting, ...(this.flushing ? [this.flushing] : []), ...this.durable]) {
      for (let at = deferred.length - 1; at >= 0; at--) if (deferred[at]?.group === group) deferred.splice(at, 1);
    }
  }

  private tickGroups(nowMs: number): void {
    const { flushes } = this.statistics;
    if (flushes === this.flushesAtTick && this.flushing === undefined) {
      this.ports.log.settle();
      this.settledFlushes = flushes;
    }
    this.flushesAtTick = flushes;
    const beats = this.ticks.isBeatDue(nowMs);
    let timeoutInMs = Number.POSITIVE_INFINITY;
    for (const group of this.hosts) {
      group.tick(nowMs, beats);
      if (!group.isOutside) timeoutInMs = Math.min(timeoutInMs, group.raft.timeoutInMs);
    }
    this.ticks.ticked(nowMs, timeoutInMs);
  }

  private stepInbox(nowMs: number): void {
    const inbox = this.inbox;
    this.inbox = [];
    for (const { peer, message } of inbox) {
      this.lastHeardAtMs.set(peer, nowMs);
      if (message.type === "disk") {
        const hadRoom = this.disk.allHaveRoom;
        this.disk.heard(peer, message, nowMs);
        if (!hadRoom || !this.disk.allHaveRoom) this.diskChanged();
      } else if (message.type === "features") this.features.heard(peer, message.level);
      else if (message.type === "memoryShort") this.memory.heard(peer, nowMs, message.holders);
      else if (message.type === "places") this.heardPlaces(message.places);
      else if (message.type === "shardReport") this.heardShard(peer, message, nowMs);
      else if (message.type === "inSync") this.shards.health.heard(message, nowMs);
      else if (message.type === "remnant") this.shards.health.heardRemnant(peer, message, nowMs);
      else if (message.type === "ledger") {
        this.due.ledger = true;
        this.ledger?.receive(peer, message.payload);
      } else if (message.type === "pastLedger") this.pastLedgers?.receive(peer, message.payload);
      else if (message.type === "validator") this.validators.set(peer, message.signs);
      else if (message.type === "cut") this.cuts.receive(peer, message, nowMs);
      else if (message.type === "holdings") this.holdings?.receive(peer, message.payload);
      else if (isForCache(message)) {
        this.due.cache = true;
        // A lease is granted after a read barrier.
        if (message.type === "leaseRequest") this.address(CONTROL_GROUP, nowMs);
        this.cache?.receive(peer, message);
      } else this.stepGroup(peer, message, nowMs);
    }
  }

  private diskChanged(): void {
    this.disksChanged = true;
    this.wake();
  }

  private heardShard(peer: ReplicaId, report: ShardReport, nowMs: number): void {
    this.shards.heard(peer, report, nowMs);
    const shard = this.groups.get(report.group);
    if (shard !== undefined && this.shards.leaderOutside(shard) !== undefined) this.wake();
  }

  /** Makes the group take part in this turn. */
  private address(id: GroupId, nowMs: number): AnyGroup | undefined {
    const group = this.groups.get(id);
    if (group === undefined || this.addressed.includes(group)) return group;
    this.addressed.push(group);
    group.raft.beginTurn(nowMs);
    return group;
  }

  private stepGroup(peer: ReplicaId, message: GroupMessage, nowMs: number): void {
    const group = groupOf(message) ?? CONTROL_GROUP;
    if (this.groups.has(group)) this.notices.received(peer, message);
    const isHeard = message.type !== "raft" || this.groups.get(group)?.enterGeneration(message.message.term) === true;
    if (isHeard) this.address(group, nowMs)?.receive(peer, message);
  }

  /** Collects each group's effects. Messages that may leave now go into frames; the rest waits for the flush. */
  private collectEffects(groups: readonly AnyGroup[], nowMs: number): void {
    // Slow disks make large batches anyway, and a commit then gains more from the fastest follower.
    const mayWait = this.flushBlocks ? this.notices.mayWait : undefined;
    for (const group of groups) {
      const effects = group.raft.takeEffects(nowMs, mayWait);
      if (group.raft.leads?.hasMoreToSend === true) this.wake();
      if (effects === NO_EFFECTS) continue;
      for (const message of effects.immediate) this.send(message.to, { type: "raft", message });
      for (const read of effects.readsReady) group.readReady(read.id, read.index);
      for (const id of effects.readsFailed) group.readFailed(id);
      const { hardState, logStart, truncateFrom, entries } = effects;
      // Such a group needs no mark: an earlier flush covers everything that it has written.
      if (onlySends(effects)) continue;
      if (group.isRefilled(entries.length)) this.events.repaired(group.group, group.raft.log.lastIndex);
      const id = group.group;
      for (const chunk of effects.chunksToSend) this.chunks.add({ ...chunk, group: id });
      const { records, marks, deferred } = this.waiting;
      if (hardState !== undefined) {
        dropHardState(records, id);
        records.push({ type: "hardState", group: id, hardState });
        if (hardState.vote === this.self) this.statistics.elections++;
      }
      if (logStart !== undefined) records.push({ type: "logStart", group: id, ...logStart });
      if (truncateFrom !== undefined) records.push({ type: "truncate", group: id, fromIndex: truncateFrom });
      if (entries.length > 0) records.push({ type: "entries", group: id, entries });
      marks.push({ group, mark: group.raft.flushMark() });
      for (const message of effects.deferred) deferred.push(message);
      group.handleSnapshots(effects);
    }
  }

  /** The control group determines the peers (rule R6), but any group can make this node a sole voter. */
  private followMembers(): void {
    let control: Members | undefined;
    let isAlone = false;
    let isUnknown = false;
    for (const group of this.groups.values()) {
      const members = group.followMembers();
      if (group.group === CONTROL_GROUP) control = members;
      // Every group counts. Otherwise a shard's only voter would discard a damaged log, expecting a repair from the
      // control group's other voters, and the shard would be lost.
      if (members.onlyVoter === this.self) isAlone = true;
      else if (members.onlyVoter === undefined) isUnknown = true;
    }
    if (control === undefined) return;
    const onlyVoter = isAlone ? this.self : isUnknown ? undefined : control.onlyVoter;
    if (control === this.members && onlyVoter === this.onlyVoter) return;
    this.onlyVoter = onlyVoter;
    this.members = control;
    this.disk.follow(control.configuration);
    this.followPeers(onlyVoter === control.onlyVoter ? control : { ...control, onlyVoter });
  }

  private followPeers(members: Members): void {
    const { network } = this.ports;
    network.follow(members);
    for (const replica of members.replicas.keys()) if (replica !== this.self) this.frameFor(replica);
    for (const peer of this.frames.keys()) {
      if (members.replicas.has(peer) || network.isConnected(peer)) continue;
      this.frames.delete(peer);
      this.greetings.delete(peer);
      this.announcements.delete(peer);
      this.features.forget(peer);
    }
  }

  /**
   * Gossips the addresses of connected peers. After all nodes have moved, B and C may know only A's new address. If B
   * then leads with A's vote, it cannot find C, and C would never learn the new addresses from the log.
   */
  private gossipAddresses(nowMs: number): void {
    if (nowMs < this.placesAtMs) return;
    this.placesAtMs = nowMs + GOSSIP_EVERY_MS;
    const places = [...this.announcements].map(([replica, { peerAddress: address }]) => ({ replica, address }));
    for (const peer of this.announcements.keys()) {
      const others = places.filter(({ replica }) => replica !== peer);
      if (others.length === 0 || !this.features.knows(peer, CORRECTIONS_LEVEL)) continue;
      this.send(peer, { type: "places", places: others });
    }
  }

  private heardPlaces(places: readonly ReplicaAddress[]): void {
    for (const { replica, address } of places) {
      if (!this.announcements.has(replica)) this.ports.network.told?.(replica, address);
    }
  }

  private frameFor(peer: ReplicaId): void {
    if (!this.frames.has(peer)) this.frames.set(peer, new ByteWriter(64 * 1024));
  }

  private reportShortMemory(): void {
    for (const peer of this.frames.keys()) {
      const { features, memory } = this;
      if (features.knows(peer, MOMENT_LEVEL)) this.send(peer, { type: "memoryShort", holders: memory.holders });
      else if (features.knows(peer, CONTINUITY_LEVEL)) this.send(peer, { type: "memoryShort" });
    }
  }

  /** Sends the disk report and feature level periodically, when the disk's state changes, and to new peers. */
  private reportDisk(nowMs: number): void {
    const { disk } = this;
    if (disk.state !== this.diskState) {
      this.diskState = disk.state;
      this.diskChanged();
      this.events.diskChanged(disk.state, disk.refusal);
    }
    const due = disk.due(nowMs);
    if (due === undefined && this.greetings.size === 0) return;
    for (const peer of due === undefined ? this.greetings : this.frames.keys()) {
      this.send(peer, { type: "disk", ...(due ?? disk.report) });
      this.send(peer, { type: "features", level: this.features.announced });
    }
    this.greetings.clear();
  }

  /**
   * Whether the flush should wait for one turn, because it would delay the replies to committed entries and no peer
   * waits for it. The followers write the new entries meanwhile. To Raft this is only a slower disk.
   */
  private shouldReplyFirst(): boolean {
    const { records, deferred, written } = this.waiting;
    if (!this.flushBlocks || records.length === 0 || deferred.length > 0 || written.length > 0) return false;
    for (const group of this.groups.values()) if (group.isApplying) return true;
    return false;
  }

  /** A flush starts only after the previous one is durable (rule D4). */
  private startFlush(): void {
    if (this.flushing !== undefined) return;
    const flush = this.waiting;
    this.waiting = emptyFlush();
    if (flush.records.length === 0) {
      this.durable.push(flush);
      return;
    }
    this.flushing = flush;
    const startMs = this.nowMs();
    this.statistics.flushes++;
    for (const record of flush.records) {
      if (record.type === "entries") this.statistics.flushedEntries += record.entries.length;
    }
    this.disk.handedOver();
    this.notices.flushed();
    this.ports.log.flush(flush.records, (error) => {
      if (error !== undefined) {
        this.fail(error);
        return;
      }
      this.statistics.flushMs.observe(this.nowMs() - startMs);
      this.flushing = undefined;
      this.durable.push(flush);
      this.flushBlocks = this.inTurn;
      if (!this.inTurn) this.wake();
    });
  }

  /**
   * Sends the messages that waited for durable flushes. If the commit index advances, another turn tells the followers.
   */
  private finishFlushes(): void {
    if (this.durable.length === 0) return;
    const durable = this.durable;
    this.durable = [];
    for (const flush of durable) {
      for (const written of flush.written) written();
      for (const { group, mark } of flush.marks) {
        const { commitIndex } = group.raft.log;
        group.persisted(mark);
        if (group.raft.log.commitIndex > commitIndex) this.wake();
      }
      for (const message of flush.deferred) {
        if (this.groups.get(message.group)?.raft.stillHolds(message) !== true) continue;
        this.send(message.to, { type: "raft", message });
      }
    }
  }

  /** Busy groups share the turn's budget. Otherwise nine groups that take 8 ms each would delay heartbeats by 72 ms. */
  private apply(groups: readonly AnyGroup[]): void {
    let applying = 0;
    for (const group of groups) if (group.isApplying) applying++;
    const share = 1 / Math.max(1, applying);
    for (const group of groups) {
      if (!group.apply(share)) this.wake();
    }
  }

  /** Sends each snapshot chunk in its own frame after the others, so that it does not delay heartbeats and appends. */
  private sendChunks(): void {
    if (this.chunks.isEmpty) return;
    for (const chunk of this.chunks.next()) {
      const message = this.groups.get(chunk.group)?.snapshotChunk(chunk);
      const writer = this.frames.get(chunk.to);
      if (message === undefined || writer === undefined) continue;
      this.send(chunk.to, { type: "raft", message });
      if (writer.length > 0) this.sendFrame(chunk.to, writer);
    }
    if (!this.chunks.isEmpty) this.wake();
  }

  private sendFrames(): void {
    if (!this.hasUnsent) return;
    this.hasUnsent = false;
    this.frames.forEach(this.sendIfUrgent);
  }

  private readonly sendIfUrgent = (writer: ByteWriter, peer: ReplicaId): void => {
    if (writer.length === 0) return;
    if (this.notices.takeUrgency(peer)) this.sendFrame(peer, writer);
    else this.hasUnsent = true;
  };

  private sendFrame(peer: ReplicaId, writer: ByteWriter): void {
    if (writer.length <= limits.maxFrameBytes) this.ports.network.send(peer, writer.written());
    writer.reset();
  }
}

/**
 * The engine is a node's event loop. It drives the pure cores (Raft, the state machines, the cache protocol and PBFT)
 * and carries out their effects through the interfaces in `ports.ts`. Its *host*, which is the server or the simulator,
 * supplies the clock, the network and the disk (`engine-host.ts`). See docs/internals/architecture.md for the design,
 * and docs/internals/rules.md for the rules that comments cite by id.
 *
 * Terms:
 *
 * - A *group* is a Raft group. The *control group* has a replica on every node and holds the locks and the membership.
 *   The other groups are *shards*, which hold the queues. A `GroupHost` runs one group on this node.
 * - A *component* runs in the same loop but is not a Raft group, such as the cache or the ledger (`loop-component.ts`).
 * - A *turn* is one iteration of the loop, and handles everything that has arrived since the last one. A *full* turn
 *   visits every group and component. A *routine* turn, as for a heartbeat, skips the idle ones (`turn-kind.ts`).
 * - A *tick* is a turn that also advances the timers (`tick-schedule.ts`). Some ticks also *tidy*: they do the
 *   housekeeping that is not urgent, such as checking timeouts, starting snapshots and moving shards.
 * - A *frame* is the batch of messages for one peer, from all groups and components (`peer-frames.ts`).
 * - A *flush* is one write and fdatasync of the log that all groups and components share (`flushes.ts`).
 *
 * Network events and client requests mostly just queue their input and request a turn. The turn then (1) delivers the
 * peers' messages, advances the timers and proposes the clients' commands, (2) sends the messages that depend on no
 * unwritten state, (3) starts a flush, (4) sends the messages whose flush is durable, and (5) applies the committed
 * entries, which answers the clients. `Engine.runSteps` has these steps.
 *
 * The folders:
 *
 * - `consensus/` takes a command to its group's leader and the result back, and changes membership and leadership.
 * - `snapshots/` builds and installs snapshots, which bound the size of the log and the time of a restart.
 * - `shards/` moves shards between nodes, and revives a shard that has lost its majority.
 * - `health/` decides whether this node should lead, and `stopping/` whether it can stop without losing a quorum.
 * - `consistent-snapshots/` gives a backup one snapshot of each group, all of the same moment.
 * - `cache/` and `ledger/` are the components that run the cache protocol and PBFT.
 *
 * Most other files here track one fact about this node and its peers, such as disk space, memory or applied entries.
 * `node-reports.ts` broadcasts those facts, and `peer-messages.ts` defines and encodes the messages between nodes.
 */
import { assert } from "../../core/kernel/assert.ts";
import { FEATURE_LEVEL } from "../../core/kernel/feature-level.ts";
import { NO_EFFECTS, onlySends } from "../../core/raft/outbox.ts";
import { CONTROL_GROUP, type GroupId, type NodeFacts, type ReplicaId } from "../../core/raft/types.ts";
import type { WriteAheadLog } from "../../core/wal/records.ts";
import { AddressGossip } from "./address-gossip.ts";
import { CommitNotices } from "./commit-notices.ts";
import { Components } from "./components.ts";
import { FeatureLevels } from "./consensus/feature-levels.ts";
import type { AnyGroup } from "./consensus/group-host.ts";
import type { GroupDependencies } from "./consensus/group-dependencies.ts";
import type { GroupStop } from "./consensus/group-stop.ts";
import type { Members } from "./consensus/members.ts";
import { ConsistentSnapshots } from "./consistent-snapshots/consistent-snapshots.ts";
import { DiskWatch } from "./disk-watch.ts";
import type { EngineEvents, EngineDependencies } from "./engine-host.ts";
import { HealthWatch } from "./health/health-watch.ts";
import { HeldPeers } from "./held-peers.ts";
import { Flushes } from "./flushes.ts";
import type { LoopComponent } from "./loop-component.ts";
import { MemoryReports } from "./memory-reports.ts";
import { NodeReports } from "./node-reports.ts";
import { PeerFrames } from "./peer-frames.ts";
import {
  type ComponentMessage,
  type GroupMessage,
  groupOf,
  isForComponent,
  isRoutine,
  type PeerMessage,
  readPeerMessages,
} from "./peer-messages.ts";
import type { PeerEvents } from "./ports.ts";
import { AppliedPositions } from "./applied-positions.ts";
import type { ShardReport } from "./shards/shard-reports.ts";
import { Shards } from "./shards/shards.ts";
import { ChunkQueue } from "./snapshots/chunk-queue.ts";
import type { SnapshotEvent, SnapshotDependencies } from "./snapshots/group-snapshots.ts";
import { keepReplayBudget } from "./snapshots/replay-budget.ts";
import { EngineStatistics } from "./statistics.ts";
import { TickSchedule } from "./tick-schedule.ts";
import { type TurnKind, turnKinds } from "./turn-kind.ts";
import { type TurnPhase, TurnWatch } from "./turn-watch.ts";

const hasWork = (group: AnyGroup): boolean => group.hasWork;
const isWaiting = (group: AnyGroup): boolean => group.isWaiting;

/**
 * A node's event loop for all its Raft groups and components. The engine has no clock, socket or disk of its own. Its
 * host calls {@link pacedTurn} when a turn was requested or a tick is due. Start reading at {@link runSteps}.
 */
export class Engine implements PeerEvents, GroupDependencies {
  readonly statistics = new EngineStatistics();
  readonly disk: DiskWatch;
  readonly health: HealthWatch;
  readonly progress: AppliedPositions;
  readonly memory: MemoryReports;
  readonly features: FeatureLevels;
  readonly heldPeers: HeldPeers;
  readonly turns: TurnWatch;
  readonly ticks: TickSchedule;
  readonly shards: Shards;
  readonly consistentSnapshots: ConsistentSnapshots;
  private readonly groups = new Map<GroupId, AnyGroup>();
  /** The values of `groups` as an array, which turns iterate and filter. */
  private hosts: readonly AnyGroup[] = [];
  /** The groups that have received a message in this turn. */
  private addressed: AnyGroup[] = [];
  private inbox: { readonly peer: ReplicaId; readonly message: PeerMessage }[] = [];
  private readonly components = new Components();
  private readonly chunks = new ChunkQueue();
  private readonly notices = new CommitNotices();
  private readonly frames: PeerFrames;
  private readonly flushes: Flushes;
  private readonly reports: NodeReports;
  private readonly gossip: AddressGossip;
  /** What each connected peer announced in its handshake: its node id, incarnation and addresses. */
  private readonly announcements = new Map<ReplicaId, NodeFacts>();
  private readonly lastHeardAtMs = new Map<ReplicaId, number>();
  private members: Members | undefined;
  /** {@link Members.onlyVoter} of the control group, or this node if it is the only voter of any group. */
  private onlyVoter: ReplicaId | undefined;
  private isTickDue = false;
  private isFullTurnDue = false;
  /** Whether the last tick found a request that waits for a leader or its result. */
  private hasWaitingRequests = false;
  private stopped = false;

  constructor(
    readonly self: ReplicaId,
    private readonly deps: EngineDependencies,
    private readonly events: EngineEvents,
  ) {
    this.disk = new DiskWatch(self, deps.log.room, deps.syncTimes);
    this.health = new HealthWatch(this, Math.max(0, Math.floor(deps.clock.wallMs())));
    this.progress = new AppliedPositions(this.groups);
    this.memory = new MemoryReports(self);
    this.features = new FeatureLevels(deps.featureLevel ?? FEATURE_LEVEL);
    this.heldPeers = new HeldPeers(() => this.groups.get(CONTROL_GROUP), this.features, events);
    this.turns = new TurnWatch(() => this.nowMs());
    this.ticks = new TickSchedule(deps.heartbeatIntervalMs);
    this.frames = new PeerFrames(deps.network, this.notices);
    this.flushes = new Flushes(this.groups, this, this.notices, this.turns);
    this.reports = new NodeReports(this, events);
    this.gossip = new AddressGossip(this.announcements, this, deps.network);
    this.shards = new Shards(this.groups, this, deps.shards);
    this.consistentSnapshots = new ConsistentSnapshots(this, deps.snapshots.store);
    deps.snapshots.store.stored = (group, error, snapshot, bytes) => {
      this.groups.get(group)?.snapshotStored(error, snapshot, bytes);
    };
  }

  /** Runs a turn, with a tick if one is due. @returns when the next tick is due, on the monotonic clock */
  pacedTurn(): number {
    if (this.stopped) return Number.POSITIVE_INFINITY;
    if (this.ticks.isDue(this.nowMs())) this.isTickDue = true;
    this.turn();
    return this.ticks.plan(this.isBusy, this.groups.get(CONTROL_GROUP)?.raft.role === "leader");
  }

  /** Runs a turn, and reports it if it exceeds its budget. */
  turn(): void {
    if (this.stopped) return;
    const { turns, statistics } = this;
    const { flushedEntries, appliedEntries } = statistics;
    const startMs = this.nowMs();
    turns.begin(startMs);
    this.notices.beginTurn(startMs, this.isTickDue);
    const messages = this.inbox.length;
    this.runSteps(this.takeKind(startMs), startMs);
    const tooLong = turns.end();
    if (tooLong === undefined) return;
    this.events.turnTooLong({
      ...tooLong,
      messages,
      flushedEntries: statistics.flushedEntries - flushedEntries,
      appliedEntries: statistics.appliedEntries - appliedEntries,
    });
  }

  /** The five steps of a turn, in the only safe order (rules D1, D2, D3). */
  private runSteps(kind: TurnKind, nowMs: number): void {
    // 1. Step the incoming messages and the timers, then propose or forward the clients' requests.
    this.stepInbox(kind, nowMs);
    this.stepTimers(kind, nowMs);
    const visited = this.takeVisited(kind);
    const working = kind.isFull ? visited : visited.filter(hasWork);
    this.pump(working, kind, nowMs);

    // 2. Send the messages that do not depend on unwritten state.
    this.collectEffects(visited, nowMs);
    this.sendFrames("pump");
    if (working.length === 0 && !this.flushes.isNeeded) return;

    // 3. Write the records of all groups and components in one flush.
    this.flushes.write();

    // 4. Send the messages that waited for a flush which is now durable. They leave before step 5, so that the leader's
    // commit does not wait for this node's state machines.
    this.flushes.release();
    this.sendFrames("flush");

    // 5. Apply the entries that are committed and locally durable, which answers the clients.
    this.apply(working, kind);
  }

  /**
   * Chooses how much this turn does, and clears the requests for a tick or a full turn. Later requests count for the
   * next turn.
   */
  private takeKind(nowMs: number): TurnKind {
    const isTick = this.isTickDue;
    const isFull = this.isFullTurnDue || (isTick && this.isBusy);
    this.isTickDue = false;
    this.isFullTurnDue = false;
    if (isFull) this.ticks.worked();
    if (!isTick) return isFull ? turnKinds.full : turnKinds.routine;
    if (this.ticks.takeTidy(nowMs)) return turnKinds.tidyTick;
    return isFull ? turnKinds.busyTick : turnKinds.idleTick;
  }

  /** Whether some work depends on a timer, so that ticks must be frequent. */
  private get isBusy(): boolean {
    if (this.flushes.isBusy || this.notices.isHolding || this.hasWaitingRequests) return true;
    return this.components.isBusy || this.consistentSnapshots.isBusy;
  }

  /** Takes in what has happened since the last turn: flushes that became durable, and the peers' messages. */
  private stepInbox(kind: TurnKind, nowMs: number): void {
    if (kind.isFull) for (const group of this.hosts) group.raft.beginTurn(nowMs);
    this.flushes.release();
    const inbox = this.inbox;
    this.inbox = [];
    for (const { peer, message } of inbox) {
      this.lastHeardAtMs.set(peer, nowMs);
      this.deliver(peer, message, nowMs);
    }
    this.turns.lap("inbox");
  }

  private deliver(peer: ReplicaId, message: PeerMessage, nowMs: number): void {
    if (message.type === "disk") this.reports.heardDisk(peer, message, nowMs);
    else if (message.type === "health") this.health.heard(peer, message);
    else if (message.type === "progress") this.progress.heard(peer, message.positions);
    else if (message.type === "features") this.heardLevel(peer, message.level);
    else if (message.type === "memoryShort") this.memory.heard(peer, nowMs, message.holders);
    else if (message.type === "places") this.gossip.heard(message.places);
    else if (message.type === "shardReport") this.heardShard(peer, message, nowMs);
    else if (message.type === "inSync") this.shards.health.heard(message, nowMs);
    else if (message.type === "remnant") this.shards.health.heardRemnant(peer, message, nowMs);
    else if (message.type === "consistentSnapshot") this.consistentSnapshots.receive(peer, message, nowMs);
    else if (isForComponent(message)) this.stepComponent(peer, message, nowMs);
    else this.stepGroup(peer, message, nowMs);
  }

  private heardLevel(peer: ReplicaId, level: number): void {
    this.features.heard(peer, level);
    this.health.greeted(peer);
  }

  private heardShard(peer: ReplicaId, report: ShardReport, nowMs: number): void {
    this.shards.heard(peer, report, nowMs);
    const shard = this.groups.get(report.group);
    if (shard !== undefined && this.shards.leaderOutside(shard) !== undefined) this.wake();
  }

  private stepComponent(peer: ReplicaId, message: ComponentMessage, nowMs: number): void {
    if (this.components.needsControlGroup(message)) this.address(CONTROL_GROUP, nowMs);
    this.components.receive(peer, message);
  }

  private stepGroup(peer: ReplicaId, message: GroupMessage, nowMs: number): void {
    const group = groupOf(message) ?? CONTROL_GROUP;
    if (this.groups.has(group)) this.notices.received(peer, message);
    const isHeard = message.type !== "raft" || this.groups.get(group)?.enterGeneration(message.message.term) === true;
    if (isHeard) this.address(group, nowMs)?.receive(peer, message);
  }

  /** Makes the group take part in this turn. */
  private address(id: GroupId, nowMs: number): AnyGroup | undefined {
    const group = this.groups.get(id);
    if (group === undefined || this.addressed.includes(group)) return group;
    this.addressed.push(group);
    group.raft.beginTurn(nowMs);
    return group;
  }

  private stepTimers(kind: TurnKind, nowMs: number): void {
    if (kind.isTick) this.tickGroups(nowMs);
    if (kind.isFull) {
      this.consistentSnapshots.turn(nowMs);
      const hasDiskChange = this.reports.takeDiskChange();
      if (kind === turnKinds.tidyTick) this.tidy(nowMs);
      else if (hasDiskChange || this.health.hasNewLink) {
        this.health.update(nowMs);
        for (const group of this.hosts) group.checkHealth(nowMs);
      }
    } else if (this.health.hasNewLink) this.wake();
    if (kind.isTick) this.components.tick();
  }

  private tickGroups(nowMs: number): void {
    this.flushes.tick();
    const beats = this.ticks.isBeatDue(nowMs);
    let timeoutInMs = Number.POSITIVE_INFINITY;
    for (const group of this.hosts) {
      group.tick(nowMs, beats);
      if (!group.isOutside) timeoutInMs = Math.min(timeoutInMs, group.raft.timeoutInMs);
    }
    this.ticks.ticked(nowMs, timeoutInMs);
  }

  /** Housekeeping that is not latency-sensitive. */
  private tidy(nowMs: number): void {
    this.reports.tick(nowMs);
    this.health.update(nowMs);
    for (const group of this.hosts) group.tidy(nowMs);
    keepReplayBudget(
      this.hosts.map(({ snapshots }) => snapshots),
      nowMs,
    );
    this.shards.tick(nowMs);
    this.gossip.tick(nowMs);
  }

  /**
   * Returns the groups that may have effects: all of them in a full turn or a tick, and otherwise only those that got a
   * message.
   */
  private takeVisited(kind: TurnKind): readonly AnyGroup[] {
    const visited = kind === turnKinds.routine ? this.addressed : this.hosts;
    this.addressed = [];
    return visited;
  }

  /** Lets the groups and components act on their waiting requests. */
  private pump(groups: readonly AnyGroup[], kind: TurnKind, nowMs: number): void {
    for (const group of groups) group.pump(nowMs);
    if (kind.isTick) this.hasWaitingRequests = groups.some(isWaiting);
    this.components.turn(kind, nowMs);
    if (kind.isFull) this.reports.sendDue(nowMs);
  }

  /** Puts the messages that may leave now into frames, and the other effects into the next flush. */
  private collectEffects(groups: readonly AnyGroup[], nowMs: number): void {
    // Delay appends to followers that the majority does not need, but only while the disk is fast enough to sync on the
    // loop. A slow disk already makes large batches, and a commit then gains more from whichever follower is fastest.
    const mayWait = this.flushes.isBlocking ? this.notices.mayWait : undefined;
    for (const group of groups) {
      const effects = group.raft.takeEffects(nowMs, mayWait);
      if (group.raft.leads?.hasMoreToSend === true) this.wake();
      if (effects === NO_EFFECTS) continue;
      for (const message of effects.immediate) this.send(message.to, { type: "raft", message });
      for (const read of effects.readsReady) group.readReady(read.id, read.index);
      for (const id of effects.readsFailed) group.readFailed(id);
      // The group has nothing to write, so it need not join this flush. An earlier flush covers all its records.
      if (onlySends(effects)) continue;
      if (group.isRefilled(effects.entries.length)) this.events.repaired(group.group, group.raft.log.lastIndex);
      for (const chunk of effects.chunksToSend) this.chunks.add({ ...chunk, group: group.group });
      this.flushes.add(group, effects);
      group.handleSnapshots(effects);
    }
    this.components.joinFlush(this.flushes.next, nowMs);
  }

  /** @param ended the phase that has just ended, for the turn's timing */
  private sendFrames(ended: TurnPhase): void {
    this.turns.lap(ended);
    this.frames.sendUrgent();
    this.turns.lap("send");
  }

  private apply(groups: readonly AnyGroup[], kind: TurnKind): void {
    const { turns, statistics } = this;
    const { appliedEntries } = statistics;
    // Busy groups share the turn's time for applying. Otherwise nine groups that take 8 ms each would delay heartbeats
    // by 72 ms.
    let applying = 0;
    for (const group of groups) if (group.isApplying) applying++;
    const fraction = 1 / Math.max(1, applying);
    for (const group of groups) {
      if (!group.apply(fraction)) this.wake();
    }
    this.components.applied();
    turns.lap("apply");
    this.frames.sendUrgent();
    this.sendChunks();
    turns.lap("send");
    if (kind.isFull || statistics.appliedEntries > appliedEntries) this.followMembers();
  }

  /** Sends each snapshot chunk in its own frame after the others, so that it does not delay heartbeats and appends. */
  private sendChunks(): void {
    if (this.chunks.isEmpty) return;
    for (const chunk of this.chunks.next()) {
      const message = this.groups.get(chunk.group)?.snapshotChunk(chunk);
      if (message !== undefined) this.frames.sendNow(chunk.to, { type: "raft", message });
    }
    if (!this.chunks.isEmpty) this.wake();
  }

  /**
   * Updates the network and the disk watch after a change of membership. The peers are the members of the control group
   * (rule R6), but this node counts as a sole voter if it is the only voter of any group.
   */
  private followMembers(): void {
    let control: Members | undefined;
    let isAlone = false;
    let isUnknown = false;
    for (const group of this.groups.values()) {
      const members = group.followMembers();
      if (group.group === CONTROL_GROUP) control = members;
      // Check the shards too, and not only the control group. Otherwise a shard's only voter would discard a damaged
      // log, expecting a repair from the control group's other voters, and the shard would be lost.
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
    const { network } = this.deps;
    network.follow(members);
    for (const replica of members.replicas.keys()) if (replica !== this.self) this.frames.open(replica);
    for (const peer of this.frames.peers()) {
      if (members.replicas.has(peer) || network.isConnected(peer)) continue;
      this.frames.close(peer);
      this.reports.forget(peer);
      this.progress.forget(peer);
      this.announcements.delete(peer);
      this.features.forget(peer);
    }
  }

  get log(): WriteAheadLog {
    return this.deps.log;
  }

  get snapshots(): SnapshotDependencies {
    return this.deps.snapshots;
  }

  addGroup(group: AnyGroup): void {
    this.groups.set(group.group, group);
    this.hosts = this.allGroups();
    this.followMembers();
  }

  /** @returns a function that removes the component again */
  addComponent<Type extends ComponentMessage["type"]>(component: LoopComponent<Type>): () => void {
    return this.components.add(component);
  }

  /**
   * Discards this node's log and state of a group that it has left, or that was revived in a newer generation after
   * losing its majority.
   */
  renew(group: GroupId): void {
    const host = this.groups.get(group);
    assert(host !== undefined, "only a hosted group can be renewed");
    this.groups.set(group, host.renewed());
    this.hosts = this.allGroups();
    this.addressed = [];
    this.wake();
    // Drop the group's messages that wait for a flush, because they refer to entries that were just discarded.
    this.flushes.dropDeferred(group);
  }

  peers(): Iterable<ReplicaId> {
    return this.frames.peers();
  }

  group(group: GroupId): AnyGroup | undefined {
    return this.groups.get(group);
  }

  allGroups(): AnyGroup[] {
    return [...this.groups.values()];
  }

  nowMs(): number {
    return this.deps.clock.monotonicMs();
  }

  announced(replica: ReplicaId): NodeFacts | undefined {
    return replica === this.self ? this.deps.node?.() : this.announcements.get(replica);
  }

  isConnected(peer: ReplicaId): boolean {
    return this.deps.network.isConnected(peer);
  }

  heardAtMs(peer: ReplicaId): number {
    return this.lastHeardAtMs.get(peer) ?? 0;
  }

  resetConnection(peer: ReplicaId): void {
    this.deps.network.reset?.(peer);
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
    this.frames.add(peer, message);
  }

  onFrame(peer: ReplicaId, frame: Uint8Array): boolean {
    // Copy the frame: entries keep views into it, and the network reuses its buffer after this call.
    const messages = readPeerMessages(frame.slice());
    if (messages === undefined) return false;
    if (this.heldPeers.ignores(peer, messages)) return true;
    this.memory.received(frame.length);
    for (const message of messages) {
      if (message.type === "raft" && message.message.from !== peer) return false;
      this.inbox.push({ peer, message });
      if (!isRoutine(message)) this.isFullTurnDue = true;
    }
    this.deps.scheduler.requestTurn();
    return true;
  }

  onConnected(peer: ReplicaId, node: NodeFacts): void {
    this.announcements.set(peer, node);
    // The peer may be in no local configuration yet. A leader with a newer configuration still needs replies.
    this.frames.open(peer);
    this.reports.connected(peer);
    this.shards.connected();
    for (const group of this.groups.values()) group.peerConnected(peer);
    this.components.connected(peer);
    this.clusterChanged();
  }

  onDisconnected(peer: ReplicaId): void {
    this.announcements.delete(peer);
    this.chunks.forget(peer);
    this.disk.forget(peer);
    this.health.forget(peer);
    this.features.forget(peer);
    this.heldPeers.forget(peer);
    this.components.disconnected(peer);
    if (this.members?.replicas.has(peer) === false) this.frames.close(peer);
    for (const group of this.groups.values()) group.peerDisconnected(peer);
    this.clusterChanged();
  }

  /** Called when a leader, a configuration or a connection has changed. */
  clusterChanged(): void {
    this.ticks.clusterChanged(this.nowMs());
    this.wake();
  }

  /** Requests a turn that visits every group and component. */
  wake(): void {
    this.isFullTurnDue = true;
    this.deps.scheduler.requestTurn();
  }

  /** Requests a turn for the components only. */
  wakeComponents(): void {
    this.components.wake();
    this.deps.scheduler.requestTurn();
  }

  /** Requests a tick outside the schedule, for a host that moves the clock itself and calls {@link turn}. */
  tick(): void {
    this.isTickDue = true;
    this.wake();
  }

  stop(): void {
    this.stopped = true;
  }
}

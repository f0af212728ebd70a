/**
 * This folder connects one Raft group to the engine. The pure Raft core is in `src/core/raft/`. `create-group.ts`
 * recovers a group from disk, and `GroupHost` owns all its parts. docs/internals/architecture.md follows a request.
 *
 * A client's command is an *operation*. Each attempt to get it into the log is a *proposal*, and what the state machine
 * emits for it is an *outcome*. An operation passes through four files:
 *
 * 1. `ingress.ts` numbers the operation, and retries it until it has an outcome. The state machine deduplicates.
 * 2. `router.ts` takes the proposal to the leader, which may be this node.
 * 3. `replica.ts` hands it to the leader's Raft, if the disks have room (`group-disks.ts`).
 * 4. `applier.ts` applies the committed entry on every replica. The router returns the outcome to the ingress.
 *
 * A read appends nothing. It waits at a *read barrier* until this node has applied the leader's commit index
 * (`read-barriers.ts`). A node that is not a voter of a shard is *outside* it, and cannot rely on a local replica. The
 * leader *relays* that node's outcomes (`outcome-relay.ts`) and answers its reads (`queries.ts`).
 *
 * The other files change the membership (`membership.ts`), the leader (`transfers.ts`) and the feature level
 * (`feature-levels.ts`, `leader-entries.ts`), or stop a faulty replica (`apply-journal.ts`, `state-agreement.ts`).
 */
import { isServed } from "../../../core/kernel/feature-level.ts";
import { generationOf } from "../../../core/raft/group-generation.ts";
import type { ChunkOrder, Effects } from "../../../core/raft/outbox.ts";
import type { FlushMark, Raft } from "../../../core/raft/raft.ts";
import type { GroupId, ReplicaId, Snapshot, SnapshotChunk } from "../../../core/raft/types.ts";
import { Successors } from "../health/successors.ts";
import type { GroupMessage } from "../peer-messages.ts";
import { GroupSnapshots } from "../snapshots/group-snapshots.ts";
import { LaggingReplicas } from "../snapshots/lagging-replicas.ts";
import type { SnapshotMark } from "../snapshots/snapshot-marks.ts";
import type { SnapshotPace } from "../snapshots/snapshot-points.ts";
import { StateCaptures } from "../snapshots/state-captures.ts";
import { Applier } from "./applier.ts";
import type { ApplyJournal } from "./apply-journal.ts";
import { GroupDisks } from "./group-disks.ts";
import type { GroupDependencies } from "./group-dependencies.ts";
import type { GroupStop } from "./group-stop.ts";
import type { Ingress } from "./ingress.ts";
import { LeaderEntries } from "./leader-entries.ts";
import { type Members, MembersInForce } from "./members.ts";
import type { MembershipChange } from "./membership-change.ts";
import { Membership, type MembershipDone, type MembershipDependencies } from "./membership.ts";
import type { Answered } from "./queries.ts";
import type { BarrierDone, ReadBarriers } from "./read-barriers.ts";
import { GroupReplica } from "./replica.ts";
import { Router } from "./router.ts";
import { type ExchangeDependencies, StateExchange } from "./state-agreement.ts";
import type { StateMachine } from "./state-machine.ts";
import type { TransferResult, Transfers } from "./transfers.ts";

export interface ApplyOptions<Command, Result> {
  /** Creates an empty host for the same group; see {@link GroupHost.renewed}. */
  readonly renew: (before: GroupHost<Command, Result>) => GroupHost<Command, Result>;
  readonly journal: ApplyJournal;
  /** The number of entries between state-hash comparisons. Must be the same on all replicas. */
  readonly stateHashEvery: number;
  readonly snapshotPace: SnapshotPace;
}

/** A group of any kind. The engine never inspects commands or results. */
// oxlint-disable-next-line typescript/no-explicit-any -- existential type: Command and Result differ by group
export type AnyGroup = GroupHost<any, any>;

const EMPTY = new Uint8Array(0);

/**
 * One Raft group on one node. The host connects the pure Raft core and the state machine to the engine, which calls
 * `receive`, `tick`, `pump`, `persisted` and `apply` in its turns.
 *
 * Every node has a host for every group. A host normally serves from its own replica. It is *outside* while the node is
 * not a voter of the shard, and then relies on the leader for results. It is *stopped* after a {@link GroupStop}, and
 * then votes and replicates but no longer applies.
 */
export class GroupHost<Command, Result> {
  private seenTerm = 0;
  private seenLeader: ReplicaId = 0;
  /** The most recent known leader. Unlike `seenLeader`, it is not reset during elections. */
  private lastLeader: ReplicaId = 0;
  readonly disks: GroupDisks;
  private readonly successors: Successors;
  private readonly entries: LeaderEntries;
  private readonly router: Router<Command, Result>;
  private refilling: boolean;
  /** Whether the snapshots of the host that this one replaced still have to be deleted. */
  private hasLeftovers = false;
  private readonly applier: Applier<Result>;
  readonly snapshots: GroupSnapshots;
  private readonly lagging: LaggingReplicas;
  private readonly exchange: StateExchange;
  private readonly captures: StateCaptures;
  private readonly membership: Membership;
  private readonly inForce: MembersInForce;
  private members: Members;
  /**
   * The position in `voters` of the last node to which this replica, after it stopped, tried to transfer leadership.
   */
  private lastTargetIndex = 0;

  constructor(
    readonly group: GroupId,
    readonly raft: Raft,
    readonly machine: StateMachine<Result>,
    readonly ingress: Ingress<Command, Result>,
    barriers: ReadBarriers,
    private readonly transfers: Transfers,
    private readonly deps: GroupDependencies,
    private readonly options: ApplyOptions<Command, Result>,
  ) {
    const { journal, stateHashEvery: every, snapshotPace: pace } = options;
    this.inForce = new MembersInForce(raft);
    this.members = this.inForce.current;
    this.disks = new GroupDisks(deps.self, deps.disk);
    this.successors = new Successors(raft, deps);
    this.entries = new LeaderEntries(raft, machine, this.disks, deps);
    const replica = new GroupReplica(group, raft, machine, this.disks, this.entries, deps);
    this.router = new Router(ingress, barriers, replica, deps);
    this.lagging = new LaggingReplicas(group, raft, this.router, deps);
    this.refilling = raft.repairing;
    const link: Pick<ExchangeDependencies, "group" | "self" | "send"> = {
      group,
      self: deps.self,
      send: (peer, message) => deps.send(peer, message),
    };
    this.exchange = new StateExchange({
      ...link,
      formula: machine.stateHashFormula,
      every,
      onDecided: (stop) => this.applier.stop(stop),
    });
    this.captures = new StateCaptures({ ...link, machine, pace });
    this.applier = new Applier({
      group,
      log: raft.log,
      machine,
      journal,
      stateHashEvery: every,
      supportedLevel: deps.features.own,
      onOutcome: this.router.deliverOutcome,
      onHashDue: (index) => this.exchange.announce(index, machine.stateHash(), raft.log.commitIndex),
      onApplied: (entry) => this.snapshots.applied(entry),
      onStopped: (stop) => this.stop(stop),
      nowMs: () => deps.nowMs(),
    });
    this.follow(this.members);
    this.membership = new Membership(raft, this.membershipDependencies(), ingress.identity);
    const { log, snapshots, statistics } = deps;
    this.snapshots = new GroupSnapshots({
      group,
      self: deps.self,
      captures: this.captures,
      raft,
      machine,
      log,
      pace,
      statistics,
      ...snapshots,
      appliedBytes: () => this.applier.appliedBytes,
      nowMs: () => deps.nowMs(),
      wake: () => deps.wake(),
      isOutside: () => this.isOutside,
      news: (news) => deps.snapshotEvent(group, news),
      requestPoint: (after) => this.requestPoint(after),
      lagging: this.lagging,
      jumped: () => this.jumped(),
      failed: (error) => deps.fail(error),
    });
  }

  /** Picks up configuration changes and returns the members. The object is the same until they change. */
  followMembers(): Members {
    const { current } = this.inForce;
    if (current.configuration !== this.members.configuration) {
      this.deps.statistics.configurationChanges++;
      this.deps.clusterChanged();
      this.follow(current);
    }
    this.members = current;
    return current;
  }

  /** Whether entries are waiting to be applied or a snapshot is being installed. */
  get isApplying(): boolean {
    return this.applier.hasMore || this.raft.snapshots.isInstalling;
  }

  /** Whether {@link pump} or {@link apply} may have something to do. */
  get hasWork(): boolean {
    return (
      this.isWaiting || this.router.isReading || this.isApplying || this.snapshots.isEncoding || this.entries.isTimeDue
    );
  }

  /**
   * Whether a request is unanswered and may have to be sent again. Requests that wait in a lock's queue do not count.
   */
  get isWaiting(): boolean {
    return this.router.isWaiting || this.membership.hasWork;
  }

  get isBuildingSnapshot(): boolean {
    return this.snapshots.isBusy;
  }

  /** Why this replica has stopped applying and serving, or undefined if it has not. */
  get stopped(): GroupStop | undefined {
    return this.applier.stopped;
  }

  /**
   * Counts entries written while a damaged log is being repaired.
   *
   * @returns whether the repair has just finished
   */
  isRefilled(entries: number): boolean {
    if (!this.refilling) return false;
    this.deps.statistics.refilledEntries += entries;
    this.refilling = this.raft.repairing;
    return !this.refilling;
  }

  /** Successful comparisons of the state hash with a majority's (rule R8). */
  get stateChecks(): { readonly checks: number; readonly agreedIndex: number } {
    return this.exchange.agreement;
  }

  receive(peer: ReplicaId, message: GroupMessage): void {
    switch (message.type) {
      case "raft":
        this.raft.step(message.message);
        this.noticeLeader();
        return;
      case "proposals":
      case "refused":
      case "follow":
      case "outcomes":
      case "readRequest":
      case "readReply":
      case "query":
      case "answer":
        this.router.receive(peer, message);
        return;
      case "stateHash":
        this.exchange.heard(peer, message);
        this.captures.exchange.heard(peer, message);
        return;
      case "pointRequest":
        this.proposePoint(message.after);
        return;
      case "writePause":
        this.lagging.pause(message.pauseMs);
        return;
      case "snapshotLag":
        this.lagging.heard(peer, message);
        return;
      case "suspension":
        this.lagging.heardOfSuspension(peer);
        return;
      case "transferRequest":
        this.transferFor(peer, message.id, message.to);
        return;
      case "membershipRequest":
        this.membership.handleQuery(peer, message, this.deps.nowMs());
        return;
      case "membershipReply":
        this.membership.answered(message, this.deps.nowMs());
        return;
      case "transferRefused":
        this.transfers.refused(message.id, message.reason);
        return;
    }
  }

  /** @param beats whether this replica, if it leads, sends its heartbeats in this tick */
  tick(nowMs: number, beats: boolean): void {
    this.raft.tick(nowMs, beats, this.isOutside);
    this.noticeLeader();
  }

  /** Housekeeping that is not latency-sensitive. Runs less often than {@link tick}. */
  tidy(nowMs: number): void {
    this.lagging.tick(nowMs);
    this.checkHealth(nowMs);
    this.router.sweep(nowMs);
    this.transfers.sweep(nowMs);
    this.membership.tick(nowMs);
    this.snapshots.tick(nowMs, this.stopped === undefined);
    if (this.stopped !== undefined) this.tickStopped(nowMs);
    else this.entries.raiseFeatureLevel(this.group);
  }

  /**
   * Makes a leader react to full disks, its own or its peers' (rule D9), and hand over if it is unhealthy (rule R10).
   */
  checkHealth(nowMs: number): void {
    if (this.raft.role !== "leader") return;
    this.disks.check(this.raft, this.lagging.isSuspended);
    const to = this.successors.healthier(nowMs);
    if (to !== 0) this.handOver(to, nowMs, () => {});
  }

  peerConnected(peer: ReplicaId): void {
    // Messages sent while the peer was disconnected were dropped.
    this.raft.disconnected(peer);
    this.exchange.connected(peer);
    this.captures.exchange.connected(peer);
    if (peer === this.raft.leader) this.membership.leaderChanged(this.deps.nowMs());
    this.router.connected(peer, this.deps.nowMs());
  }

  peerDisconnected(peer: ReplicaId): void {
    this.raft.disconnected(peer);
    this.router.disconnected(peer);
  }

  readBarrier(nowMs: number, done: BarrierDone): void {
    this.router.readBarrier(nowMs, done);
  }

  /** Whether this node is not a voter of the group. */
  get isOutside(): boolean {
    return this.router.isOutside;
  }

  /**
   * Whether this node must ask the leader about the state, because it is not a voter, or its replica gets no entries
   * until its snapshots catch up.
   */
  get isRelayed(): boolean {
    return this.router.isRelayed;
  }

  /** Queries the state on the leader; see {@link StateMachine.answer}. */
  query(query: Uint8Array, nowMs: number, done: Answered): void {
    this.router.query(query, nowMs, done);
  }

  /** Whether this node is not a voter of the group and has a log that can be discarded now. */
  get canForget(): boolean {
    const { log, snapshots } = this.raft;
    return this.isOutside && log.lastIndex > 0 && snapshots.receiving === undefined && this.canReset;
  }

  /** Whether the state can be reset: no snapshot work or query is in progress. */
  private get canReset(): boolean {
    const isBusy = this.snapshots.isBusy || this.snapshots.hasMarks || this.raft.snapshots.isInstalling;
    return !isBusy && !this.router.hasOpenQueries && this.machine.reset !== undefined;
  }

  /**
   * Discards the log and state if a message comes from a later *generation* of the group. A lost shard is revived in a
   * new generation, whose log may contradict this replica's.
   *
   * @param term the message's term, whose high part is the generation
   * @returns false if they cannot be discarded yet; the caller drops the message, and Raft resends it
   */
  enterGeneration(term: number): boolean {
    const { raft } = this;
    if (generationOf(term) <= generationOf(raft.term) || raft.log.lastIndex === 0) return true;
    if (!this.canReset) return false;
    this.router.failReads();
    this.deps.renew(this.group);
    return true;
  }

  /**
   * Returns an empty host to replace this one. The log and state are discarded, but the term, the vote and the position
   * of the log's end are kept. If the node rejoins, it acts as a replica that lost all its entries (rule D7). If it
   * forgot its vote, it could rejoin under the same id and vote for another candidate in the same term.
   */
  renewed(): GroupHost<Command, Result> {
    this.snapshots.close();
    const next = this.options.renew(this);
    next.hasLeftovers = true;
    return next;
  }

  /** Called when the flush with this mark, and every earlier one, is durable. */
  persisted(mark: FlushMark): void {
    this.raft.persisted(mark);
    // The reset of the log is now durable, so recovery no longer needs the old snapshots.
    if (this.hasLeftovers) this.deps.snapshots.store.forget(this.group);
    this.hasLeftovers = false;
  }

  /**
   * Reserves a snapshot of the state at exactly this entry. That fails if this replica has already applied a later
   * entry.
   */
  markSnapshot(index: number, term: number): SnapshotMark {
    return this.snapshots.mark(index, term);
  }

  /** Holds all requests back for a backup (rule M3). @returns false unless this replica leads and is not paused yet */
  pauseWrites(): boolean {
    return this.stopped === undefined && isServed(this.machine.featureLevel) && this.raft.pause();
  }

  resumeWrites(): void {
    this.raft.resume();
    this.router.proposeHeld();
  }

  /**
   * Asks the leader, local or remote, to transfer leadership. Calls `done` once.
   *
   * @param to the target, or 0 for the voter that can take over soonest
   */
  transferLeadership(to: ReplicaId, nowMs: number, done: (end: TransferResult) => void): void {
    const { leader } = this.raft;
    if (leader === this.deps.self) this.handOver(to, nowMs, done);
    else if (leader === 0 || !this.deps.isConnected(leader)) done("notLeader");
    else {
      const id = this.transfers.add(to, nowMs, done);
      if (id !== undefined) this.deps.send(leader, { type: "transferRequest", group: this.group, id, to });
    }
  }

  /** Asks the leader, local or remote, for a membership change. Calls `done` once. */
  changeMembers(change: MembershipChange, nowMs: number, done: MembershipDone): void {
    this.membership.request(change, nowMs, done);
  }

  /**
   * Proposes or forwards pending requests. The entry that advances lease time is proposed last, so that this turn's
   * keepalives renew their leases before it can expire them (rule T2).
   */
  pump(nowMs: number): void {
    if (this.stopped !== undefined) return;
    this.router.pump(nowMs);
    if (this.raft.role === "leader") this.entries.proposeTime();
  }

  /**
   * @param fraction this group's fraction of the turn's budget, 0…1 (rule D10)
   * @returns false if another turn is needed, because work remains or an entry that advances lease time is due
   */
  apply(fraction: number): boolean {
    const { log } = this.raft;
    const before = log.appliedIndex;
    this.applier.run(fraction);
    this.deps.statistics.appliedEntries += log.appliedIndex - before;
    this.router.flushOutcomes();
    const isSettled = this.snapshots.proceed(fraction);
    if (log.appliedIndex > before) log.evictSpent(this.raft.leads?.replicatedIndex ?? log.lastIndex);
    log.trimCache();
    this.router.releaseReads(log.appliedIndex);
    // Reply in this turn: a node that asked for its own removal is disconnected when the turn ends.
    if (this.membership.hasWork) this.membership.carryOut(this.deps.nowMs());
    const isTimeDue = this.stopped === undefined && this.entries.isTimeDue;
    return isSettled && !this.applier.hasMore && !isTimeDue;
  }

  /** Carries out the effects for incoming snapshots. The engine sends outgoing chunks. */
  handleSnapshots(effects: Effects): void {
    this.snapshots.carryOut(effects);
  }

  /** Called when a chunk of an incoming snapshot is durable, or could not be written. See `PieceStored`. */
  snapshotStored(error: Error | undefined, snapshot: Snapshot, bytes: number): void {
    this.snapshots.stored(error, snapshot, bytes);
  }

  /** Reads a chunk into a message. Returns undefined if the snapshot is gone or leadership has changed. */
  snapshotChunk({ to, term, snapshot, offset, bytes: length }: ChunkOrder): SnapshotChunk | undefined {
    const { raft, group, deps } = this;
    if (raft.role !== "leader" || raft.term !== term) return undefined;
    const bytes = length === 0 ? EMPTY : this.snapshots.read(snapshot, offset, length);
    if (bytes === undefined) return undefined;
    deps.statistics.snapshotBytesSent += length;
    return { type: "snapshotChunk", group, from: deps.self, to, term, snapshot, offset, bytes };
  }

  readReady(id: number, index: number): void {
    this.router.readEnded(id, index);
  }

  readFailed(id: number): void {
    this.router.readEnded(id, 0);
  }

  private follow({ configuration }: Members): void {
    this.exchange.follow(configuration);
    this.captures.exchange.follow(configuration);
    this.disks.follow(configuration);
  }

  private membershipDependencies(): MembershipDependencies {
    const { deps, group, machine } = this;
    return {
      self: deps.self,
      group,
      features: deps.features,
      featureLevel: () => machine.featureLevel,
      send: (peer, message) => deps.send(peer, message),
      isConnected: (peer) => deps.isConnected(peer),
      announced: (replica) => deps.announced(replica),
      announcesLeaving: () => deps.shards.announcesLeaving(group),
      mayLeave: (replica, isLost) => deps.shards.mayLeave(group, replica, isLost),
      acceptLoss: (shard) => deps.shards.acceptLoss(shard),
      promotesLearners: () => deps.shards.promotesLearners(group),
      giveWay: () => {
        const to = this.successors.best();
        if (to !== 0) this.handOver(to, deps.nowMs(), () => {});
        return to !== 0;
      },
    };
  }

  private requestPoint(after: number): void {
    const { raft, deps, group } = this;
    if (raft.leader === deps.self) this.proposePoint(after);
    else deps.send(raft.leader, { type: "pointRequest", group, after });
  }

  private proposePoint(after: number): void {
    if (this.stopped === undefined && after >= this.snapshots.pointIndex) this.entries.proposePoint(after);
  }

  /** Called when a snapshot from the leader has replaced the state. */
  private jumped(): void {
    this.applier.jumped();
    if (this.stopped === undefined) this.router.snapshotInstalled(this.deps.nowMs());
  }

  private stop(stop: GroupStop): void {
    this.raft.avoidLeading();
    this.router.stop();
    this.deps.groupStopped(this.group, stop);
  }

  private tickStopped(nowMs: number): void {
    if (this.stopped?.reason === "split") this.exchange.repeat(nowMs);
    const { raft, deps } = this;
    const { voters } = raft.configuration;
    if (raft.role !== "leader" || raft.transferee !== 0) return;
    // Try the voters in rotation, because one that has also stopped will not take over.
    this.lastTargetIndex = (this.lastTargetIndex + 1) % voters.length;
    const target = voters[this.lastTargetIndex] ?? 0;
    if (target !== deps.self && deps.isConnected(target)) raft.transferTo(target);
  }

  private transferFor(peer: ReplicaId, id: number, to: ReplicaId): void {
    this.handOver(to, this.deps.nowMs(), (end) => {
      // A success needs no reply, because the peer that asked for the transfer will see the new leader.
      if (end === "transferred") return;
      this.deps.send(peer, { type: "transferRefused", group: this.group, id, reason: end });
    });
  }

  private handOver(to: ReplicaId, nowMs: number, done: (end: TransferResult) => void): void {
    const { raft, deps } = this;
    const before = raft.transferee;
    const target = to !== 0 ? to : before !== 0 ? before : this.successors.best();
    if (raft.role !== "leader") done("notLeader");
    else if (to === deps.self) done("transferred");
    else if (target === 0 || !deps.isConnected(target)) done("unreachable");
    else {
      const start = raft.transferTo(target);
      if (start !== "started") done(start === "unknown" ? "notVoter" : start);
      else {
        if (before === 0) this.transfers.begun();
        if (before === 0) deps.handingOver(this.group, raft.term, target);
        this.transfers.add(to, nowMs, done);
      }
    }
  }

  private noticeLeader(): void {
    const { term, leader } = this.raft;
    if (term === this.seenTerm && leader === this.seenLeader) return;
    if (leader !== 0) {
      this.transfers.leads(leader, this.lastLeader);
      this.lastLeader = leader;
    }
    if (leader !== this.seenLeader && leader !== 0) this.deps.statistics.leaderChanges++;
    this.seenTerm = term;
    this.seenLeader = leader;
    this.entries.leaderChanged(this.deps.nowMs());
    this.deps.leaderChanged(this.group, term, leader, this.raft.wasHandedOver);
    if (leader === 0) return;
    const nowMs = this.deps.nowMs();
    this.membership.leaderChanged(nowMs);
    this.router.resend(nowMs);
  }
}

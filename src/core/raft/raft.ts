import { assert, unreachable } from "../kernel/assert.ts";
import { accepted, answerToLowerTerm, refused } from "./replies.ts";
import { Ballot, Election, isCandidate, successionTimeoutMs } from "./election.ts";
import { encodeConfiguration } from "./configuration.ts";
import { firstTermOf } from "./group-generation.ts";
import {
  Leadership,
  type MayWait,
  type Proposed,
  type ProposedConfiguration,
  type TransferStart,
} from "./leadership.ts";
import { LeaseTime } from "./lease-time.ts";
import type { RaftLog } from "./log.ts";
import type { FollowerView } from "./progress.ts";
import type { RaftOptions } from "./options.ts";
import { type Effects, Outbox } from "./outbox.ts";
import { RevertedError } from "./reverted-error.ts";
import type { ReadId } from "./rounds.ts";
import { Snapshots } from "./snapshots.ts";
import type {
  AppendRequest,
  Configuration,
  Entry,
  EntryKind,
  Floor,
  HardState,
  Heartbeat,
  Message,
  PreVoteRequest,
  ReplicaId,
  Role,
  TimeoutNow,
  VoteRequest,
} from "./types.ts";

/** The state that a flush covers, captured when it starts. Pass it to {@link Raft.persisted} when it is durable. */
export interface FlushMark {
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly hardStateChanges: number;
}

/** The election timeout multiplier for a replica that should avoid leading. */
const RELUCTANT_TIMEOUT_FACTOR = 4;
/** A leader is overdue after this many heartbeat intervals of silence. An election timeout has at least three. */
const OVERDUE_HEARTBEATS = 1.5;

/**
 * One replica of a Raft group, as a pure state machine without I/O or clocks. The host feeds it messages
 * ({@link step}), time ({@link tick}), proposals and completed writes ({@link persisted}). In each turn the host calls
 * {@link takeEffects} and carries out the returned {@link Effects}.
 *
 * A replica starts as a *follower*. When its election timer expires it becomes a *candidate* and runs a pre-vote, which
 * changes no term (rule R1). If a majority agrees, it increments its term and runs the real {@link Election}. The
 * winner is the *leader*, and a {@link Leadership} holds its state for that term. A replica becomes a follower again
 * when it enters a higher term, loses an election, fails a quorum check or is removed.
 *
 * In every role, {@link Ballot} holds the term and vote, {@link RaftLog} the entries, {@link Snapshots} the snapshot
 * state and {@link LeaseTime} the group's clock.
 */
export class Raft {
  private readonly ballot: Ballot;
  private currentRole: Role = "follower";
  /** Whether this replica should lead only if no other replica can. */
  private reluctant = false;
  private knownLeader: ReplicaId = 0;
  private handedOver = false;
  private election: Election | undefined;
  private leadership: Leadership | undefined;
  private readonly outbox: Outbox;
  readonly self: ReplicaId;
  readonly leaseTime: LeaseTime;
  readonly snapshots: Snapshots;

  private lastTickMs: number;
  /** The time at which the current event-loop turn began. */
  private nowMs: number;
  /**
   * The election timer as of the last tick. It restarts when this replica hears a leader, grants a vote or starts an
   * election.
   */
  private electionElapsedMs = 0;
  private electionTimeoutMs: number;
  /** The time since this term's leader was last heard, as of the last tick. Infinite if there is no leader. */
  private sinceLeaderMs = Number.POSITIVE_INFINITY;

  constructor(
    private readonly options: RaftOptions,
    readonly log: RaftLog,
    hardState: HardState,
    leaseTimeMs: number,
    nowMs: number,
  ) {
    log.configurations.begin(options.configuration);
    assert(hardState.term >= log.lastTerm, "term must not be lower than the last entry's term");
    this.self = options.self;
    this.outbox = new Outbox(log.lastIndex);
    this.ballot = new Ballot(hardState, log, this.outbox);
    const initialMs = log.restarted ? log.lastLeaseTimeMs : leaseTimeMs;
    this.leaseTime = new LeaseTime(initialMs, log.lastTerm, options.maxLeaseStepMs ?? 2 * options.heartbeatIntervalMs);
    if (log.restarted) this.outbox.restart(log.compacted);
    this.snapshots = new Snapshots(options, log, this.outbox, this, () => this.leadership);
    this.lastTickMs = this.nowMs = nowMs;
    this.electionTimeoutMs = this.drawElectionTimeout();
  }

  get term(): number {
    return this.ballot.term;
  }

  get vote(): ReplicaId {
    return this.ballot.vote;
  }

  /** The position that the log must reach before this replica, which has lost entries, is repaired. */
  get floor(): Floor | undefined {
    return this.ballot.floor;
  }

  /** Whether this replica has lost entries and is under repair. See {@link Ballot}. */
  get repairing(): boolean {
    return this.ballot.repairing;
  }

  /** Whether the log, or during a repair the lost log, reaches an entry that is known to be committed. */
  reaches(index: number, term: number): boolean {
    return this.ballot.reaches(index, term);
  }

  /**
   * Called after appending entries or installing a snapshot. Ends the repair once the log has reached the lost log's
   * end.
   */
  refilled(): void {
    this.ballot.settle();
  }

  get role(): Role {
    return this.currentRole;
  }

  /** The leader of the current term, or 0 while none is known. */
  get leader(): ReplicaId {
    return this.knownLeader;
  }

  /** Whether the current election is a leadership transfer, so having no leader is expected. */
  get wasHandedOver(): boolean {
    return this.knownLeader === 0 && this.handedOver;
  }

  /** Whether this replica is the leader and its no-op has committed. */
  get established(): boolean {
    return this.leadership?.established ?? false;
  }

  /** The configuration in effect: the newest in the log, committed or not. */
  get configuration(): Configuration {
    return this.log.configurations.current.configuration;
  }

  /** See {@link Leadership.proposeConfiguration}. */
  proposeConfiguration(configuration: Configuration): ProposedConfiguration {
    return this.leadership?.proposeConfiguration(configuration) ?? "notLeader";
  }

  /** Whether a learner is ready to become a voter. Always false on a non-leader. */
  isCaughtUp(replica: ReplicaId): boolean {
    return this.leadership?.isCaughtUp(replica) ?? false;
  }

  /** See {@link Leadership.isInSync}. Always false on a non-leader. */
  isInSync(replica: ReplicaId): boolean {
    return this.leadership?.isInSync(replica) ?? false;
  }

  follower(replica: ReplicaId): FollowerView | undefined {
    return this.leadership?.follower(replica);
  }

  /** @returns "notLeader" if the caller should retry at the current or next leader */
  propose(kind: Exclude<EntryKind, "configuration">, payload: Uint8Array, reserved = false): Proposed {
    if (this.isPaused) return "notLeader";
    return this.leadership?.propose(kind, payload, reserved) ?? "notLeader";
  }

  /**
   * Whether this leader refuses proposals, and stops lease time, for a backup (rule M3). The pause ends when the leader
   * steps down.
   */
  get isPaused(): boolean {
    return this.leaseTime.paused;
  }

  /** @returns false unless this replica is an established leader that is not paused yet */
  pause(): boolean {
    if (!this.established || this.isPaused) return false;
    this.leaseTime.paused = true;
    return true;
  }

  resume(): void {
    this.leaseTime.paused = false;
  }

  /** The target of the leadership transfer in progress, or 0. */
  get transferee(): ReplicaId {
    return this.leadership?.transferee ?? 0;
  }

  /** Starts a leadership transfer. It has failed if {@link transferee} returns to 0 while this replica still leads. */
  transferTo(replica: ReplicaId): TransferStart | "notLeader" {
    return this.leadership?.transferTo(replica) ?? "notLeader";
  }

  /** The eligible voter that could take over soonest. 0 if there is none or this replica is not the leader. */
  successor(eligible: (replica: ReplicaId) => boolean): ReplicaId {
    return this.leadership?.successor(eligible) ?? 0;
  }

  /**
   * Makes this replica yield elections, because its state machine has stopped. Its vote and log remain valid. If other
   * replicas lack some of its entries, this replica must still lead long enough to replicate those entries.
   */
  avoidLeading(): void {
    this.reluctant = true;
  }

  /**
   * Continues with this replica as the only voter, after an operator has accepted the loss of the majority. The whole
   * log is kept, because entries not known here to be committed may have been acknowledged to clients elsewhere.
   *
   * @param generation higher than any generation that a replica of the group has reached
   * @returns false if the caller must retry because the disk is full or a snapshot is being installed
   */
  revive(generation: number, configuration: Configuration): boolean {
    const { self, room } = this.options;
    const term = firstTermOf(generation);
    assert(term > this.term, "new generation must start above the current term");
    assert(
      configuration.voters.length === 1 && configuration.voters[0] === self,
      "revived replica must be the only voter",
    );
    const payload = encodeConfiguration(configuration);
    if (this.snapshots.isInstalling || !room.take("configuration", payload.length)) return false;
    this.becomeFollower(term, 0);
    const { lastIndex, lastLeaseTimeMs: leaseTimeMs } = this.log;
    const entry: Entry = { index: lastIndex + 1, term, kind: "configuration", leaseTimeMs, payload };
    this.log.append(entry);
    this.outbox.append(entry);
    this.refilled();
    this.campaign("vote");
    return true;
  }

  /** Requests a read index for a linearizable read, which arrives in the effects. @returns false on a non-leader */
  read(id: ReadId): boolean {
    if (this.leadership === undefined) return false;
    this.leadership.read(id);
    return true;
  }

  /** Starts an event-loop turn. Every proposal in the turn was received before `nowMs`. */
  beginTurn(nowMs: number): void {
    this.nowMs = nowMs;
    this.leaseTime.observe(nowMs);
  }

  /**
   * Advances the timers. A pause of this process counts as at most one heartbeat interval, so queued messages are read
   * before a timer expires. The election timer of a replica that `hasLeft` the group does not run.
   */
  tick(nowMs: number, beats = false, hasLeft = false): void {
    this.beginTurn(nowMs);
    const countedMs = this.sinceTickMs;
    this.lastTickMs = nowMs;
    this.sinceLeaderMs += countedMs;
    if (this.leadership !== undefined) {
      if (!this.leadership.tick(nowMs, countedMs, beats)) this.becomeFollower(this.term, 0);
      return;
    }
    this.electionElapsedMs += hasLeft ? 0 : countedMs;
    if (this.electionInMs <= 0 && this.mayStand) this.campaign("preVote");
  }

  /**
   * The time from the last tick until this replica campaigns or checks its quorum. Infinite while heartbeats and their
   * replies arrive: one tick per heartbeat interval is then enough.
   */
  get timeoutInMs(): number {
    if (this.leadership !== undefined) return this.leadership.timeoutInMs;
    const isOverdue = this.sinceLeaderMs > OVERDUE_HEARTBEATS * this.options.heartbeatIntervalMs;
    return isOverdue && this.mayStand ? this.electionInMs : Number.POSITIVE_INFINITY;
  }

  private get electionInMs(): number {
    return this.electionTimeoutMs * (this.reluctant ? RELUCTANT_TIMEOUT_FACTOR : 1) - this.electionElapsedMs;
  }

  /**
   * The time from the last tick to the start of this turn, capped at one heartbeat interval. The next tick adds it to
   * the timers, so a timer that restarts in this turn starts at minus this value.
   */
  private get sinceTickMs(): number {
    return Math.min(Math.max(0, this.nowMs - this.lastTickMs), this.options.heartbeatIntervalMs);
  }

  /**
   * Handles a message from another replica. The sender need not be in our configuration, which may be older than the
   * candidate's or leader's (thesis §4.1).
   */
  step(message: Message): void {
    if (message.to !== this.options.self || message.from === this.options.self) return;
    if (message.term > this.term && !this.enterTerm(message)) return;
    if (message.term < this.term) {
      const answer = answerToLowerTerm(message, this.envelope(message.from));
      if (answer !== undefined) this.outbox.send(answer);
      return;
    }
    switch (message.type) {
      case "preVoteRequest":
        this.preVoteRequest(message);
        return;
      case "voteRequest":
        this.voteRequest(message);
        return;
      case "preVoteReply":
      case "voteReply":
        this.countVote(message.type === "voteReply" ? "vote" : "preVote", message.from, message.term, message.granted);
        return;
      case "append":
        this.hearLeader(message.from, message.leaseTimeMs);
        this.append(message);
        return;
      case "heartbeat":
        this.hearLeader(message.from, message.leaseTimeMs);
        this.heartbeat(message);
        return;
      case "appendReply":
        this.leadership?.appendReply(message, this.nowMs);
        return;
      case "heartbeatReply":
        this.leadership?.heartbeatReply(message, this.nowMs);
        return;
      case "timeoutNow":
        this.timeoutNow(message);
        return;
      case "snapshotChunk":
        this.hearLeader(message.from, message.snapshot.leaseTimeMs);
        this.snapshots.receive(message);
        return;
      case "snapshotReply":
        this.leadership?.snapshotReply(message, this.nowMs);
        return;
      default:
        unreachable(message);
    }
  }

  /**
   * Pauses or resumes replication to a follower with a full disk. A paused follower still receives the first entry of a
   * term.
   */
  hold(replica: ReplicaId, held: boolean): void {
    this.leadership?.hold(replica, held);
  }

  disconnected(replica: ReplicaId): void {
    this.leadership?.disconnected(replica);
  }

  /** The state that flushing the effects just taken will make durable. */
  flushMark(): FlushMark {
    return {
      lastIndex: this.log.lastIndex,
      lastTerm: this.log.lastTerm,
      hardStateChanges: this.outbox.hardStateChanges,
    };
  }

  /** Reports that a flush and all earlier ones are durable. */
  persisted(mark: FlushMark): void {
    this.outbox.persistedHardState(mark.hardStateChanges);
    this.log.markDurable(mark.lastIndex, mark.lastTerm);
    this.leadership?.advanceCommit();
  }

  /** The leader's scheduling state; undefined on a non-leader. */
  get leads(): Pick<Leadership, "hasMoreToSend" | "replicatedIndex"> | undefined {
    return this.leadership;
  }

  /**
   * Whether a message that waited for a flush may still be sent. A message from an earlier term may acknowledge entries
   * that were truncated before they were written (rule D2). For example, entry 59 of term 1 waits for a slow disk while
   * the leader of term 2 truncates it. After the flush that writes both changes, the reply to the old leader would
   * still acknowledge 59.
   */
  stillHolds(message: Message): boolean {
    return message.term >= this.term;
  }

  takeEffects(nowMs: number, mayWait?: MayWait): Effects {
    this.leadership?.replicate(nowMs, mayWait);
    if (this.leadership?.isOver === true) this.becomeFollower(this.term, 0);
    this.snapshots.proceed();
    return this.outbox.take();
  }

  /**
   * Handles a message from a higher term. Pre-vote requests, granted pre-votes, and vote requests received while the
   * leader is healthy do not change our term (rule R1).
   *
   * @returns false if the message needs no further processing
   */
  private enterTerm(message: Message): boolean {
    switch (message.type) {
      case "preVoteRequest":
        this.preVoteRequest(message);
        return false;
      case "preVoteReply":
        // If granted, `message.term` is the term that our pre-vote asked about. If refused, the replier's term is ahead
        // of ours.
        if (message.granted) this.countVote("preVote", message.from, message.term, true);
        else this.becomeFollower(message.term, 0);
        return false;
      case "voteRequest":
        if (this.hearsLeader() && message.transfer !== true) return false;
        this.becomeFollower(message.term, 0);
        this.handedOver = message.transfer === true;
        return true;
      case "append":
      case "heartbeat":
      case "voteReply":
      case "appendReply":
      case "heartbeatReply":
      case "timeoutNow":
      case "snapshotChunk":
      case "snapshotReply":
        this.becomeFollower(message.term, 0);
        return true;
      default:
        return unreachable(message);
    }
  }

  private preVoteRequest(message: PreVoteRequest): void {
    const granted =
      message.term > this.term && !this.hearsLeader() && this.ballot.favours(message.lastIndex, message.lastTerm);
    const term = granted ? message.term : this.term;
    this.outbox.send({ type: "preVoteReply", ...this.envelope(message.from), term, granted });
  }

  private voteRequest(message: VoteRequest): void {
    const free = this.vote === message.from || (this.vote === 0 && this.knownLeader === 0);
    const granted = free && this.ballot.favours(message.lastIndex, message.lastTerm);
    if (granted) {
      this.ballot.voteFor(message.from);
      this.restartElectionTimer();
    }
    this.outbox.send({ type: "voteReply", ...this.envelope(message.from), granted });
  }

  private countVote(phase: Election["phase"], from: ReplicaId, term: number, granted: boolean): void {
    const election = this.election;
    if (election === undefined || election.phase !== phase) return;
    if (granted && term !== election.term) return;
    election.count(from, granted);
    this.concludeElection(election);
  }

  private concludeElection(election: Election): void {
    if (election.won) {
      if (election.phase === "preVote") this.campaign("vote");
      else this.becomeLeader();
    } else if (election.lost) this.becomeFollower(this.term, 0);
  }

  /**
   * Campaigns immediately, without a pre-vote, for a leadership transfer (thesis §3.10). Safety does not depend on this
   * message: a candidate that lacks committed entries cannot win. Only the current term's leader is obeyed, so a late
   * duplicate has no effect once the election has ended that term.
   */
  private timeoutNow(message: TimeoutNow): void {
    const heeds = this.mayStand && !this.reluctant && !this.snapshots.isInstalling;
    if (message.from === this.knownLeader && heeds) this.campaign("vote", true);
  }

  private campaign(phase: Election["phase"], transfer = false): void {
    this.restartElectionTimer();
    this.currentRole = "candidate";
    this.knownLeader = 0;
    this.handedOver = transfer;
    this.sinceLeaderMs = Number.POSITIVE_INFINITY;
    if (phase === "vote") this.ballot.campaign(this.options.self);
    const term = phase === "vote" ? this.term : this.term + 1;
    const { voters } = this.configuration;
    const election = new Election(phase, term, voters);
    this.election = election;
    const { lastIndex, lastTerm } = this.log;
    for (const to of voters) {
      if (to === this.options.self) continue;
      const candidacy = { ...this.envelope(to), term, lastIndex, lastTerm };
      if (phase === "preVote") this.outbox.send({ type: "preVoteRequest", ...candidacy });
      else this.outbox.send({ type: "voteRequest", ...candidacy, ...(transfer && { transfer }) });
    }
    election.count(this.options.self, true);
    this.concludeElection(election);
  }

  private becomeLeader(): void {
    this.election = undefined;
    this.currentRole = "leader";
    this.knownLeader = this.options.self;
    this.leaseTime.resume(this.term, { term: this.log.lastTerm, leaseTimeMs: this.log.lastLeaseTimeMs });
    this.leadership = new Leadership(this.term, this.options, this.log, this.outbox, this.leaseTime, this.nowMs);
  }

  private becomeFollower(term: number, leader: ReplicaId): void {
    assert(term >= this.term, "term must not decrease");
    this.handedOver = this.transferee !== 0;
    if (this.leadership !== undefined) {
      for (const id of this.leadership.unansweredReads()) this.outbox.readFailed(id);
      this.leadership = undefined;
      this.leaseTime.stop();
      this.restartElectionTimer();
    }
    if (term > this.term) this.ballot.enter(term);
    this.currentRole = "follower";
    this.election = undefined;
    this.knownLeader = leader;
    if (leader === 0) this.sinceLeaderMs = Number.POSITIVE_INFINITY;
  }

  private hearLeader(from: ReplicaId, leaseTimeMs: number): void {
    const others = this.leadership !== undefined || (this.knownLeader !== 0 && this.knownLeader !== from);
    assert(!others, "a term must have only one leader");
    if (this.currentRole !== "follower" || this.knownLeader !== from) this.becomeFollower(this.term, from);
    this.sinceLeaderMs = this.electionElapsedMs = -this.sinceTickMs;
    this.electionTimeoutMs = successionTimeoutMs(this.options, this.configuration.voters, from);
    this.leaseTime.heard(leaseTimeMs, this.term);
  }

  private append(message: AppendRequest): void {
    const envelope = this.envelope(message.from);
    if (message.prevIndex >= this.log.compacted.index && this.log.term(message.prevIndex) !== message.prevTerm) {
      this.outbox.send(refused(envelope, this.log, message, this.repairing));
      return;
    }
    const index = this.appendEntries(message);
    this.refilled();
    // Do not reply when the disk is full: the leader would immediately resend the same entries.
    if (index === message.prevIndex && message.entries.length > 0) return;
    this.log.commitTo(Math.min(message.commitIndex, index));
    const reply = accepted(envelope, index, this.repairing);
    // Rule D2: acknowledge only entries that are durable here, even if the append was a duplicate.
    if (index <= this.log.durableIndex) this.outbox.send(reply);
    else this.outbox.sendAfterFlush(reply);
  }

  /**
   * Appends the new entries, stopping at the first one that the log has no space for (rule D9).
   *
   * @returns the highest index that now equals the leader's log
   */
  private appendEntries({ prevIndex, entries }: AppendRequest): number {
    const compactedIndex = this.log.compacted.index;
    let index = Math.max(prevIndex, compactedIndex);
    for (const entry of entries) {
      // Compacted entries are committed, so they match every leader's log.
      if (entry.index <= compactedIndex) continue;
      const known = this.log.term(entry.index);
      if (known !== entry.term) {
        if (!this.options.room.take(entry.kind, entry.payload.length)) return index;
        if (known !== undefined) {
          this.log.truncate(entry.index);
          this.outbox.truncate(entry.index);
        }
        this.log.append(entry);
        this.outbox.append(entry);
      }
      index = entry.index;
    }
    return index;
  }

  private heartbeat(message: Heartbeat): void {
    // A leader sends no commit index above what this replica has acknowledged to it. A higher commit index therefore
    // proves that this log has lost entries (rule M5).
    if (message.commitIndex > this.log.lastIndex && !this.repairing)
      throw new RevertedError(this.options.group, message.commitIndex, this.log.lastIndex);
    this.log.commitTo(Math.min(message.commitIndex, this.log.lastIndex));
    const { round, commitIndex, term } = message;
    const envelope = this.envelope(message.from);
    if (round > 0) this.outbox.send({ type: "heartbeatReply", ...envelope, round });
    // Report lost entries without waiting for an append. An idle leader whose entries are all acknowledged sends no
    // appends, so it would never learn of the loss.
    if (!this.repairing || commitIndex <= this.log.lastIndex) return;
    this.outbox.send(refused(envelope, this.log, { prevIndex: commitIndex, prevTerm: term }, true));
  }

  private get mayStand(): boolean {
    return !this.repairing && isCandidate(this.log, this.options.self);
  }

  /** Whether this replica leads or has heard the leader within the minimum election timeout (rule R1). */
  private hearsLeader(): boolean {
    return this.leadership !== undefined || this.sinceLeaderMs + this.sinceTickMs < this.options.electionTimeoutMs;
  }

  private restartElectionTimer(): void {
    this.electionElapsedMs = -this.sinceTickMs;
    this.electionTimeoutMs = this.drawElectionTimeout();
  }

  private drawElectionTimeout(): number {
    return this.options.electionTimeoutMs * (1 + this.options.random());
  }

  private envelope(to: ReplicaId): { group: number; from: ReplicaId; to: ReplicaId; term: number } {
    return { group: this.options.group, from: this.options.self, to, term: this.term };
  }
}

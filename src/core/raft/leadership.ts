import { assert } from "../kernel/assert.ts";
import { limits, unreserved } from "../kernel/limits.ts";
import { encodeConfiguration, isOneStep, roleIn } from "./configuration.ts";
import { Followers } from "./followers.ts";
import type { LeaseTime } from "./lease-time.ts";
import type { RaftLog } from "./log.ts";
import type { RaftOptions } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import type { FollowerView, Progress } from "./progress.ts";
import { type ReadId, Rounds } from "./rounds.ts";
import { SnapshotSender } from "./snapshot-sender.ts";
import type {
  AppendReply,
  Configuration,
  Entry,
  EntryKind,
  GroupId,
  HeartbeatReply,
  ReplicaId,
  SnapshotReply,
} from "./types.ts";

/**
 * Reads start a new heartbeat round only while fewer than this many rounds are unconfirmed. Further reads wait and
 * share the next round.
 */
const MAX_READ_ROUNDS = 8;
/** The most bytes that may be in flight to one follower. */
const MAX_INFLIGHT_BYTES = 8 * 1024 * 1024;
/**
 * The most bytes sent to one follower per event-loop turn; at least one append is always allowed. Otherwise reading and
 * encoding a full window for a follower that is far behind could outlast an election timeout and depose the leader.
 */
const MAX_TURN_BYTES = 256 * 1024;
/** The overhead charged per entry, so many small entries also count against the limits. */
const ENTRY_BYTES = 32;
const EMPTY = new Uint8Array(0);

/**
 * "notLeader": nothing was appended; retry at the leader. A leader also returns this during a leadership transfer.
 * "noRoom": this replica's log has no space for the entry.
 */
export type Proposed = "accepted" | "overloaded" | "noRoom" | "notLeader";

/**
 * "busy": the previous change or this term's no-op has not committed; retry later.
 * "invalid": the change is not a single step, or leaves no voter.
 */
export type ProposedConfiguration = "accepted" | "busy" | "invalid" | "noRoom" | "notLeader";

/** "busy": a transfer to another replica is in progress. "unknown": the target is not another voter. */
export type TransferStart = "started" | "busy" | "unknown";

/**
 * Whether the leader may delay a replica's entries until a later turn, provided that commits do not need that replica.
 * The replica then stores the entries of many turns with one sync. The delay is safe, because to the replica it looks
 * like a slower network.
 */
export type MayWait = (replica: ReplicaId, group: GroupId) => boolean;

interface Transfer {
  readonly to: ReplicaId;
  /** The target has caught up and was sent `timeoutNow`. */
  asked: boolean;
  elapsedMs: number;
}

/**
 * The leader's state for one term. `Raft` creates it on winning an election and discards it on stepping down. It
 * appends proposals, replicates them according to each follower's {@link Progress}, advances the commit index, and runs
 * the heartbeat {@link Rounds} that confirm reads and advance lease time.
 *
 * A new leader first appends a no-op and is *established* once that commits. Until then it accepts proposals, but
 * reads, configuration changes and lease time wait. During a leadership *transfer* it rejects proposals so the target
 * can catch up. Leadership ends on a higher term, on a failed quorum check, or when the leader's own removal commits.
 */
export class Leadership {
  private readonly followers: Followers;
  private readonly rounds = new Rounds();
  /**
   * This term's first entry. The leader does not know the true commit index until this entry commits (Raft §5.4.2, §8).
   */
  private readonly noopIndex: number;
  /** Payload bytes of this term's uncommitted entries. Invariant: ≥ 0. */
  private uncommittedBytes = 0;
  /**
   * The commit index two quorum checks ago. A follower that has reached this index lags by at most two election
   * timeouts.
   */
  private committedBefore = Infinity;
  private committedAtCheck = Infinity;
  private lastRoundMs: number;
  private sinceQuorumCheckMs = 0;
  private transfer: Transfer | undefined;
  /**
   * The commit index at the last {@link replicate}, and whether committing it needed a follower outside the minimal
   * majority (a *spare*, see `Followers`).
   */
  private seenCommitIndex = 0;
  private needsSpares = true;
  /** The last {@link replicate} stopped at the per-turn limit, so another turn can send more right away. */
  hasMoreToSend = false;

  constructor(
    private readonly term: number,
    private readonly options: RaftOptions,
    private readonly log: RaftLog,
    private readonly outbox: Outbox,
    private readonly leaseTime: LeaseTime,
    nowMs: number,
  ) {
    this.followers = new Followers(options.self, log.configurations.current.configuration, log.lastIndex + 1);
    this.noopIndex = log.lastIndex + 1;
    options.room.take("noop", 0);
    this.appendEntry("noop", EMPTY);
    this.lastRoundMs = nowMs;
    this.beginRound(nowMs);
  }

  /** Whether the no-op has committed, which makes reads and lease time safe. */
  get established(): boolean {
    return this.log.commitIndex >= this.noopIndex;
  }

  follower(replica: ReplicaId): FollowerView | undefined {
    return this.followers.get(replica);
  }

  /**
   * Appends to the leader's log. The entry is replicated with this turn's effects.
   *
   * @param reserved for keepalive, release, cancel and time entries, which may use the reserved tenth of
   *   `maxUncommittedBytes` (rule R9)
   */
  propose(kind: Exclude<EntryKind, "configuration">, payload: Uint8Array, reserved: boolean): Proposed {
    // The log must stop growing so the transfer target can catch up (thesis §3.10).
    if (this.transfer !== undefined) return "notLeader";
    const { maxUncommittedBytes } = this.options;
    const limit = reserved ? maxUncommittedBytes : unreserved(maxUncommittedBytes);
    if (this.uncommittedBytes + payload.length > limit) return "overloaded";
    if (!this.options.room.take(kind, payload.length)) return "noRoom";
    this.uncommittedBytes += payload.length;
    this.appendEntry(kind, payload);
    return "accepted";
  }

  /** The target of the leadership transfer in progress, or 0. */
  get transferee(): ReplicaId {
    return this.transfer?.to ?? 0;
  }

  /**
   * Stops accepting proposals, brings the target up to date and tells it to campaign immediately (thesis §3.10). The
   * transfer is aborted after an election timeout or if the target disconnects.
   */
  transferTo(to: ReplicaId): TransferStart {
    if (this.followers.voter(to) === undefined) return "unknown";
    if (this.transfer !== undefined) return this.transfer.to === to ? "started" : "busy";
    this.transfer = { to, asked: false, elapsedMs: 0 };
    this.askTransferee();
    return "started";
  }

  /** The eligible voter that could take over soonest, or 0. */
  successor(eligible: (replica: ReplicaId) => boolean): ReplicaId {
    return this.followers.successor(eligible);
  }

  /**
   * Changes the membership by one replica, effective immediately (rule R5). An entry of this term must have committed
   * first. Otherwise two successive leaders could each append a change to the same configuration, with majorities that
   * do not overlap (Ongaro, raft-dev, 2015).
   */
  proposeConfiguration(configuration: Configuration): ProposedConfiguration {
    if (this.transfer !== undefined) return "notLeader";
    const { current } = this.log.configurations;
    if (!this.established || current.index > this.log.commitIndex) return "busy";
    if (!isOneStep(current.configuration, configuration)) return "invalid";
    const payload = encodeConfiguration(configuration);
    if (!this.options.room.take("configuration", payload.length)) return "noRoom";
    this.uncommittedBytes += payload.length;
    this.appendEntry("configuration", payload);
    // The first append to a new replica starts with this configuration entry.
    this.followers.reconfigure(configuration, this.log.lastIndex);
    this.advanceCommit();
    return "accepted";
  }

  /** Whether a committed configuration has removed this replica from the voters. */
  get isOver(): boolean {
    const { index, configuration } = this.log.configurations.current;
    return index <= this.log.commitIndex && roleIn(configuration, this.options.self) !== "voter";
  }

  /**
   * Whether the replica lags by at most two election timeouts, so promoting it would not stall commits (thesis §4.2.1).
   */
  isCaughtUp(replica: ReplicaId): boolean {
    const progress = this.followers.get(replica);
    if (progress?.state !== "replicate" || progress.repairing) return false;
    return progress.matchIndex >= this.committedBefore;
  }

  /**
   * Like {@link isCaughtUp}, but also true once the replica has this term's no-op, and so all earlier entries. A `held`
   * replica (disk full or suspended) gets no further entries, so it must have reached the commit index instead.
   */
  isInSync(replica: ReplicaId): boolean {
    const progress = this.followers.get(replica);
    if (progress?.state !== "replicate" || progress.repairing) return false;
    return progress.matchIndex >= Math.min(this.committedBefore, progress.held ? this.log.commitIndex : this.noopIndex);
  }

  read(id: ReadId): void {
    this.rounds.read(id);
  }

  unansweredReads(): ReadId[] {
    return this.rounds.unanswered();
  }

  /**
   * @param countedMs time since the last tick, excluding local pauses
   * @param beats whether the node sends the heartbeats of all its groups in this turn (rule R3)
   * @returns false if no majority responded within an election timeout; the leader must step down (thesis §6.2)
   */
  tick(nowMs: number, countedMs: number, beats: boolean): boolean {
    this.sinceQuorumCheckMs += countedMs;
    if (this.transfer !== undefined) {
      this.transfer.elapsedMs += countedMs;
      if (this.transfer.elapsedMs >= this.options.electionTimeoutMs) this.transfer = undefined;
    }
    if (this.sinceQuorumCheckMs >= this.options.electionTimeoutMs) {
      this.sinceQuorumCheckMs = 0;
      this.committedBefore = this.committedAtCheck;
      this.committedAtCheck = this.log.commitIndex;
      if (!this.followers.heardMajority()) return false;
    }
    // The 10 % slack keeps a slightly early tick from delaying the heartbeat by a whole tick.
    if (beats || nowMs - this.lastRoundMs >= 0.9 * this.options.heartbeatIntervalMs) this.beginRound(nowMs);
    for (const progress of this.followers.progresses()) {
      if (progress.silentForMs(nowMs) >= this.options.electionTimeoutMs) progress.probe();
    }
    return true;
  }

  /** The highest index that every follower has stored. */
  get replicatedIndex(): number {
    let index = this.log.lastIndex;
    for (const { matchIndex } of this.followers.progresses()) index = Math.min(index, matchIndex);
    return index;
  }

  /** See `Raft.timeoutInMs`. */
  get timeoutInMs(): number {
    const isAnswered = this.rounds.openCount <= 1;
    return isAnswered ? Number.POSITIVE_INFINITY : this.options.electionTimeoutMs - this.sinceQuorumCheckMs;
  }

  /** Queues this turn's messages: appends, commit index updates, and a heartbeat round for waiting reads. */
  replicate(nowMs: number, mayWait?: MayWait): void {
    const reads = this.rounds.hasWaitingReads && this.established;
    if (reads && this.rounds.openCount < MAX_READ_ROUNDS) this.beginRound(nowMs);
    this.hasMoreToSend = false;
    const { commitIndex, lastIndex } = this.log;
    if (commitIndex > this.seenCommitIndex) this.needsSpares = !this.followers.coreHas(commitIndex);
    this.seenCommitIndex = commitIndex;
    const hasSpares = !this.needsSpares && this.transfer === undefined;
    for (const [to, progress] of this.followers.entries()) {
      const isSpare = hasSpares && progress.wasSentAll && this.followers.isSpare(progress);
      if (isSpare && mayWait?.(to, this.options.group) === true) continue;
      if (progress.nextIndex <= this.log.compacted.index) this.sendSnapshot(to, progress, nowMs);
      else if (progress.held) this.sendTermStart(to, progress, nowMs);
      else this.sendAppends(to, progress, nowMs);
      this.sendCommit(to, progress);
      progress.wasSentAll = progress.nextIndex > lastIndex;
    }
  }

  appendReply(message: AppendReply, nowMs: number): void {
    const progress = this.followers.get(message.from);
    if (progress === undefined) return;
    progress.answered(nowMs, message.repairing === true);
    if (message.success) this.holds(progress, message.index);
    else progress.refused(message.index, this.log.lastIndexWithTermAtMost(message.hintTerm, message.hintIndex));
  }

  snapshotReply(message: SnapshotReply, nowMs: number): void {
    const progress = this.followers.get(message.from);
    if (progress === undefined) return;
    progress.answered(nowMs, message.repairing === true);
    // The follower has our log up to this index, even if the reply is about a different snapshot.
    if (message.state === "installed") this.holds(progress, message.index);
    const { sender } = progress;
    if (sender === undefined || sender.snapshot.index !== message.index) return;
    if (message.state === "receiving") sender.received(message.offset, nowMs);
    else if (message.state === "refused") sender.refused(nowMs);
  }

  /** The highest index that can be compacted without dropping entries that a responsive follower still needs. */
  get neededIndex(): number {
    let needed = Number.POSITIVE_INFINITY;
    for (const { state, matchIndex, sender } of this.followers.progresses()) {
      if (state === "replicate") needed = Math.min(needed, matchIndex);
      if (sender?.isAlive(this.lastRoundMs) === true) needed = Math.min(needed, sender.snapshot.index);
    }
    return needed;
  }

  isSending(snapshotIndex: number): boolean {
    for (const { sender } of this.followers.progresses()) if (sender?.snapshot.index === snapshotIndex) return true;
    return false;
  }

  heartbeatReply(message: HeartbeatReply, nowMs: number): void {
    const progress = this.followers.get(message.from);
    if (progress === undefined) return;
    progress.active = true;
    progress.confirmedRound = Math.max(progress.confirmedRound, Math.min(message.round, this.rounds.lastRound));
    if (progress.silentForMs(nowMs) > this.options.heartbeatIntervalMs) progress.repeatProbe();
    this.probeIfIdle(message.from, progress, nowMs);
    this.confirmRounds();
  }

  /** Called when the connection breaks. Messages in flight may be lost. */
  disconnected(replica: ReplicaId): void {
    this.followers.get(replica)?.probe();
    if (this.transfer?.to === replica) this.transfer = undefined;
  }

  hold(replica: ReplicaId, held: boolean): void {
    const progress = this.followers.get(replica);
    if (progress === undefined || progress.held === held) return;
    progress.held = held;
    if (progress.state === "replicate") progress.probe();
    progress.probeSent = false;
  }

  /** Commits the highest entry that is durable on a majority, if it is from this term (Raft §5.4.2, rule R2). */
  advanceCommit(): void {
    const reached = this.followers.reached(this.log.durableIndex, countedIndexOf);
    if (reached <= this.log.commitIndex || this.log.term(reached) !== this.term) return;
    // Only this term's entries were counted in `uncommittedBytes`, and they stay in memory until they commit.
    this.uncommittedBytes -= this.log.payloadBytes(Math.max(this.log.commitIndex + 1, this.noopIndex), reached);
    this.log.commitTo(reached);
    if (this.established && !this.leaseTime.running) this.leaseTime.start();
  }

  private holds(progress: Progress, index: number): void {
    // Ignore an acknowledgement beyond the end of our log.
    if (index > this.log.lastIndex) return;
    progress.acknowledged(index, this.log.compacted.index);
    this.advanceCommit();
    this.askTransferee();
  }

  private askTransferee(): void {
    const { transfer } = this;
    if (transfer === undefined || transfer.asked || this.follower(transfer.to)?.matchIndex !== this.log.lastIndex)
      return;
    transfer.asked = true;
    const { group, self: from } = this.options;
    this.outbox.send({ type: "timeoutNow", group, from, to: transfer.to, term: this.term });
  }

  private appendEntry(kind: EntryKind, payload: Uint8Array): void {
    const entry: Entry = {
      index: this.log.lastIndex + 1,
      term: this.term,
      kind,
      leaseTimeMs: this.leaseTime.stamp(),
      payload,
    };
    this.log.append(entry);
    this.outbox.append(entry);
  }

  private beginRound(nowMs: number): void {
    this.lastRoundMs = nowMs;
    const round = this.rounds.begin(nowMs, this.log.commitIndex, this.established);
    for (const [to, progress] of this.followers.entries()) this.sendHeartbeat(to, progress, round);
    this.confirmRounds();
  }

  private confirmRounds(): void {
    if (this.rounds.openCount === 0) return;
    this.rounds.confirm(
      this.followers.reached(this.rounds.lastRound, confirmedRoundOf),
      (sentAtMs, readIndex, reads) => {
        this.leaseTime.confirmed(sentAtMs);
        for (const id of reads) this.outbox.readReady(id, readIndex);
      },
    );
  }

  /**
   * Probes with an empty append when there is no entry to probe with. Otherwise a reconnected follower of an idle shard
   * would stay in probe and never count as in sync, and a node that wants to leave the shard would wait indefinitely
   * (rule R6).
   */
  private probeIfIdle(to: ReplicaId, progress: Progress, nowMs: number): void {
    if (progress.state !== "probe" || progress.probeSent || progress.held) return;
    if (progress.nextIndex > this.log.lastIndex) this.sendAppend(to, progress, [], nowMs);
  }

  /**
   * Sends to a follower whose replication is paused (`held`), for example by a full disk. That follower gets only a
   * term's first entry, or an empty probe to find its match index.
   */
  private sendTermStart(to: ReplicaId, progress: Progress, nowMs: number): void {
    const { nextIndex } = progress;
    const opens = nextIndex <= this.log.lastIndex && this.log.term(nextIndex) !== this.log.term(nextIndex - 1);
    const isAsked = progress.matchIndex < nextIndex - 1;
    if ((!opens && !isAsked) || !progress.canSend(1, 1)) return;
    this.sendAppend(to, progress, opens ? this.log.slice(nextIndex, nextIndex, 0) : [], nowMs);
  }

  private sendAppends(to: ReplicaId, progress: Progress, nowMs: number): void {
    let turnBytes = 0;
    while (
      progress.nextIndex <= this.log.lastIndex &&
      progress.canSend(this.options.maxInflightAppends, MAX_INFLIGHT_BYTES)
    ) {
      if (turnBytes >= MAX_TURN_BYTES) {
        this.hasMoreToSend = true;
        return;
      }
      const entries = this.log.slice(progress.nextIndex, this.log.lastIndex, this.options.maxAppendBytes);
      turnBytes += this.sendAppend(to, progress, entries, nowMs);
    }
  }

  /** @returns the size of the entries in bytes */
  private sendAppend(to: ReplicaId, progress: Progress, entries: readonly Entry[], nowMs: number): number {
    const prevIndex = progress.nextIndex - 1;
    const lastIndex = prevIndex + entries.length;
    this.outbox.send({
      type: "append",
      group: this.options.group,
      from: this.options.self,
      to,
      term: this.term,
      prevIndex,
      prevTerm: this.log.term(prevIndex) ?? 0,
      commitIndex: this.log.commitIndex,
      leaseTimeMs: this.leaseTime.nowMs,
      entries,
    });
    progress.sentCommitIndex = Math.max(progress.sentCommitIndex, Math.min(this.log.commitIndex, lastIndex));
    const bytes = sizeOf(entries);
    progress.sent(lastIndex, bytes, nowMs);
    return bytes;
  }

  private sendSnapshot(to: ReplicaId, progress: Progress, nowMs: number): void {
    // A follower whose disk has no space for entries has no space for a snapshot either.
    if (progress.held) return;
    const sender = this.senderFor(progress, nowMs);
    progress.sending(nowMs);
    for (let piece = sender.next(nowMs); piece !== undefined; piece = sender.next(nowMs)) {
      this.outbox.sendChunk({ to, term: this.term, snapshot: sender.snapshot, ...piece });
    }
  }

  /**
   * Chooses the snapshot to send. A responsive follower keeps receiving the same snapshot even if newer ones appear, or
   * a large transfer would never finish. The transfer switches to the newest snapshot if the entries that follow the
   * current one have been compacted.
   */
  private senderFor(progress: Progress, nowMs: number): SnapshotSender {
    const { snapshot: newest, compacted } = this.log;
    assert(newest !== undefined, "compacted log has no snapshot");
    const { sender } = progress;
    const leads =
      sender !== undefined &&
      sender.snapshot.index >= compacted.index &&
      (sender.snapshot === newest || sender.isAlive(nowMs));
    if (leads) return sender;
    const next = new SnapshotSender(newest, this.options.snapshotLimits ?? limits, this.options.electionTimeoutMs);
    progress.install(next);
    return next;
  }

  /** Sends a new commit index immediately, so the node that received a request can answer it. */
  private sendCommit(to: ReplicaId, progress: Progress): void {
    if (Math.min(progress.matchIndex, this.log.commitIndex) > progress.sentCommitIndex) {
      this.sendHeartbeat(to, progress, 0);
    }
  }

  private sendHeartbeat(to: ReplicaId, progress: Progress, round: number): void {
    const commitIndex = Math.min(progress.matchIndex, this.log.commitIndex);
    progress.sentCommitIndex = Math.max(progress.sentCommitIndex, commitIndex);
    // The fields are listed one by one, because a spread in the middle of an object is slow and heartbeats are most of
    // an idle node's work.
    const { group, self: from } = this.options;
    const leaseTimeMs = this.leaseTime.nowMs;
    this.outbox.send({ type: "heartbeat", group, from, to, term: this.term, round, commitIndex, leaseTimeMs });
  }
}

const countedIndexOf = ({ matchIndex, repairing }: Progress): number => (repairing ? 0 : matchIndex);
const confirmedRoundOf = (progress: Progress): number => progress.confirmedRound;

function sizeOf(entries: readonly Entry[]): number {
  let bytes = entries.length * ENTRY_BYTES;
  for (const entry of entries) bytes += entry.payload.length;
  return bytes;
}

import { unreachable } from "../../../core/kernel/assert.ts";
import { DecodeError, unlessMalformed } from "../../../core/kernel/bytes.ts";
import type { Outcome } from "../../../core/machine/types.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { PeerMessage } from "../peer-messages.ts";
import type { RelayedOutcome } from "../shards/shard-messages.ts";
import type { ShardLeader } from "../shards/shard-reports.ts";
import type { GroupDependencies } from "./group-dependencies.ts";
import type { AttemptResult, Ingress, Proposal, ProposalRefusal, RefusedAttempt } from "./ingress.ts";
import { OutcomeRelay } from "./outcome-relay.ts";
import { type Answered, Queries } from "./queries.ts";
import type { BarrierDone, ReadBarriers } from "./read-barriers.ts";
import { Recalls } from "./recalls.ts";
import type { GroupReplica } from "./replica.ts";

type RouterMessage = Extract<
  PeerMessage,
  { type: "proposals" | "refused" | "follow" | "outcomes" | "readRequest" | "readReply" | "query" | "answer" }
>;

/** A message of forwarded proposals is sent once its payloads reach this size. */
const FORWARD_BYTES = 256 * 1024;
/** The minimum gap between two write pauses, so that writes make progress however many replicas ask for a pause. */
const BETWEEN_PAUSES_MS = 50;

/**
 * The middle stage of ingress → router → replica: takes a group's proposals and reads to its leader, and their results
 * back. Once per turn, {@link pump} drains the ingress along one of three routes:
 *
 * - **Here.** This node leads, so proposals go straight to its replica.
 * - **To the leader.** This node follows. It forwards proposals to the leader's router, which hands them to the replica
 *   there. It learns the outcomes by applying the entries itself.
 * - **Relayed.** This node is not a voter of the shard, and learns the leader from shard reports. Or its replica is
 *   suspended (rule D11). It forwards in the same way, but the leader relays the outcomes and answers queries.
 *
 * While no leader is reachable, proposals stay in the ingress, which owns their retries and timeouts.
 */
export class Router<Command, Result> {
  private readonly queries: Queries;
  private readonly recalls: Recalls;
  private readonly relay: OutcomeRelay<Result>;
  /**
   * For each peer, the id of its ingress and the latest attempt number seen, so that a forwarded attempt is proposed or
   * refused only once.
   */
  private readonly attempts = new Map<ReplicaId, { readonly ingress: number; last: number }>();
  /**
   * Forwarded proposals that arrived while the group was paused for a backup. They are held and not refused, because a
   * refusal would delay them until the peer's next retry.
   */
  private held: { readonly peer: ReplicaId; readonly proposals: readonly Proposal[] }[] = [];
  /** Whether this node is not a voter of the shard. */
  isOutside = false;
  /** The leader, while it relays the results of this node's requests because the local replica cannot supply them. */
  private relayer: ShardLeader | undefined;
  /**
   * Until this time, the local replica counts as suspended (it gets no entries while its snapshots lag), and the leader
   * relays this node's outcomes and reads.
   */
  relayedUntilMs = Number.NEGATIVE_INFINITY;
  /** Until this time, writes are paused: only reserved proposals, such as renewals, leave the ingress. */
  private pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly ingress: Ingress<Command, Result>,
    private readonly barriers: ReadBarriers,
    private readonly replica: GroupReplica,
    private readonly deps: GroupDependencies,
  ) {
    this.queries = new Queries(ingress.identity);
    this.recalls = new Recalls(deps, (sequence) => ingress.isOutstanding(sequence));
    this.relay = new OutcomeRelay(replica.group, ingress.protocol.encodeResult, (peer, message) => {
      deps.send(peer, message);
    });
  }

  get isRelayed(): boolean {
    return this.relayer !== undefined;
  }

  /** Whether a caller of {@link query} is still waiting. */
  get hasOpenQueries(): boolean {
    return this.queries.hasOpenQueries;
  }

  get isWaiting(): boolean {
    return this.ingress.isWaiting || this.barriers.hasUnsent || this.queries.hasOpenQueries;
  }

  get isReading(): boolean {
    return this.barriers.isOpen;
  }

  readBarrier(nowMs: number, done: BarrierDone): void {
    this.barriers.add(nowMs, done);
  }

  query(query: Uint8Array, nowMs: number, done: Answered): void {
    this.queries.query(query, nowMs, done);
  }

  // Requests of this node, on their way to the leader.

  /**
   * Pauses this node's writes while a replica's snapshots catch up (rule D11).
   *
   * @returns false if the previous pause has not ended, or has only just ended
   */
  pause(pauseMs: number, nowMs: number): boolean {
    if (nowMs < this.pausedUntilMs + BETWEEN_PAUSES_MS) return false;
    this.pausedUntilMs = nowMs + Math.min(pauseMs, nodeLimits.maxWritePauseMs);
    return true;
  }

  /** Asks the leader to send this node the outcomes of the operations that this node submits. */
  follow(leader: ReplicaId): void {
    this.deps.send(leader, { type: "follow", group: this.replica.group, ingress: this.ingress.identity });
  }

  pump(nowMs: number): void {
    const { deps, replica } = this;
    this.updateRoute(nowMs);
    if (!this.ingress.hasUnsent && !this.barriers.hasUnsent && !this.queries.hasOpenQueries) return;
    const leader = this.relayer?.leader ?? replica.raft.leader;
    if (leader === deps.self) this.pumpHere(nowMs);
    else if (leader !== 0 && deps.isConnected(leader)) this.pumpTo(leader, nowMs);
  }

  private pumpHere(nowMs: number): void {
    if (!this.replica.raft.isPaused) this.ingress.pump(nowMs, this.proposeHere, nowMs < this.pausedUntilMs);
    this.barriers.pump(nowMs, this.readHere);
    // Queries can be left over from when this node was not a voter of the group.
    this.queries.pump(nowMs, this.answerHere);
  }

  private readonly proposeHere = (proposal: Proposal): AttemptResult => {
    const proposed = this.replica.propose(proposal);
    if (proposed === "accepted") return "sent";
    return proposed === "notLeader" ? "unsent" : proposed;
  };

  private readonly readHere = (id: number): boolean => this.replica.startRead(this.deps.self, id);

  private readonly answerHere = (id: number, query: Uint8Array): void => {
    this.answerFor(this.deps.self, id, query);
  };

  private pumpTo(leader: ReplicaId, nowMs: number): void {
    const { deps, isRelayed } = this;
    const { group } = this.replica;
    let proposals: Proposal[] = [];
    let bytes = 0;
    const flush = (): void => {
      if (proposals.length === 0) return;
      if (isRelayed) this.follow(leader);
      deps.send(leader, { type: "proposals", group, proposals });
      proposals = [];
      bytes = 0;
    };
    const forward = (proposal: Proposal): AttemptResult => {
      deps.statistics.forwarded++;
      const { sequence, sender } = proposal;
      if (sender !== undefined) this.recalls.note({ peer: leader, sequence, sender, atMs: nowMs });
      proposals.push(proposal);
      bytes += proposal.payload.length;
      if (bytes >= FORWARD_BYTES) flush();
      return "sent";
    };
    this.ingress.pump(nowMs, forward, nowMs < this.pausedUntilMs);
    flush();
    this.queries.pump(nowMs, (id, query) => deps.send(leader, { type: "query", group, id, query }));
    if (isRelayed) return;
    this.barriers.pump(nowMs, (id) => {
      deps.send(leader, { type: "readRequest", group, id });
      return true;
    });
  }

  // Requests of peers, and their replies to ours.

  receive(peer: ReplicaId, message: RouterMessage): void {
    const { ingress, deps } = this;
    switch (message.type) {
      case "proposals":
        this.relay.proposed(peer, deps.nowMs());
        if (this.replica.raft.isPaused || this.held.length > 0) this.held.push({ peer, proposals: message.proposals });
        else this.proposeFor(peer, message.proposals);
        return;
      case "refused":
        if (message.ingress === ingress.identity) ingress.refused(message.attempts, message.reason, deps.nowMs());
        return;
      case "follow":
        this.relay.follow(peer, message.ingress, deps.nowMs());
        return;
      case "outcomes":
        if (message.ingress === ingress.identity) for (const outcome of message.outcomes) this.relayed(outcome);
        return;
      case "readRequest":
        if (!this.replica.startRead(peer, message.id)) this.deliverReadIndex(peer, message.id, 0);
        return;
      case "readReply":
        this.deliverReadIndex(deps.self, message.id, message.index);
        return;
      case "query":
        this.answerFor(peer, message.id, message.query);
        return;
      case "answer":
        this.queries.answered(message.id, message.answer, deps.nowMs());
        return;
      default:
        unreachable(message);
    }
  }

  /** Call when a backup's pause ends. Proposes what the peers forwarded during the pause. */
  proposeHeld(): void {
    const { held } = this;
    this.held = [];
    for (const { peer, proposals } of held) this.proposeFor(peer, proposals);
  }

  private proposeFor(peer: ReplicaId, proposals: readonly Proposal[]): void {
    const { replica, deps } = this;
    const ingress = proposals[0]?.ingress ?? 0;
    let seen = this.attempts.get(peer);
    if (seen?.ingress !== ingress) this.attempts.set(peer, (seen = { ingress, last: 0 }));
    const refusals = new Map<ProposalRefusal, RefusedAttempt[]>();
    for (const proposal of proposals) {
      // A refusal would not be definite if a duplicate of the attempt could still be accepted (rule Q2).
      if (proposal.attempt <= seen.last) continue;
      seen.last = proposal.attempt;
      const proposed = replica.propose(proposal);
      if (proposed === "accepted") continue;
      const attempts = refusals.get(proposed);
      if (attempts === undefined) refusals.set(proposed, [proposal]);
      else attempts.push(proposal);
    }
    for (const [reason, attempts] of refusals) {
      deps.send(peer, { type: "refused", group: replica.group, reason, ingress, attempts });
    }
  }

  /** Answers after a read barrier, so that the answer is linearizable. `peer` may be this node. */
  private answerFor(peer: ReplicaId, id: number, query: Uint8Array): void {
    const { replica, deps } = this;
    this.barriers.add(deps.nowMs(), (index) => {
      const canAnswer = index !== undefined && !this.isRelayed;
      const answer = canAnswer ? unlessMalformed(() => replica.answer(query)) : undefined;
      if (peer === deps.self) this.queries.answered(id, answer, deps.nowMs());
      else deps.send(peer, { type: "answer", group: replica.group, id, answer });
    });
  }

  // Results, on their way back.

  /** Takes an outcome of the local state machine to the ingress that submitted the operation. */
  readonly deliverOutcome = (outcome: Outcome<Result>): void => {
    if (outcome.ingress === this.ingress.identity) this.ingress.outcome(outcome.sequence, outcome.result);
    else if (this.replica.raft.role === "leader") this.relay.applied(outcome);
  };

  /** Sends this turn's outcomes to the subscribed nodes, which cannot learn them from a replica of their own. */
  flushOutcomes(): void {
    this.relay.flush();
  }

  /** Completes the reads whose index has been applied. */
  releaseReads(appliedIndex: number): void {
    this.barriers.applied(appliedIndex);
  }

  /** Called when Raft has confirmed a read at `index`. The index is 0 if this replica lost leadership first. */
  readEnded(read: number, index: number): void {
    const origin = this.replica.endRead(read);
    if (origin !== undefined) this.deliverReadIndex(origin.peer, origin.id, index);
  }

  private deliverReadIndex(to: ReplicaId, id: number, index: number): void {
    const { deps } = this;
    if (to !== deps.self) deps.send(to, { type: "readReply", group: this.replica.group, id, index });
    else if (index > 0) this.barriers.answered(id, index);
    else this.barriers.refused(id, deps.nowMs());
  }

  private relayed({ sequence, result: encoded }: RelayedOutcome): void {
    let result: Result | undefined;
    try {
      result = encoded && this.ingress.protocol.decodeResult?.(encoded);
    } catch (error) {
      if (error instanceof DecodeError) return;
      throw error;
    }
    this.ingress.outcome(sequence, result);
  }

  // Timeouts and changes of route.

  sweep(nowMs: number): void {
    if (this.isRelayed) this.ingress.resendOverdue(nowMs);
    this.recalls.sweep(nowMs);
    this.ingress.sweep(nowMs);
    this.barriers.sweep(nowMs);
    this.queries.sweep(nowMs);
  }

  /**
   * Resends the pending requests if the peer is the leader, because messages on the earlier connection may have been
   * lost.
   */
  connected(peer: ReplicaId, nowMs: number): void {
    if (peer === this.relayer?.leader) this.resendRelayed(nowMs);
    else if (peer === this.replica.raft.leader) this.resend(nowMs);
  }

  disconnected(peer: ReplicaId): void {
    this.relay.forget(peer);
    this.recalls.disconnected(peer);
  }

  /** Sends everything in flight again, because the leader, its term or the connection to it changed. */
  resend(nowMs: number): void {
    this.ingress.repropose();
    this.barriers.leaderChanged();
    this.queries.resend(nowMs);
  }

  /** Called when a snapshot has replaced entries, whose outcomes this replica will therefore never produce. */
  snapshotInstalled(nowMs: number): void {
    this.ingress.outcomesSkipped(nowMs);
  }

  /** Fails the reads that wait for the local state, which is about to be discarded. */
  failReads(): void {
    this.barriers.giveUp();
  }

  /** Fails the operations and reads that wait for the local replica, which has stopped applying. */
  stop(): void {
    this.ingress.giveUp();
    this.barriers.giveUp();
  }

  private updateRoute(nowMs: number): void {
    const { relayer } = this;
    const { role, leader, term } = this.replica.raft;
    const reported = this.deps.shards.leaderOutside(this.replica);
    this.isOutside = reported !== undefined;
    const now = reported ?? (nowMs < this.relayedUntilMs && role !== "leader" ? { leader, term } : undefined);
    if (now?.leader === relayer?.leader && now?.term === relayer?.term) return;
    this.relayer = now;
    if (now === undefined) this.resend(nowMs);
    else this.resendRelayed(nowMs);
  }

  /**
   * The previous leader may have applied an operation without relaying its outcome, so all are proposed again under
   * their ids, including those queued in the state machine. Read barriers need local state: they fail, and their
   * callers fall back to {@link query}.
   */
  private resendRelayed(nowMs: number): void {
    this.ingress.outcomesSkipped(nowMs);
    this.queries.resend(nowMs);
    this.barriers.giveUp();
  }
}

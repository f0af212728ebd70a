import { isServed } from "../../../core/kernel/feature-level.ts";
import { revivalOf, withLeaving, withRevival } from "../../../core/raft/configuration.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { Configuration, GroupId, NodeFacts, ReplicaId } from "../../../core/raft/types.ts";
import type { PeerMessage } from "../peer-messages.ts";
import type { FeatureLevels } from "./feature-levels.ts";
import {
  type Acceptance,
  type MembershipAnswer,
  type MembershipChange,
  type MembershipResult,
  type MembershipQuery,
  nextReplica,
  nextStep,
  promoted,
  withAnnounced,
  withLeaver,
} from "./membership-change.ts";

export interface MembershipDependencies {
  readonly self: ReplicaId;
  readonly group: GroupId;
  readonly features: FeatureLevels;
  /** The feature level in force in this group. */
  featureLevel(): number;
  send(peer: ReplicaId, message: PeerMessage): void;
  isConnected(peer: ReplicaId): boolean;
  /** The node id, incarnation and addresses that this node or a connected peer announces in its handshake. */
  announced(replica: ReplicaId): NodeFacts | undefined;
  /** Whether a replica is marked as leaving before its removal, so that the shards remove it first. */
  announcesLeaving(): boolean;
  /** Whether no shard still needs the replica. @param isLost an operator has declared the replica's data lost */
  mayLeave(replica: ReplicaId, isLost: boolean): boolean;
  /** Decides how to revive a lost shard. Returns undefined if there is no such shard. */
  acceptLoss(group: GroupId): Acceptance | undefined;
  /** Whether learners are promoted as soon as they have caught up. */
  promotesLearners(): boolean;
  /** Starts a leadership transfer. @returns false if there is no suitable target */
  giveWay(): boolean;
}

export type MembershipDone = (end: MembershipResult) => void;

/** A change requested at this node, waiting for the leader's answer. */
interface PendingChange {
  readonly id: number;
  readonly change: MembershipChange;
  readonly done: MembershipDone;
  readonly createdAtMs: number;
  /** The term of the last leader asked, or 0. */
  requestTerm: number;
  /** The next unused replica id, according to the committed configuration at the time of the request. */
  readonly nextReplica: ReplicaId;
  /** See {@link MembershipQuery.triedFrom}. */
  triedFrom: ReplicaId;
  sendAtMs: number;
}

/** A change that this leader is carrying out, for itself or for a peer. */
interface Work {
  readonly peer: ReplicaId;
  readonly query: MembershipQuery;
  readonly createdAtMs: number;
  /** The change removes this leader, which has already tried to transfer leadership. */
  gaveWay: boolean;
  /** The change is in the log and may commit. */
  proposed: boolean;
}

/** The timeout of a change, including its wait for a leader and for other changes. */
export const MEMBERSHIP_WAIT_MS = 8_000;
/** The leader's own timeout for a change. It is below `MEMBERSHIP_WAIT_MS`, so that the requester learns the reason. */
const WORK_MS = 6_000;
/** The resend interval, in case the request or its reply was lost. */
const RETRY_MS = 500;
/** How long the requester of a removal may still retry with a new leader. */
const ABANDONED_MS = MEMBERSHIP_WAIT_MS + 2 * RETRY_MS;
/** An upper bound on the time between the two requests that replace a lost node: its removal and its addition. */
const REPLACEMENT_GAP_MS = 2_000;
/** The fewest voters that tolerate the loss of one. */
const SAFE_VOTERS = 3;
/**
 * The most membership requests that may be pending. They come only from operators and joining nodes, so they are few.
 */
const MAX_REQUESTS = 64;
/** How many results are kept to answer duplicates. Far fewer requests can end while a duplicate is in flight. */
const MAX_ENDED = 256;

/**
 * Changes a group's membership. On any node it sends requests to the leader and retries them. On the leader it carries
 * them out, promotes learners and records the addresses that nodes announce. One change is in flight at a time (rule
 * R5). Each step is derived from the configuration in force, so a new leader can continue it (rule R6).
 */
export class Membership {
  private requests: PendingChange[] = [];
  private work: Work[] = [];
  /** The results of this term's requests, by peer and id, oldest first. */
  private readonly ended = new Map<string, MembershipResult>();
  private endedTerm = 0;
  /** Since when a replica has been marked as leaving without a pending request to remove it. */
  private abandonedSinceMs: number | undefined;
  /**
   * Until this time, only a lost node is marked as leaving. The removal of a lost node has just been requested, and the
   * shards may need the other nodes until its replacement has joined.
   */
  private replacingUntilMs = 0;
  private nextId: number;

  /** @param seed unique to this process, so that a late reply to an earlier process matches no request */
  constructor(
    private readonly raft: Raft,
    private readonly deps: MembershipDependencies,
    seed: number,
  ) {
    this.nextId = Math.floor(seed / 2) + 1;
  }

  /** Calls `done` once with the result. */
  request(change: MembershipChange, nowMs: number, done: MembershipDone): void {
    if (this.requests.length >= MAX_REQUESTS) {
      done({ type: "busy", replica: 0 });
      return;
    }
    const { configurations, commitIndex } = this.raft.log;
    const from = { nextReplica: nextReplica(configurations.at(commitIndex)), triedFrom: 0 };
    const request = { id: this.nextId++, change, done, createdAtMs: nowMs };
    this.requests.push({ ...request, ...from, requestTerm: 0, sendAtMs: nowMs });
    this.sendDueRequests(nowMs);
  }

  /** Handles a request addressed to this replica as the leader. */
  handleQuery(peer: ReplicaId, query: MembershipQuery, nowMs: number): void {
    const { raft } = this;
    if (this.work.some((work) => work.peer === peer && work.query.id === query.id)) return;
    // Refuse a request of another term. Otherwise a delayed request could add a node that was since added and removed.
    if (raft.role !== "leader" || query.term !== raft.term) {
      this.answer(peer, query, { type: "notLeader", replica: 0 }, nowMs);
      return;
    }
    const before = this.endOf(peer, query);
    if (before !== undefined) this.answer(peer, query, before, nowMs);
    // If too many requests are pending, send no reply and let the peer retry. A refusal would not be definite, because
    // a duplicate of the request could still be accepted later.
    else if (this.work.length < MAX_REQUESTS) {
      this.work.push({ peer, query, createdAtMs: nowMs, gaveWay: false, proposed: false });
      this.carryOut(nowMs);
    }
  }

  answered({ id, term, end }: MembershipAnswer, nowMs: number): void {
    const request = this.requests.find((each) => each.id === id);
    if (request === undefined) return;
    // Ignore a deposed leader's refusal, because its successor may be carrying out the change.
    if (term !== request.requestTerm && end.type !== "done") return;
    if (end.type === "notLeader") {
      request.sendAtMs = nowMs + RETRY_MS / 5;
      return;
    }
    this.finish(request, end);
  }

  private finish(request: PendingChange, end: MembershipResult): void {
    this.requests = this.requests.filter((each) => each !== request);
    request.done(end);
  }

  /** Resends all pending requests to the current leader. */
  leaderChanged(nowMs: number): void {
    for (const request of this.requests) request.sendAtMs = nowMs;
    this.sendDueRequests(nowMs);
  }

  tick(nowMs: number): void {
    this.expire(nowMs);
    this.sendDueRequests(nowMs);
    this.carryOut(nowMs);
    this.proceed(nowMs);
  }

  private sendDueRequests(nowMs: number): void {
    const { raft, deps } = this;
    const { leader, term } = raft;
    for (const request of this.requests.filter(({ sendAtMs }) => sendAtMs <= nowMs)) {
      request.sendAtMs = nowMs + RETRY_MS;
      if (leader === 0 || (leader !== deps.self && !deps.isConnected(leader))) continue;
      if (request.requestTerm !== 0 && request.requestTerm !== term) request.triedFrom = request.nextReplica;
      request.requestTerm = term;
      const { id, triedFrom, change } = request;
      const query = { id, term, triedFrom, change };
      if (leader === deps.self) this.handleQuery(leader, query, nowMs);
      else deps.send(leader, { type: "membershipRequest", group: deps.group, ...query });
    }
  }

  private expire(nowMs: number): void {
    for (const request of this.requests.filter(({ createdAtMs }) => nowMs - createdAtMs >= MEMBERSHIP_WAIT_MS))
      this.finish(request, { type: "timedOut", replica: this.raft.leader });
  }

  /** Advances each change that this leader is carrying out. */
  carryOut(nowMs: number): void {
    if (this.work.length === 0) return;
    for (const work of [...this.work]) {
      const end = this.step(work, nowMs);
      if (end === undefined) continue;
      this.work = this.work.filter((each) => each !== work);
      this.remember(work, end);
      this.answer(work.peer, work.query, end, nowMs);
    }
  }

  get hasWork(): boolean {
    return this.work.length > 0;
  }

  /** @returns the result, or undefined while the change is in progress */
  private step(work: Work, nowMs: number): MembershipResult | undefined {
    const { raft, deps } = this;
    const { self } = deps;
    const { change, term } = work.query;
    if (raft.role !== "leader" || raft.term !== term) return { type: "notLeader", replica: 0 };
    const isLost = change.type === "remove" && change.isLost === true;
    if (isLost) this.replacingUntilMs = nowMs + REPLACEMENT_GAP_MS;
    const isLate = nowMs - work.createdAtMs >= WORK_MS;
    // The pending entry may be this change's own and still commit, so a definite refusal would be wrong (rule Q2).
    if (!this.isIdle) return isLate ? unfinished(work.query, work.proposed) : undefined;
    if (change.type === "acceptLoss") return this.acceptLoss(work, change, isLate);
    if (change.type === "replicas") return this.setReplicas(work, change, isLate);
    // A voter under repair does not count. If one of two remaining voters were under repair and the other restarted, no
    // leader could ever be elected (rule D7).
    const isSound = (replica: ReplicaId): boolean =>
      replica === self || (deps.isConnected(replica) && raft.follower(replica)?.repairing !== true);
    const next = nextStep(change, raft.configuration, isSound);
    if (next.type === "end" && next.end.type === "done") return next.end;
    if (isInDoubt(work.query, raft.configuration)) return { type: "timedOut", replica: 0 };
    if (next.type === "end") return next.end;
    // Give up on a request that has timed out. Otherwise a removal that the operator abandoned could take effect much
    // later.
    if (isLate) return unfinished(work.query, work.proposed);
    // A voter that has just reconnected has not said yet whether it is under repair.
    const isInSync = (replica: ReplicaId): boolean => replica === self || (isSound(replica) && raft.isInSync(replica));
    if (nextStep(change, raft.configuration, isInSync).type === "end") return undefined;
    if (change.type === "remove" && this.isNeeded(change.replica)) return undefined;
    if (change.type === "remove" && deps.announcesLeaving()) {
      if (this.waitsForLeaver(change.replica)) return undefined;
      const announced = withLeaver(raft.configuration, change.replica);
      if (announced !== undefined) {
        if (isLost || nowMs >= this.replacingUntilMs) raft.proposeConfiguration(announced);
        return undefined;
      }
    }
    // Wait until every shard has removed the node. A shard in which it is one of two voters would otherwise never
    // commit again (rule R6).
    if (change.type === "remove" && !deps.mayLeave(change.replica, isLost)) {
      this.repeatAnnouncement();
      return undefined;
    }
    if (change.type === "remove" && change.replica === self && this.givesWay(work)) return undefined;
    if (raft.proposeConfiguration(next.configuration) === "accepted") work.proposed = true;
    return undefined;
  }

  /**
   * Appends the configuration that names the leaving node again, unless the log holds one from this term. A snapshot
   * omits the index of the announcement, so a node that started from one uses the snapshot's index instead. The shards'
   * `asOf` may be lower than that, and the new entry makes them raise it.
   */
  private repeatAnnouncement(): void {
    const { raft } = this;
    const { index, configuration } = raft.log.configurations.current;
    if (configuration.facts === undefined || raft.log.term(index) === raft.term) return;
    // Raft refuses a configuration that changes nothing, and compares `facts` by identity.
    raft.proposeConfiguration({ ...configuration, facts: { ...configuration.facts } });
  }

  /**
   * Whether the removal must wait because another node is already leaving. If the last two nodes were both leaving,
   * they would pass leadership back and forth indefinitely. The exception is a node that is down: it is removed before
   * a running one, because the shards of the running node may be waiting for that removal.
   */
  private waitsForLeaver(replica: ReplicaId): boolean {
    const { leaving } = this.raft.configuration.facts ?? {};
    if (leaving === undefined || leaving.includes(replica)) return false;
    return this.isThere(replica) || !leaving.every((other) => this.isThere(other));
  }

  private isThere(replica: ReplicaId): boolean {
    return replica === this.deps.self || this.deps.isConnected(replica);
  }

  /** Tries one leadership transfer per request. If no other node takes over, the leader removes itself. */
  private givesWay(work: Work): boolean {
    if (work.gaveWay) return false;
    work.gaveWay = true;
    return this.deps.giveWay();
  }

  private setReplicas(
    work: Work,
    { count, isDefault }: Extract<MembershipChange, { readonly type: "replicas" }>,
    isLate: boolean,
  ): MembershipResult | undefined {
    const { raft } = this;
    const { configuration } = raft;
    const { facts } = configuration;
    const before = facts?.replicaCount;
    // This runs only while no configuration is uncommitted, so an earlier proposal has committed. Proposing it again
    // could undo the change of a concurrent request.
    if (work.proposed || before === count || (isDefault && before !== undefined)) return { type: "done", replica: 0 };
    if (isLate) return unfinished(work.query, false);
    if (facts === undefined || facts.leaving !== undefined) return undefined;
    work.proposed =
      raft.proposeConfiguration({ ...configuration, facts: { ...facts, replicaCount: count } }) === "accepted";
    return undefined;
  }

  private acceptLoss(
    work: Work,
    { group, generation }: Extract<MembershipChange, { readonly type: "acceptLoss" }>,
    isLate: boolean,
  ): MembershipResult | undefined {
    const { raft, deps } = this;
    const { configuration } = raft;
    const before = revivalOf(configuration, group);
    if (before !== undefined && before.generation >= generation) return { type: "done", replica: before.replica };
    if (isLate && work.proposed) return unfinished(work.query, true);
    const acceptance = deps.acceptLoss(group);
    if (acceptance === undefined || configuration.facts === undefined) return { type: "notLost", replica: 0 };
    // Wait for the missing reports: each node reports its copy of the shard once it notices that the shard has no
    // leader.
    if (acceptance.type === "unreached" && !isLate) return undefined;
    if (acceptance.type !== "revival") return { replica: 0, ...acceptance };
    if (isLate) return unfinished(work.query, work.proposed);
    const facts = withRevival(configuration.facts, acceptance.revival);
    if (raft.proposeConfiguration({ ...configuration, facts }) === "accepted") work.proposed = true;
    return undefined;
  }

  /**
   * Whether the voter must stay until another replica has caught up. For example, in {A, B, C}, C is refilling a
   * replaced disk. If B left, A would hold the only full copy. A voter that is down protects nothing and need not stay.
   */
  private isNeeded(replica: ReplicaId): boolean {
    const { raft } = this;
    const { voters, learners } = raft.configuration;
    if (!voters.includes(replica) || !this.isThere(replica)) return false;
    const others = voters.filter((other) => other !== replica);
    if (others.some((other) => raft.follower(other)?.repairing === true)) return true;
    // Wait for learners to be promoted. A learner that is not connected, such as a place reserved for a future node,
    // delays the removal only if too few voters would remain.
    return learners.some((learner) => this.isThere(learner) || others.length < SAFE_VOTERS);
  }

  /**
   * Clears the leaving mark of a replica whose removal is no longer requested. A request times out if a shard cannot
   * remove the replica or the leader crashes. If the mark stayed, no shard would use the node again.
   */
  private clearAbandonedRemoval(nowMs: number): boolean {
    const { raft } = this;
    const { facts } = raft.configuration;
    const leaving = facts?.leaving?.filter((replica) => this.isAskedToLeave(replica)) ?? [];
    if (facts?.leaving === undefined || leaving.length === facts.leaving.length) this.abandonedSinceMs = undefined;
    else {
      this.abandonedSinceMs ??= nowMs;
      if (nowMs - this.abandonedSinceMs < ABANDONED_MS) return false;
      raft.proposeConfiguration({ ...raft.configuration, facts: withLeaving(facts, leaving) });
      return true;
    }
    return false;
  }

  private isAskedToLeave(replica: ReplicaId): boolean {
    return this.work.some(({ query: { change } }) => change.type === "remove" && change.replica === replica);
  }

  /**
   * Makes the changes that need no request: records the addresses and incarnations that nodes announce, and promotes
   * learners that have caught up.
   */
  private proceed(nowMs: number): void {
    const { raft, deps } = this;
    if (raft.role !== "leader" || !this.isIdle) return;
    const { configuration } = raft;
    if (this.clearAbandonedRemoval(nowMs)) return;
    const told = withAnnounced(configuration, (replica) => deps.announced(replica));
    if (told !== undefined) {
      raft.proposeConfiguration(told);
      return;
    }
    if (!deps.promotesLearners()) return;
    for (const learner of configuration.learners) {
      if (!deps.isConnected(learner) || !raft.isCaughtUp(learner)) continue;
      // A learner with an old release cannot apply the entries, and would displace a voter that can (rule R7).
      if (!deps.features.knows(learner, deps.featureLevel())) continue;
      raft.proposeConfiguration(promoted(configuration, learner));
      return;
    }
  }

  /** Whether this leader is established and serves, with no transfer or configuration change in progress. */
  private get isIdle(): boolean {
    const { raft } = this;
    const { configurations, commitIndex } = raft.log;
    if (!isServed(this.deps.featureLevel())) return false;
    return raft.established && raft.transferee === 0 && configurations.current.index <= commitIndex;
  }

  private answer(peer: ReplicaId, { id, term }: MembershipQuery, end: MembershipResult, nowMs: number): void {
    const { self, group } = this.deps;
    if (peer === self) this.answered({ id, term, end }, nowMs);
    else this.deps.send(peer, { type: "membershipReply", group, id, term, end });
  }

  /**
   * The recorded result for a duplicate request. Otherwise a late copy could be carried out after the request got a
   * definite refusal.
   */
  private endOf(peer: ReplicaId, { id }: MembershipQuery): MembershipResult | undefined {
    if (this.endedTerm !== this.raft.term) this.ended.clear();
    this.endedTerm = this.raft.term;
    return this.ended.get(`${peer} ${id}`);
  }

  private remember({ peer, query }: Work, end: MembershipResult): void {
    if (this.endedTerm !== query.term) return;
    this.ended.set(`${peer} ${query.id}`, end);
    const [oldest] = this.ended.keys();
    if (this.ended.size > MAX_ENDED && oldest !== undefined) this.ended.delete(oldest);
  }
}

/**
 * The result of a change that ran out of time. It is definite only if no leader has proposed it, because an earlier
 * leader's entry may still commit (rule Q2). A refusal by an established leader with no change in progress (`isIdle`)
 * is always definite: an entry of this term has committed by then, and no entry of an earlier term can follow it.
 */
function unfinished({ triedFrom }: MembershipQuery, proposed: boolean): MembershipResult {
  return { type: proposed || triedFrom !== 0 ? "timedOut" : "busy", replica: 0 };
}

/**
 * Whether an earlier leader may already have added the node. If so, the request is neither carried out nor refused.
 *
 * A leader may add the node and crash before it replies. If the node has been removed since, the retry would add it
 * again. If it has become a voter or the cluster has filled up, a change that happened would get a definite refusal
 * (rule Q2). A removal is never in doubt: replica ids are not reused, so a replica that is still a member was not
 * removed.
 */
function isInDoubt({ change, triedFrom }: MembershipQuery, configuration: Configuration): boolean {
  return change.type === "add" && triedFrom !== 0 && nextReplica(configuration) > triedFrom;
}

import type { Configuration, GroupId, ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { PeerMessage } from "../peer-messages.ts";
import type { GroupStop } from "./group-stop.ts";

/** One replica's verdict after comparing the replicas' state hashes at one log index (rule R8). */
export type Decision =
  | { readonly type: "undecided" }
  | { readonly type: "agreed" }
  /** This replica's hash differs from a majority's. */
  | { readonly type: "diverged"; readonly own: number; readonly majority: number }
  /** No hash has a majority, and none can get one. */
  | { readonly type: "split"; readonly hashes: readonly number[] };

const UNDECIDED: Decision = { type: "undecided" };
const AGREED: Decision = { type: "agreed" };

/**
 * @param others the other voters' hashes, undefined for those that have not reported
 * @param counts whether `own` counts towards a majority; a learner's does not
 */
export function decide(own: number | undefined, others: readonly (number | undefined)[], counts = true): Decision {
  const voters = others.length + (counts ? 1 : 0);
  const majority = Math.floor(voters / 2) + 1;
  const heard = (counts ? [own, ...others] : others).filter((hash) => hash !== undefined);
  let best: number | undefined;
  let votes = 0;
  for (const hash of heard) {
    const same = heard.filter((other) => other === hash).length;
    if (same > votes) [best, votes] = [hash, same];
  }
  if (best !== undefined && votes >= majority) {
    if (own === undefined) return UNDECIDED;
    return own === best ? AGREED : { type: "diverged", own, majority: best };
  }
  const silent = voters - heard.length;
  if (!counts) return UNDECIDED;
  return votes + silent < majority ? { type: "split", hashes: heard } : UNDECIDED;
}

/**
 * Compares the voters' recent hashes index by index. A hash covers everything applied before it, so a difference
 * persists at every later index, and a lost message only delays its detection.
 */
export class StateAgreement {
  /** The number of indexes at which this replica agreed with a majority. */
  checks = 0;
  /** The highest index at which this replica agreed with a majority, or 0. */
  agreedIndex = 0;
  private voters: readonly ReplicaId[] = [];
  /** The hashes of each voter and of this replica, by index. */
  private readonly hashes = new Map<ReplicaId, Map<number, number>>();

  /** @param kept how many of each replica's newest hashes to keep */
  constructor(
    private readonly self: ReplicaId,
    private readonly kept: number,
  ) {
    this.hashes.set(self, new Map());
  }

  /** Sets the voters for future comparisons. Earlier decisions are not revisited. */
  follow(voters: readonly ReplicaId[]): void {
    this.voters = voters;
    for (const voter of voters) if (!this.hashes.has(voter)) this.hashes.set(voter, new Map());
    for (const replica of this.hashes.keys()) {
      if (replica !== this.self && !voters.includes(replica)) this.hashes.delete(replica);
    }
  }

  /** Records a replica's hash at `index`, replacing any that it reported before a restart. */
  add(replica: ReplicaId, index: number, hash: number): Decision {
    const known = this.hashes.get(replica);
    if (known === undefined) return UNDECIDED;
    known.set(index, hash);
    if (known.size > this.kept) known.delete(Math.min(...known.keys()));
    const decision = this.decideAt(index);
    if (decision.type === "agreed" && index > this.agreedIndex) {
      this.agreedIndex = index;
      this.checks++;
    }
    return decision;
  }

  /** This replica's hashes, oldest first. */
  get own(): readonly (readonly [index: number, hash: number])[] {
    return [...(this.hashes.get(this.self) ?? [])].toSorted(([a], [b]) => a - b);
  }

  private decideAt(index: number): Decision {
    const others: (number | undefined)[] = [];
    for (const [replica, known] of this.hashes) if (replica !== this.self) others.push(known.get(index));
    return decide(this.hashes.get(this.self)?.get(index), others, this.voters.includes(this.self));
  }
}

type StateHashMessage = Extract<PeerMessage, { type: "stateHash" }>;

export interface ExchangeDependencies {
  readonly group: GroupId;
  readonly self: ReplicaId;
  /** The version of the hash formula. Hashes of other versions are ignored. */
  readonly formula: number;
  /** State hashes are compared at the log indexes that are multiples of this. */
  readonly every: number;
  send(peer: ReplicaId, message: PeerMessage): void;
  onDecided(stop: GroupStop): void;
}

/**
 * A replica that has stopped because no hash has a majority resends its hashes at this interval. The other replicas
 * need them to stop too.
 */
const REPEAT_MS = 1_000;

/** Sends this replica's state hashes to the others, and compares theirs with them (rule R8). */
export class StateExchange {
  readonly agreement: StateAgreement;
  private others: readonly ReplicaId[] = [];
  private repeatedMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: ExchangeDependencies) {
    this.agreement = new StateAgreement(deps.self, nodeLimits.maxStateHashes);
  }

  /** Learners receive and compare hashes, but do not count towards a majority. */
  follow({ voters, learners }: Configuration): void {
    this.agreement.follow(voters);
    this.others = [...voters, ...learners].filter((replica) => replica !== this.deps.self);
  }

  /** Records and sends a local hash. During replay, skips indexes for which the peers no longer keep hashes. */
  announce(index: number, hash: number, commitIndex: number): void {
    const { every, self } = this.deps;
    if (index <= commitIndex - every * nodeLimits.maxStateHashes) return;
    for (const replica of this.others) this.tell(replica, index, hash);
    this.concluded(index, this.agreement.add(self, index, hash));
  }

  heard(peer: ReplicaId, { formula, index, hash }: StateHashMessage): void {
    if (formula !== this.deps.formula || index % this.deps.every !== 0) return;
    this.concluded(index, this.agreement.add(peer, index, hash));
  }

  /** Resends all hashes, since the peer may have missed them or restarted. */
  connected(peer: ReplicaId): void {
    for (const [index, hash] of this.agreement.own) this.tell(peer, index, hash);
  }

  repeat(nowMs: number): void {
    if (nowMs - this.repeatedMs < REPEAT_MS) return;
    this.repeatedMs = nowMs;
    for (const replica of this.others) this.connected(replica);
  }

  private tell(to: ReplicaId, index: number, hash: number): void {
    const { group, formula } = this.deps;
    this.deps.send(to, { type: "stateHash", group, formula, index, hash });
  }

  private concluded(index: number, decision: Decision): void {
    switch (decision.type) {
      case "undecided":
      case "agreed":
        return;
      case "diverged":
        this.deps.onDecided({ reason: "diverged", index, own: decision.own, majority: decision.majority });
        return;
      case "split":
        this.deps.onDecided({ reason: "split", index, hashes: decision.hashes });
    }
  }
}

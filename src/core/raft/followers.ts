import { roleIn } from "./configuration.ts";
import { Progress } from "./progress.ts";
import { majority, majorityReached } from "./quorum.ts";
import type { Configuration, ReplicaId } from "./types.ts";

/**
 * The leader's {@link Progress} for every other replica, and the quorum calculations over them. Learners receive the
 * log but count towards no quorum. The leader itself does not count either, if its newest configuration excludes it
 * (rule R5).
 */
export class Followers {
  private readonly all = new Map<ReplicaId, Progress>();
  private voters: readonly Progress[] = [];
  /**
   * The followers that form a minimal majority with the leader: the voters with the lowest ids, which would campaign
   * first. All other followers are *spare*.
   */
  private core: readonly Progress[] = [];
  private selfVotes = false;
  /** A reusable buffer with one value per voter. */
  private readonly counted: number[] = [];

  constructor(
    private readonly self: ReplicaId,
    configuration: Configuration,
    nextIndex: number,
  ) {
    this.reconfigure(configuration, nextIndex);
  }

  /** @param nextIndex the first index to send to a new replica */
  reconfigure(configuration: Configuration, nextIndex: number): void {
    const voters: Progress[] = [];
    for (const replica of [...configuration.voters, ...configuration.learners]) {
      if (replica === this.self) continue;
      const progress = this.all.get(replica) ?? new Progress(nextIndex);
      this.all.set(replica, progress);
      if (roleIn(configuration, replica) === "voter") voters.push(progress);
    }
    for (const replica of this.all.keys()) if (roleIn(configuration, replica) === "none") this.all.delete(replica);
    this.voters = voters;
    this.selfVotes = roleIn(configuration, this.self) === "voter";
    this.counted.length = 0;
    const others = configuration.voters.filter((replica) => replica !== this.self).sort((a, b) => a - b);
    const needed = majority(configuration.voters.length) - (this.selfVotes ? 1 : 0);
    this.core = others.slice(0, needed).flatMap((replica) => this.all.get(replica) ?? []);
  }

  /** Whether this follower is spare: commits do not need it as long as the followers in `core` keep up. */
  isSpare(progress: Progress): boolean {
    return !this.core.includes(progress);
  }

  /** Whether every follower in `core` has stored the entries up to `index`. */
  coreHas(index: number): boolean {
    for (const { matchIndex, repairing } of this.core) if (repairing || matchIndex < index) return false;
    return true;
  }

  get(replica: ReplicaId): Progress | undefined {
    return this.all.get(replica);
  }

  voter(replica: ReplicaId): Progress | undefined {
    const progress = this.all.get(replica);
    return progress !== undefined && this.voters.includes(progress) ? progress : undefined;
  }

  entries(): Iterable<[ReplicaId, Progress]> {
    return this.all;
  }

  progresses(): Iterable<Progress> {
    return this.all.values();
  }

  /** The largest value that a majority of the voters has reached. */
  reached(own: number, valueOf: (progress: Progress) => number): number {
    let voter = 0;
    for (const progress of this.voters) this.counted[voter++] = valueOf(progress);
    if (this.selfVotes) this.counted[voter++] = own;
    return majorityReached(this.counted);
  }

  /** Whether a majority has responded since the previous call. */
  heardMajority(): boolean {
    let heard = this.selfVotes ? 1 : 0;
    for (const progress of this.voters) if (progress.active) heard++;
    for (const progress of this.all.values()) progress.active = false;
    return heard >= majority(this.voters.length + (this.selfVotes ? 1 : 0));
  }

  /** The eligible voter with the highest match index, preferring the most recent responder. 0 if there is none. */
  successor(eligible: (replica: ReplicaId) => boolean): ReplicaId {
    let best: ReplicaId = 0;
    let most: Progress | undefined;
    for (const [replica, progress] of this.all) {
      if (!this.voters.includes(progress) || progress.repairing || !eligible(replica)) continue;
      if (most !== undefined && !isAhead(progress, most)) continue;
      best = replica;
      most = progress;
    }
    return best;
  }
}

function isAhead(one: Progress, other: Progress): boolean {
  if (one.matchIndex !== other.matchIndex) return one.matchIndex > other.matchIndex;
  return one.confirmedRound > other.confirmedRound;
}

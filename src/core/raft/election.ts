import { majority } from "./quorum.ts";
import { type Floor, type HardState, type ReplicaId, UNKNOWN_INDEX } from "./types.ts";
import type { RaftLog } from "./log.ts";
import type { Outbox } from "./outbox.ts";
import { roleIn } from "./configuration.ts";
import type { RaftOptions } from "./options.ts";

/**
 * The tally of one round of votes or pre-votes (thesis §9.6). The caller passes only replies for this election's term
 * (rule R2).
 */
export class Election {
  private readonly granted = new Set<ReplicaId>();
  private readonly refused = new Set<ReplicaId>();

  /**
   * @param voters the current configuration's voters; other replies are ignored (rule R5)
   * @param phase "preVote" probes `term` without entering it, "vote" asks for votes in it
   */
  constructor(
    readonly phase: "preVote" | "vote",
    readonly term: number,
    private readonly voters: readonly ReplicaId[],
  ) {}

  count(from: ReplicaId, granted: boolean): void {
    if (!this.voters.includes(from) || this.granted.has(from) || this.refused.has(from)) return;
    (granted ? this.granted : this.refused).add(from);
  }

  get won(): boolean {
    return this.granted.size >= majority(this.voters.length);
  }

  get lost(): boolean {
    return this.refused.size >= majority(this.voters.length);
  }
}

/**
 * A replica's durable voting state: its term, its vote in that term and, after losing entries, its *floor*, the
 * position that its log had reached (rule D7).
 *
 * A replica with a floor is under repair. It does not campaign or count towards commits until its log reaches the floor
 * again. Its earlier acknowledgements were counted, so it votes as if it still had the lost log. Otherwise it could
 * lose an entry that was committed with its help, and then vote for a candidate that never had it.
 */
export class Ballot {
  constructor(
    private hard: HardState,
    private readonly log: RaftLog,
    private readonly outbox: Outbox,
  ) {
    const { floor } = hard;
    // Persist the floor in the same flush that discards the log.
    if (floor !== undefined && log.restarted && log.lastIndex === 0) outbox.setHardState(hard);
    // The current leader may have counted the lost entries, so the repair can end only with an entry of a later term.
    if (floor?.index === UNKNOWN_INDEX && floor.term === hard.term) this.enter(hard.term + 1);
    this.settle();
  }

  get term(): number {
    return this.hard.term;
  }

  get vote(): ReplicaId {
    return this.hard.vote;
  }

  get floor(): Floor | undefined {
    return this.hard.floor;
  }

  get repairing(): boolean {
    return this.hard.floor !== undefined;
  }

  enter(term: number): void {
    this.set({ term, vote: 0 });
  }

  voteFor(candidate: ReplicaId): void {
    if (this.hard.vote === 0) this.set({ term: this.hard.term, vote: candidate });
  }

  campaign(self: ReplicaId): void {
    this.set({ term: this.hard.term + 1, vote: self });
  }

  /** Whether a candidate's log is as up to date as any log that this replica has acknowledged (Raft §5.4.1). */
  favours(lastIndex: number, lastTerm: number): boolean {
    const { floor } = this.hard;
    return floor === undefined ? this.log.isUpToDate(lastIndex, lastTerm) : reaches(floor, lastIndex, lastTerm);
  }

  /** Whether this replica's log reaches the entry, for the purpose of voting. During a repair, the lost log counts. */
  reaches(index: number, term: number): boolean {
    const end = this.hard.floor ?? { index: this.log.lastIndex, term: this.log.lastTerm };
    return reaches({ index, term }, end.index, end.term);
  }

  /**
   * Ends a repair, by clearing the floor (the lost log's end), once the log has reached the floor. The entries are
   * written in the same flush or an earlier one, so a restart never finds the floor cleared and the entries missing.
   */
  settle(): void {
    const { floor, term, vote } = this.hard;
    if (floor === undefined || !reaches(floor, this.log.lastIndex, this.log.lastTerm)) return;
    this.hard = { term, vote };
    this.outbox.setHardState(this.hard);
  }

  private set({ term, vote }: HardState): void {
    const { floor } = this.hard;
    this.hard = floor === undefined ? { term, vote } : { term, vote, floor };
    this.outbox.setHardState(this.hard);
  }
}

function reaches(floor: Floor, lastIndex: number, lastTerm: number): boolean {
  return lastTerm > floor.term || (lastTerm === floor.term && lastIndex >= floor.index);
}

/**
 * Whether this replica may campaign: it is a voter in the current configuration, or in the previous one while the
 * current one is uncommitted. The second case arises when the leader of two voters appends its own removal and crashes.
 * The other voter lacks that entry and cannot win, so the old leader must campaign, without counting its own vote
 * (thesis §4.2.2).
 *
 * Granting votes has no such condition. Even a learner votes when asked, because its configuration may be stale (§4.1).
 */
export function isCandidate({ configurations, commitIndex }: RaftLog, self: ReplicaId): boolean {
  const { current } = configurations;
  if (roleIn(current.configuration, self) === "voter") return true;
  // Use the previous configuration, not the one at the commit index, which is 0 after a restart.
  const before = configurations.at(current.index - 1);
  return current.index > commitIndex && roleIn(before, self) === "voter";
}

/**
 * A follower's election timeout while it knows the leader. Instead of relying on random timeouts (Raft §5.2), followers
 * time out in id order, at staggered times, so each has time to win before the next starts. Timeouts are fully random
 * only after an election without a winner.
 *
 * @param voters the current configuration's voters
 */
export function successionTimeoutMs(
  { self, electionTimeoutMs, heartbeatIntervalMs, random }: RaftOptions,
  voters: readonly ReplicaId[],
  leader: ReplicaId,
): number {
  let before = 0;
  for (const voter of voters) if (voter < self && voter !== leader) before++;
  const slotMs = Math.min(heartbeatIntervalMs, electionTimeoutMs / Math.max(1, voters.length - 1));
  // Wait slightly longer than the election timeout: the other voters refuse to vote until they too have not heard the
  // leader for that long (rule R1).
  return electionTimeoutMs + slotMs * (before + 0.2 + 0.2 * random());
}

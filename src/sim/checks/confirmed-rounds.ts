import { majorityReached } from "../../core/raft/quorum.ts";
import type { ReplicaId } from "../../core/raft/types.ts";

interface Rounds {
  /** When the first heartbeat of each round was sent. */
  readonly sentAtMs: Map<number, number>;
  /** The newest round that each follower has answered. */
  readonly answered: Map<ReplicaId, number>;
  confirmedMs: number | undefined;
}

/** Derives from the sent messages which heartbeat rounds a majority has answered. */
export class ConfirmedRounds {
  private readonly byTerm = new Map<number, Rounds>();

  beat(term: number, round: number, nowMs: number): void {
    if (round === 0) return;
    const { sentAtMs } = this.of(term);
    if (!sentAtMs.has(round)) sentAtMs.set(round, nowMs);
  }

  answered(from: ReplicaId, term: number, round: number): void {
    const { answered } = this.of(term);
    answered.set(from, Math.max(round, answered.get(from) ?? 0));
  }

  /**
   * The send time of the newest round that a majority has answered, if any. A single voter needs no answer.
   *
   * @param voters the voters of each configuration that may be active
   */
  confirmedMs(
    leader: ReplicaId,
    term: number,
    voters: readonly (readonly ReplicaId[])[],
    nowMs: number,
  ): number | undefined {
    const rounds = this.of(term);
    for (const each of voters) {
      const reached = each.map((voter) =>
        voter === leader ? Number.POSITIVE_INFINITY : (rounds.answered.get(voter) ?? 0),
      );
      const confirmed = majorityReached(reached);
      if (confirmed === Number.POSITIVE_INFINITY) return (rounds.confirmedMs = nowMs);
      const atMs = rounds.sentAtMs.get(confirmed);
      if (atMs === undefined || atMs < (rounds.confirmedMs ?? 0)) continue;
      rounds.confirmedMs = atMs;
      for (const old of rounds.sentAtMs.keys()) if (old < confirmed) rounds.sentAtMs.delete(old);
    }
    return rounds.confirmedMs;
  }

  private of(term: number): Rounds {
    let rounds = this.byTerm.get(term);
    if (rounds === undefined) {
      rounds = { sentAtMs: new Map(), answered: new Map(), confirmedMs: undefined };
      this.byTerm.set(term, rounds);
    }
    return rounds;
  }
}

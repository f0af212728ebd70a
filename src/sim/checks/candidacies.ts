import { majority } from "../../core/raft/quorum.ts";
import type { Message, ReplicaId } from "../../core/raft/types.ts";
import { check } from "./violation.ts";
import { TERMS } from "./map-keys.ts";

interface Candidacy {
  /** Replicas that granted a pre-vote. */
  readonly supporters: Set<ReplicaId>;
  /**
   * The candidate's possible voter sets at each pre-vote. The voters may change while the vote request waits for the
   * candidate's flush.
   */
  readonly voters: (readonly ReplicaId[])[];
}

/** Checks that a replica requests votes only after a won pre-vote or a leadership transfer to it (rule R1). */
export class Candidacies {
  /** By candidate and term. */
  private readonly candidacies = new Map<number, Candidacy>();
  /** Recipients of `timeoutNow`, by node and term. */
  private readonly told = new Set<number>();

  /** @param votersOf the voters of each configuration that may be active on the node */
  constructor(private readonly votersOf: (node: ReplicaId) => readonly (readonly ReplicaId[])[]) {}

  /** Called for each outgoing message. */
  sent(message: Message): void {
    const { to, from, term } = message;
    if (message.type === "preVoteReply" && message.granted) this.supported(to, term, from);
    else if (message.type === "timeoutNow") this.told.add(keyOf(to, term + 1));
    else if (message.type === "voteRequest") this.stands(from, term);
  }

  private stands(candidate: ReplicaId, term: number): void {
    const { supporters, voters: before } = this.of(candidate, term);
    const isMajority = (voters: readonly ReplicaId[]): boolean =>
      voters.filter((voter) => voter === candidate || supporters.has(voter)).length >= majority(voters.length);
    const may = this.told.has(keyOf(candidate, term)) || [...before, ...this.votersOf(candidate)].some(isMajority);
    check(may, "R1 a candidate wins a pre-vote first", () => {
      return `node${candidate} enters term ${term} with pre-votes only from [${[...supporters].join(", ")}]`;
    });
  }

  private supported(candidate: ReplicaId, term: number, by: ReplicaId): void {
    const { supporters, voters } = this.of(candidate, term);
    supporters.add(by);
    voters.push(...this.votersOf(candidate));
  }

  private of(candidate: ReplicaId, term: number): Candidacy {
    const key = keyOf(candidate, term);
    let candidacy = this.candidacies.get(key);
    if (candidacy === undefined) this.candidacies.set(key, (candidacy = { supporters: new Set(), voters: [] }));
    return candidacy;
  }
}

function keyOf(node: ReplicaId, term: number): number {
  return node * TERMS + term;
}

import type { Slot } from "./slot.ts";
import type { CommitCertificate, Evidence, NewView, PreparedCertificate, ReplicaId, SignedVote } from "./types.ts";
import type { Validators } from "./validators.ts";

/** Maximum votes kept per replica and batch. The first ones seen are kept. */
const MAX_SEEN = 12;

/** Evidence is two votes with the same signer, type, view and batch but different digests (rule P4). */
export function isEvidence({ first, second }: Evidence): boolean {
  return (
    first.replica === second.replica &&
    first.type === second.type &&
    first.view === second.view &&
    first.batch === second.batch &&
    first.digest !== second.digest
  );
}

/** Detects equivocation in votes, whether they arrive directly, in certificates or relayed in `witness` messages. */
export class Conflicts {
  private readonly proven = new Map<ReplicaId, Evidence>();

  /** @returns evidence if the vote contradicts an earlier one */
  observe(slot: Slot, vote: SignedVote): Evidence | undefined {
    const key = `${vote.replica}/${vote.type}/${vote.view}`;
    const first = slot.seen.get(key);
    if (first === undefined) {
      if (this.hasRoom(slot, vote.replica)) slot.seen.set(key, vote);
      return undefined;
    }
    return first.digest === vote.digest ? undefined : { first, second: vote };
  }

  /** The limit is per replica, so a flooding replica cannot crowd out the others. */
  private hasRoom({ seen }: Slot, replica: ReplicaId): boolean {
    if (seen.size < MAX_SEEN) return true;
    let own = 0;
    for (const vote of seen.values()) if (vote.replica === replica) own++;
    return own < MAX_SEEN;
  }

  /** @returns false if there already is evidence against the replica */
  convict(evidence: Evidence): boolean {
    const { replica } = evidence.first;
    if (this.proven.has(replica)) return false;
    this.proven.set(replica, evidence);
    return true;
  }

  isProven(replica: ReplicaId): boolean {
    return this.proven.has(replica);
  }

  get all(): ReadonlyMap<ReplicaId, Evidence> {
    return this.proven;
  }
}

// Votes are also extracted from certificates, because any vote can reveal equivocation (rule P4).

export function votesOfPrepared(certificate: PreparedCertificate, validators: Validators): SignedVote[] {
  const { view, batch, digest, prePrepare, prepares } = certificate;
  const place = { view, batch, digest };
  return [
    { type: "prePrepare", ...place, replica: validators.primary(view), signature: prePrepare },
    ...prepares.map((signed): SignedVote => ({ type: "prepare", ...place, ...signed })),
  ];
}

export function votesOfCommitted({ view, batch, digest, commits }: CommitCertificate): SignedVote[] {
  return commits.map((signed) => ({ type: "commit", view, batch, digest, ...signed }));
}

export function votesOfNewView({ view, chosen, viewChanges }: NewView, validators: Validators): SignedVote[] {
  const replica = validators.primary(view);
  return [
    ...viewChanges.flatMap(({ prepared }) => prepared.flatMap((each) => votesOfPrepared(each, validators))),
    ...chosen.map((each): SignedVote => ({ type: "prePrepare", view, replica, ...each })),
  ];
}

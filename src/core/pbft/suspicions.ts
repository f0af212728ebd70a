import type { ReplicaId } from "./types.ts";

/** Signs of misbehaviour that prove nothing (rule P4): an honest replica can be slow, partitioned or framed. */
export const suspicionReasons = [
  "badSignature",
  "badMessage",
  "silent",
  "slowPrimary",
  "badNewView",
  "badCertificate",
  "otherResult",
  "oddVote",
  "tooMuch",
] as const;
export type SuspicionReason = (typeof suspicionReasons)[number];

/** Counts suspicions for operators. A suspicion never causes a replica to be isolated. */
export class Suspicions {
  private readonly counts = new Map<ReplicaId, Map<SuspicionReason, number>>();

  add(replica: ReplicaId, reason: SuspicionReason): void {
    const of = this.counts.get(replica) ?? new Map<SuspicionReason, number>();
    of.set(reason, (of.get(reason) ?? 0) + 1);
    this.counts.set(replica, of);
  }

  of(replica: ReplicaId): ReadonlyMap<SuspicionReason, number> {
    return this.counts.get(replica) ?? new Map();
  }
}

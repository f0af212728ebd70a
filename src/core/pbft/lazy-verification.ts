import { equalOutcomes } from "./content.ts";
import type { Core } from "./core.ts";
import type { Execution } from "./execution.ts";
import type { Slot } from "./slot.ts";
import type { Executed, Message, ReplicaId, SignedVote, Vote } from "./types.ts";

export interface UnverifiedMessage {
  readonly from: ReplicaId;
  readonly message: Message;
}

/**
 * Skips the signature check, which costs about a hundred hashes, for votes that only repeat what a quorum has already
 * voted. Such a vote is kept unverified. If the same replica's conflicting vote appears later, the kept vote goes back
 * to the host for verification, and the pair becomes evidence (rule P4).
 */
export class LazyVerification {
  private returned: UnverifiedMessage[] = [];

  constructor(
    private readonly core: Core,
    private readonly execution: Pick<Execution, "certified" | "isCheckpoint">,
  ) {}

  /** @returns true if the message needs neither verification nor further handling */
  skipsVerification(from: ReplicaId, message: Message): boolean {
    if (message.type === "evidence") return this.core.conflicts.isProven(message.evidence.first.replica);
    if (message.type !== "prepare" && message.type !== "commit" && message.type !== "executed") return false;
    const slot = this.core.window.find(message.batch);
    if (slot === undefined || message.replica !== from || slot.mustVerify.has(from)) return false;
    if (!(message.type === "executed" ? this.isCertified(slot, message) : isAgreed(slot, message))) return false;
    const unverified = slot.unverified.get(from) ?? [];
    slot.unverified.set(from, unverified);
    if (message.type !== "executed" && !unverified.some(({ type }) => type === message.type)) unverified.push(message);
    return true;
  }

  /** A checkpoint needs a quorum of matching outcomes; any other batch needs f+1. */
  private isCertified({ batch, outcome }: Slot, executed: Executed): boolean {
    const { window } = this.core;
    if (outcome === undefined || !equalOutcomes(outcome, executed.outcome)) return false;
    return this.execution.isCheckpoint(batch) ? window.stable >= batch : this.execution.certified >= batch;
  }

  /** If the given vote conflicts with an unverified vote of the same signer, queues the latter for verification. */
  compare(slot: Slot, { replica, type, view, digest }: SignedVote): void {
    const unverified = slot.unverified.get(replica)?.find((other) => other.type === type && other.view === view);
    if (unverified === undefined || unverified.digest === digest) return;
    slot.mustVerify.add(replica);
    this.returned.push({ from: replica, message: unverified });
  }

  take(): readonly UnverifiedMessage[] {
    if (this.returned.length === 0) return this.returned;
    const returned = this.returned;
    this.returned = [];
    return returned;
  }
}

function isAgreed({ prepared, decided }: Slot, { type, view, digest }: Vote): boolean {
  const agreed = type === "prepare" ? prepared : decided;
  return agreed?.view === view && agreed.digest === digest;
}

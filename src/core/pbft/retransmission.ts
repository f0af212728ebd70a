import { limits } from "../kernel/limits.ts";
import type { Core } from "./core.ts";
import type { Execution } from "./execution.ts";
import type { Bounds } from "./options.ts";
import type { Ordering } from "./ordering.ts";
import type { Slot } from "./slot.ts";
import type { Batch, DecidedBatch, Message, ReplicaId, Status } from "./types.ts";
import type { ViewChanger } from "./view-changer.ts";

/** Number of batches retransmitted in reply to one status message. */
const BATCHES_TOLD = 8;
/** Estimated size of the reply to a status message. Most of it is a new-view message. */
export const STATUS_ANSWER_BYTES = 32 * 1024;
/** Estimated size of a batch's certificate. */
const MIN_BATCH_BYTES = 1024;
/** A replica that is not stuck still broadcasts its status after this many intervals. */
const IDLE_INTERVALS = 10;

/**
 * Recovers from message loss and downtime. A replica that makes no progress broadcasts its status, and the others send
 * what it lacks (Castro, "Practical Byzantine Fault Tolerance", PhD thesis 2001, §5.2). Nothing is sent twice in normal
 * operation.
 */
export class Retransmission {
  private readonly heard = new Map<ReplicaId, Status>();
  /** Bytes sent to each requester in this interval. */
  private readonly answered = new Map<ReplicaId, number>();
  private intervalStartMs = 0;
  private quiet = 0;
  private reached = "";
  private turn: ReplicaId;

  constructor(
    private readonly core: Core,
    private readonly deps: {
      readonly ordering: Ordering;
      readonly execution: Execution;
      readonly viewChanger: ViewChanger;
    },
  ) {
    this.turn = core.options.self;
  }

  tick(): void {
    const { clock, options } = this.core;
    this.fetchBodies();
    if (clock.monotonicMs - this.intervalStartMs < options.timing.statusIntervalMs) return;
    this.intervalStartMs = clock.monotonicMs;
    this.answered.clear();
    // Forward even if the ledger makes progress: the primary may be ordering only other nodes' bundles.
    this.forwardOverdue();
    const status = this.status();
    const reached = `${status.view} ${status.changing} ${status.stable} ${status.executed} ${status.certified}`;
    const isStuck = reached === this.reached && this.isUnfinished(status);
    this.reached = reached;
    this.quiet = isStuck ? IDLE_INTERVALS : this.quiet + 1;
    if (this.quiet < IDLE_INTERVALS) return;
    this.quiet = 0;
    this.core.outbox.send("all", status);
    this.catchUp();
  }

  /** Broadcasts the status at the next interval, because this replica may be behind. */
  hurry(): void {
    this.quiet = IDLE_INTERVALS;
  }

  private status(): Status {
    const { views, window } = this.core;
    return {
      type: "status",
      view: views.view,
      changing: views.isChanging,
      stable: window.stable,
      executed: window.executed,
      certified: this.deps.execution.certified,
    };
  }

  private isUnfinished({ changing, executed, certified }: Status): boolean {
    const { pool, window, options } = this.core;
    if (options.application.isEnded || changing || certified < executed || pool.size > 0) return true;
    for (const { batch } of window.values()) if (batch > executed) return true;
    return [...this.heard.values()].some((other) => other.executed > executed);
  }

  /** Forwards overdue bundles, which may not have reached the primary or the other replicas. */
  private forwardOverdue(): void {
    const { pool, clock, options, outbox, validators, views } = this.core;
    const primary = validators.primary(views.view);
    for (const bundle of pool.overdue(clock.monotonicMs, options.timing.requestTimeoutMs / 4)) {
      const to = bundle.replica === options.self ? "all" : primary;
      if (to !== options.self) outbox.send(to, { type: "bundle", bundle });
    }
  }

  /** Fetches missing bodies from one replica after another, because some replicas may not reply. */
  private fetchBodies(): void {
    const { window, clock, options, outbox } = this.core;
    const delayMs = options.timing.statusIntervalMs / 4;
    for (const slot of window.values()) {
      const { missing, batch, fetch } = slot;
      if (missing === undefined) continue;
      fetch.atMs ??= clock.monotonicMs;
      // Wait before fetching the body, because its bundles may still be in flight.
      if (clock.monotonicMs - fetch.atMs < delayMs) continue;
      fetch.atMs = clock.monotonicMs;
      const holders = this.deps.ordering.holders(slot, missing).filter((replica) => replica !== options.self);
      const to = holders[fetch.tries++ % (holders.length + 1)] ?? this.nextPeer();
      outbox.send(to, { type: "fetch", batch, digest: missing });
    }
  }

  private nextPeer(count = this.core.validators.count): ReplicaId {
    do this.turn = (this.turn + 1) % count;
    while (this.turn === this.core.options.self && count > 1);
    return this.turn;
  }

  /** Requests batches from a replica that is ahead, choosing round-robin. */
  private catchUp(): void {
    const { window, validators, outbox } = this.core;
    // Nodes outside the validator set are asked too, because all of the set's own members may have left since.
    const count = Math.max(validators.count, ...[...this.heard.keys()].map((peer) => peer + 1));
    for (let tries = 0; tries < count; tries++) {
      const peer = this.nextPeer(count);
      if ((this.heard.get(peer)?.executed ?? 0) <= window.executed) continue;
      outbox.send(peer, { type: "catchUp", from: window.executed + 1 });
      return;
    }
  }

  /** Handles committed batches and their certificates. */
  receive(from: ReplicaId, batches: readonly DecidedBatch[]): void {
    const { window, certificates, suspicions, outbox } = this.core;
    const { ordering } = this.deps;
    let isNew = false;
    for (const { certificate, body } of batches) {
      const { batch, digest } = certificate;
      if (batch <= window.executed || !window.takes(batch)) continue;
      if (!certificates.isCommitted(certificate) || body.digest !== digest) {
        suspicions.add(from, "badCertificate");
        return;
      }
      const slot = window.open(batch);
      slot.decided ??= certificate;
      slot.bodies.set(digest, body);
      ordering.keepDecided(slot);
      isNew = true;
    }
    const last = batches.at(-1)?.certificate.batch ?? 0;
    if (isNew && (this.heard.get(from)?.executed ?? 0) > last) outbox.send(from, { type: "catchUp", from: last + 1 });
  }

  /** Rate-limits replies, so that a Byzantine replica cannot exhaust the others' bandwidth. */
  private mayAnswer(from: ReplicaId): boolean {
    if ((this.answered.get(from) ?? 0) < limits.maxAnsweredBytes) return true;
    this.core.suspicions.add(from, "tooMuch");
    return false;
  }

  private spend(to: ReplicaId, bytes: number): void {
    this.answered.set(to, (this.answered.get(to) ?? 0) + bytes);
  }

  answer(from: ReplicaId, message: Extract<Message, { type: "status" | "fetch" | "catchUp" }>): void {
    const { window, outbox } = this.core;
    if (message.type === "status") this.heard.set(from, message);
    if (!this.mayAnswer(from)) return;
    if (message.type === "status") {
      this.spend(from, STATUS_ANSWER_BYTES);
      this.resendMissing(from, message);
      this.resendEvidence(from);
      return;
    }
    if (message.type === "fetch") {
      const body = window.find(message.batch)?.bodies.get(message.digest);
      if (body === undefined) return;
      this.spend(from, sizeOf(body));
      outbox.send(from, { type: "body", batch: message.batch, body });
      return;
    }
    const batches = this.decidedFrom(message.from);
    if (batches.length === 0) return;
    for (const { body } of batches) this.spend(from, sizeOf(body));
    outbox.send(from, { type: "decided", batches });
  }

  private decidedFrom(first: number): DecidedBatch[] {
    const { window, options } = this.core;
    return decidedBatches(first, window.executed, options.bounds, (batch) => {
      return batch > window.low ? window.find(batch)?.ready : options.history.read(batch);
    });
  }

  /** Resends the checkpoint, view messages and votes that the other replica lacks. */
  private resendMissing(to: ReplicaId, status: Status): void {
    const { window, views, outbox } = this.core;
    if (window.checkpoint !== undefined && status.stable < window.stable) {
      outbox.send(to, { type: "stable", certificate: window.checkpoint });
    }
    const { newest } = this.deps.execution;
    if (this.core.signer.isSilent && newest !== undefined && newest.batch > Math.max(status.certified, window.stable)) {
      outbox.send(to, { type: "stable", certificate: newest });
    }
    const isBehind = status.view < views.entered || (status.view === views.entered && status.changing);
    if (views.newView !== undefined && isBehind) outbox.send(to, views.newView);
    const { own } = this.deps.viewChanger;
    if (views.isChanging && own !== undefined) outbox.send(to, own);
    // Loop over an offset, not from the number in the status. A Byzantine replica could report 2^53, where adding one
    // has no effect and the loop would never end.
    for (let ahead = 1; ahead <= BATCHES_TOLD; ahead++) {
      const slot = window.find(status.certified + ahead);
      const executed = slot?.executed.get(this.core.options.self);
      if (executed !== undefined) outbox.send(to, executed);
    }
    // Resend outcomes for checkpoints at which the other replica has f+1 outcomes, but not the quorum that makes them
    // stable. That replica cannot wait for a later checkpoint if its window is full or the batch is the validator set's
    // last.
    for (const { batch, executed } of window.values()) {
      if (batch <= status.stable || batch > status.certified || !this.deps.execution.isCheckpoint(batch)) continue;
      const outcome = executed.get(this.core.options.self);
      if (outcome !== undefined) outbox.send(to, outcome);
    }
    for (let ahead = 1; ahead <= BATCHES_TOLD; ahead++) {
      const slot = window.find(status.executed + ahead);
      if (slot !== undefined) this.tellVotes(to, slot);
    }
  }

  /**
   * Resends all evidence. A replica that was down or partitioned when evidence was broadcast has missed it, and its
   * status does not show that (rule P4). Evidence from an earlier validator set is left out, because a message cannot
   * name the set in which the evidence's votes were signed.
   */
  private resendEvidence(to: ReplicaId): void {
    const { conflicts, outbox } = this.core;
    for (const evidence of conflicts.all.values()) {
      if (evidence.set === undefined) outbox.send(to, { type: "evidence", evidence });
    }
  }

  private tellVotes(to: ReplicaId, { proposal, bodies, prepares, commits, unverified }: Slot): void {
    const { outbox, options } = this.core;
    const header = proposal === undefined ? undefined : (proposal.header ?? bodies.get(proposal.digest)?.header);
    if (proposal !== undefined && header !== undefined) {
      const { view, batch, digest, signature } = proposal;
      outbox.send(to, { type: "prePrepare", view, batch, header, digest, signature });
    }
    for (const votes of [prepares, commits]) {
      const own = votes.get(options.self);
      if (own !== undefined) outbox.send(to, own);
    }
    // Send the other replica its own last vote. If it has no record of that vote, its storage was rolled back and it
    // must stop signing (rule P5).
    const theirs = commits.get(to) ?? unverified.get(to)?.at(-1) ?? prepares.get(to);
    if (theirs !== undefined) outbox.send(to, { type: "witness", votes: [theirs] });
  }
}

/** As many of the batches from `first` to `last` as fit one message. */
export function decidedBatches(
  first: number,
  last: number,
  bounds: Bounds,
  read: (batch: number) => DecidedBatch | undefined,
): DecidedBatch[] {
  const batches: DecidedBatch[] = [];
  let bytes = 0;
  for (let batch = first; batch <= last && batches.length < bounds.maxBatchesAhead; batch++) {
    const decided = read(batch);
    if (decided === undefined) break;
    bytes += sizeOf(decided.body);
    if (batches.length > 0 && bytes > bounds.maxBatchBytes) break;
    batches.push({ certificate: decided.certificate, body: decided.body });
  }
  return batches;
}

/** Approximate size in bytes, including the certificate. */
export function sizeOf({ bundles }: Batch): number {
  return bundles.reduce((sum, { size }) => sum + size, MIN_BATCH_BYTES);
}

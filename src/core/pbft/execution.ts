import { assert } from "../kernel/assert.ts";
import { equalOutcomes } from "./content.ts";
import type { Core } from "./core.ts";
import type { Slot } from "./slot.ts";
import type { Executed, ExecutedCertificate } from "./types.ts";

/**
 * Executes committed batches in order, broadcasts each outcome in an `executed` message, and counts the outcomes of
 * other replicas. f+1 matching messages certify a result for clients (rule P7). At every `checkpointEvery`-th batch and
 * at a validator set's last batch, a quorum of these messages forms a stable checkpoint, so they also serve as the
 * CHECKPOINT messages of OSDI 1999 §4.3.
 */
export class Execution {
  /** The highest batch with f+1 matching outcomes. Its chain hash covers all earlier batches. */
  certified: number;
  /** The certificate of the batch `certified`. Undefined if that batch was certified before a restart. */
  newest: ExecutedCertificate | undefined;

  constructor(
    private readonly core: Core,
    /** Reports how long an executed bundle waited for the primary. */
    private readonly served: (waitedMs: number) => void,
  ) {
    this.certified = core.window.executed;
  }

  /** @returns whether anything was executed */
  advance(): boolean {
    const { window, options } = this.core;
    const before = window.executed;
    while (!options.application.isEnded) {
      const slot = window.find(window.executed + 1);
      if (slot === undefined || !this.execute(slot)) break;
    }
    if (window.executed === before) return false;
    this.settle();
    return true;
  }

  private execute(slot: Slot): boolean {
    const { window, pool, options, outbox, signer, clock } = this.core;
    const { application } = options;
    if (slot.ready === undefined) return false;
    const { certificate, body } = slot.ready;
    const { resultRoot, chainHash } = application.execute(body);
    assert(application.executed === slot.batch, "batches must be executed in order");
    slot.outcome = { digest: certificate.digest, resultRoot, chainHash };
    window.executed = slot.batch;
    // If this replica had to fetch the batch, the delay is not the primary's fault.
    if (slot.isAccepted && slot.fetch.tries === 0) {
      for (const bundle of body.bundles) this.served(pool.waitOf(bundle, clock.monotonicMs));
    }
    for (const { replica, number } of body.bundles) {
      const last = application.lastBundle(replica);
      pool.executed(replica, last, clock.monotonicMs);
      if (number > last) pool.passedOver(replica);
    }
    outbox.keep({ type: "decided", certificate });
    outbox.hasExecuted(slot.batch);
    if (slot.batch > window.stable) signer.executed(slot.batch, slot.outcome);
    else this.compare(slot, window.checkpoint);
    this.judge(slot);
    return true;
  }

  /** Counts a replica's signed outcome. Its batch must be within the window (between the water marks). */
  receive(executed: Executed): void {
    const slot = this.core.window.open(executed.batch);
    if (slot.executed.has(executed.replica)) return;
    slot.executed.set(executed.replica, executed);
    this.judge(slot);
  }

  private judge(slot: Slot): void {
    const { certificates } = this.core;
    const certificate = this.certificateOf(slot);
    if (certificate === undefined || !certificates.isExecuted(certificate)) return;
    this.compare(slot, certificate);
    this.certify(certificate);
    if (this.isCheckpoint(slot.batch) && certificates.isStable(certificate)) this.adopt(certificate);
  }

  isCheckpoint(batch: number): boolean {
    return batch % this.core.options.bounds.checkpointEvery === 0 || this.isLast(batch);
  }

  /** Whether the batch is known to be this validator set's last. */
  private isLast(batch: number): boolean {
    const { application } = this.core.options;
    return application.isEnded && batch === application.executed;
  }

  /** Called when the replica gets its key. Signs the outcomes of the batches that it executed without a key. */
  signAgain(): void {
    const { window, signer } = this.core;
    for (const { batch, outcome } of window.all()) {
      if (outcome !== undefined && batch > window.stable) signer.executed(batch, outcome);
    }
  }

  private certify(certificate: ExecutedCertificate): void {
    const { window, outbox } = this.core;
    if (certificate.batch <= this.certified || certificate.batch > window.executed) return;
    this.certified = certificate.batch;
    this.newest = certificate;
    outbox.certify(certificate);
  }

  /** Collects the signatures for the outcome that most replicas report. */
  private certificateOf(slot: Slot): ExecutedCertificate | undefined {
    let best: ExecutedCertificate | undefined;
    for (const { outcome } of slot.executed.values()) {
      const equal = [...slot.executed.values()].filter((other) => equalOutcomes(other.outcome, outcome));
      const executed = equal.map(({ replica, signature }) => ({ replica, signature }));
      if (executed.length > (best?.executed.length ?? 0)) best = { batch: slot.batch, outcome, executed };
    }
    return best;
  }

  /**
   * Handles a set of signatures on a batch's result. If it proves a stable checkpoint, that is always adopted. A set of
   * only f+1 signatures matters only to a replica that cannot sign, because the others collect the signatures one by one
   * and resend their own.
   */
  receiveCertificate(certificate: ExecutedCertificate): void {
    const { certificates, signer, window } = this.core;
    if (certificates.isStable(certificate) || this.standsInForCheckpoint(certificate)) this.adopt(certificate);
    else if (signer.isSilent && certificates.isExecuted(certificate)) {
      const slot = window.find(certificate.batch);
      if (slot !== undefined) this.compare(slot, certificate);
      this.certify(certificate);
    }
  }

  /**
   * Whether f+1 signatures may replace a stable checkpoint. A ledger that was restored from an export has no
   * checkpoint, and never gets one because it is closed. A replica that never votes needs a checkpoint only to advance
   * its window, and for that purpose one honest validator's signature is enough.
   */
  private standsInForCheckpoint(certificate: ExecutedCertificate): boolean {
    const { certificates, signer, window, options } = this.core;
    const isNeeded = certificate.batch > window.high || this.isLast(certificate.batch);
    return isNeeded && signer.isSilenced && options.isClosed?.() === true && certificates.isExecuted(certificate);
  }

  /** Advances the stable checkpoint. `certificate` must prove one, or pass `standsInForCheckpoint`. */
  adopt(certificate: ExecutedCertificate): void {
    const { window, outbox } = this.core;
    if (certificate.batch <= window.stable) return;
    const slot = window.find(certificate.batch);
    if (slot !== undefined) this.compare(slot, certificate);
    window.checkpoint = certificate;
    outbox.keep({ type: "stable", certificate });
    this.settle();
  }

  /** Stops the node if its outcome differs from a certified one: its state has diverged. */
  private compare({ batch, outcome }: Slot, certificate: ExecutedCertificate | undefined): void {
    if (outcome === undefined || certificate?.batch !== batch) return;
    assert(equalOutcomes(outcome, certificate.outcome), `batch ${batch} diverges from its certified outcome`);
  }

  private settle(): void {
    const { window, outbox, suspicions, options, validators } = this.core;
    if (window.checkpoint !== undefined) this.certify(window.checkpoint);
    for (const slot of window.trim()) {
      const { batch, ready, outcome, executed, isAccepted } = slot;
      assert(ready !== undefined && outcome !== undefined, "an executed batch must be committed and have a body");
      outbox.settle(this.isLast(batch) ? { batch, ...ready, final: window.checkpoint } : { batch, ...ready });
      for (let replica = 0; replica < validators.count; replica++) {
        const said = executed.get(replica)?.outcome;
        if (said !== undefined && !equalOutcomes(said, outcome)) suspicions.add(replica, "otherResult");
        // A replica that missed the batch itself cannot tell which other replicas failed to vote.
        if (isAccepted && replica !== options.self && !hasVoted(slot, replica)) suspicions.add(replica, "silent");
      }
    }
  }
}

function hasVoted({ prepares, commits, executed, unverified }: Slot, replica: number): boolean {
  return prepares.has(replica) || commits.has(replica) || executed.has(replica) || unverified.has(replica);
}

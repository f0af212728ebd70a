import { unreachable } from "../kernel/assert.ts";
import { Certificates } from "./certificates.ts";
import { Conflicts, isEvidence, votesOfCommitted, votesOfNewView, votesOfPrepared } from "./conflicts.ts";
import { nullBatch } from "./content.ts";
import type { Core } from "./core.ts";
import { Execution } from "./execution.ts";
import { liveRecords, ownBundles, restoreFrom } from "./journal.ts";
import { NewViews } from "./new-view.ts";
import type { ReplicaOptions, Sign } from "./options.ts";
import { Ordering } from "./ordering.ts";
import { type Effects, Outbox } from "./outbox.ts";
import { Pool } from "./pool.ts";
import { type EarlyMessage, Postponed } from "./postponed.ts";
import type { LedgerRecord } from "./records.ts";
import { Retransmission } from "./retransmission.ts";
import type { Slot } from "./slot.ts";
import { type UnverifiedMessage, LazyVerification } from "./lazy-verification.ts";
import { Suspicions } from "./suspicions.ts";
import type { Evidence, ExecutedCertificate, Message, ReplicaId, PbftRequest, SignedVote } from "./types.ts";
import { Validators } from "./validators.ts";
import { ViewChanger } from "./view-changer.ts";
import { ViewState } from "./view-state.ts";
import { Signer } from "./signer.ts";
import { Window } from "./window.ts";

/**
 * How many messages that arrive too early are buffered per sender and batch: three votes and an outcome, doubled
 * because the buffer covers two windows of batches.
 */
const EARLY_PER_BATCH = 8;

/**
 * One PBFT replica of one validator set. It is either active in a view, where it orders batches ({@link Ordering}), or
 * changing views, where it does not vote ({@link ViewChanger}). In both states it executes committed batches ({@link
 * Execution}) and recovers lost messages ({@link Retransmission}). A replica that has lost records is permanently
 * silent: it follows the others but signs nothing.
 *
 * The class is pure. The host verifies signatures (see {@link RequiredSignatures}), calls `step` and `tick`, performs
 * the {@link Effects} from `takeEffects`, and calls `persisted` when they are durable.
 */
export class Replica {
  private readonly core: Core;
  private readonly ordering: Ordering;
  private readonly execution: Execution;
  private readonly viewChanger: ViewChanger;
  private readonly retransmission: Retransmission;
  private readonly postponed: Postponed;
  private readonly lazyVerification: LazyVerification;
  /** The number of this replica's latest bundle. */
  private lastBundle: number;
  /** The window's low-water mark when the live log records were last rewritten (a `renewal`). */
  private renewedAt: number;
  /** The window's high-water mark as of the last `proceed`. */
  private high: number;

  /** @param records all log records since the last `renewal` record, in order; empty for a new replica */
  constructor(options: ReplicaOptions, records: readonly LedgerRecord[], nowMs: number, wallMs: number) {
    const validators = new Validators(options.replicas);
    const outbox = new Outbox();
    const { start = 0, application } = options;
    const mayEnd = (): boolean => start > 0 || application.isEnded || options.mayEnd?.() === true;
    const certificates = new Certificates(validators, options.bounds, start, mayEnd);
    this.core = {
      options,
      validators,
      certificates,
      outbox,
      views: new ViewState(),
      window: new Window(options.bounds, application.executed, start),
      pool: new Pool(options.replicas, options.bounds.maxPendingBundles),
      conflicts: new Conflicts(),
      suspicions: new Suspicions(),
      signer: new Signer(options, outbox),
      clock: { monotonicMs: nowMs, wallMs },
    };
    const rules = new NewViews(validators, certificates, nullBatch(options.sha256).digest);
    this.ordering = new Ordering(this.core);
    this.viewChanger = new ViewChanger(this.core, rules, (stable) => this.begin(stable));
    this.execution = new Execution(this.core, (waitedMs) => this.viewChanger.served(waitedMs));
    this.lazyVerification = new LazyVerification(this.core, this.execution);
    const { ordering, execution, viewChanger } = this;
    this.retransmission = new Retransmission(this.core, { ordering, execution, viewChanger });
    this.postponed = new Postponed(options.bounds.maxBatchesAhead * EARLY_PER_BATCH);
    this.renewedAt = options.application.executed;
    this.high = this.core.window.high;
    this.lastBundle = this.restore(records);
  }

  private restore(records: readonly LedgerRecord[]): number {
    const { pool, options, clock } = this.core;
    for (let node = 0; node < options.replicas; node++) {
      pool.executed(node, options.application.lastBundle(node), clock.monotonicMs);
    }
    restoreFrom(this.core, records, (viewChange) => this.viewChanger.restore(viewChange));
    // Record that this replica must never sign. Otherwise the next process would find new records and assume that no
    // records were lost.
    if (options.observes) this.core.outbox.keep({ type: "silenced" });
    this.execution.advance();
    const certified = records.findLast((record) => record.type === "certified");
    if (certified !== undefined && this.isSilent) this.execution.receiveCertificate(certified.certificate);
    const bundles = ownBundles(records);
    for (const bundle of bundles) pool.add(bundle, clock.monotonicMs);
    this.ordering.resume();
    return Math.max(bundles.at(-1)?.number ?? 0, options.application.lastBundle(options.self));
  }

  /** The current view, or the target of a view change. */
  get view(): number {
    return this.core.views.view;
  }

  get isChanging(): boolean {
    return this.core.views.isChanging;
  }

  /** Whether a bundle or a view change is pending, so that a timeout may fire. */
  get isWaiting(): boolean {
    return this.core.pool.size > 0 || this.isChanging;
  }

  get primary(): ReplicaId {
    return this.core.validators.primary(this.view);
  }

  get executed(): number {
    return this.core.window.executed;
  }

  /** The highest batch that has reached each phase. */
  get progress(): { readonly proposed: number; readonly prepared: number; readonly committed: number } {
    const slots = this.core.window.all();
    const highest = (proof: "proposal" | "prepared" | "decided", atLeast: number): number =>
      Math.max(atLeast, slots.findLast((slot) => slot[proof] !== undefined)?.batch ?? 0);
    const committed = highest("decided", this.executed);
    const prepared = highest("prepared", committed);
    return { proposed: highest("proposal", prepared), prepared, committed };
  }

  /** The newest stable checkpoint, if any. */
  get checkpoint(): ExecutedCertificate | undefined {
    return this.core.window.checkpoint;
  }

  /** Whether this replica cannot sign, because it has stopped signing permanently or lacks its key. */
  get isSilent(): boolean {
    return this.core.signer.isSilent;
  }

  /** Whether this replica has permanently stopped signing (rule P5). */
  get isSilenced(): boolean {
    return this.core.signer.isSilenced;
  }

  get hasKey(): boolean {
    return this.core.signer.key !== undefined;
  }

  /** Whether this validator set's last batch is executed and stable, so that the next set can start. */
  get isFinished(): boolean {
    const { options, window } = this.core;
    return options.application.isEnded && window.stable >= window.executed;
  }

  /**
   * Gives the replica the signing key that it lacked, and sends the votes that it could not sign. To the other replicas
   * it looks as if those messages had been delayed.
   */
  useKey(sign: Sign): void {
    this.core.signer.key = sign;
    this.ordering.resume();
    this.execution.signAgain();
    this.viewChanger.signAgain();
  }

  /** Broadcasts this replica's status at the next interval, so that the others resend what it lacks. */
  hurry(): void {
    this.retransmission.hurry();
  }

  /** Makes the next effects rewrite all live records, so that the earlier ones can be deleted. */
  renew(): void {
    this.renewedAt = Number.NEGATIVE_INFINITY;
  }

  /** The proof against each replica that has equivocated. */
  get evidence(): ReadonlyMap<ReplicaId, Evidence> {
    return this.core.conflicts.all;
  }

  get suspicions(): Suspicions {
    return this.core.suspicions;
  }

  /** Buffer sizes, which stay bounded regardless of what other replicas send. */
  get kept(): { readonly slots: number; readonly bundles: number; readonly early: number } {
    return { slots: this.core.window.size, bundles: this.core.pool.size, early: this.postponed.size };
  }

  /** Number of this replica's bundles that await execution. */
  get pendingBundles(): number {
    const { application, self } = this.core.options;
    return this.lastBundle - application.lastBundle(self);
  }

  /**
   * Signs requests as one bundle and submits it for ordering.
   *
   * @param requests must fit in a bundle, and their client signatures must be verified
   * @returns the bundle's number, or undefined if too many bundles are pending or this replica cannot sign
   */
  submit(requests: readonly PbftRequest[]): number | undefined {
    const { options, signer } = this.core;
    if (this.pendingBundles >= options.bounds.maxPendingBundles) return undefined;
    const bundle = signer.bundle(this.lastBundle + 1, requests);
    if (bundle === undefined) return undefined;
    this.lastBundle = bundle.number;
    return bundle.number;
  }

  /** Advances time. Call several times per status interval. */
  tick(nowMs: number, wallMs: number): void {
    const { clock } = this.core;
    clock.monotonicMs = nowMs;
    clock.wallMs = wallMs;
    this.ordering.retry();
    this.viewChanger.tick();
    this.retransmission.tick();
    this.proceed();
  }

  /** Records that the host rejected a message from a replica. */
  suspect(from: ReplicaId, reason: "badSignature" | "badMessage"): void {
    this.core.suspicions.add(from, reason);
  }

  /** Call before verifying a message. @returns true if the message is redundant and needs no further handling */
  skipsVerification(from: ReplicaId, message: Message): boolean {
    return this.lazyVerification.skipsVerification(from, message);
  }

  /** Returns the votes whose signature check was skipped, but is needed after all. Call after each step. */
  takeReturned(): readonly UnverifiedMessage[] {
    return this.lazyVerification.take();
  }

  /**
   * Handles a verified message from the directly connected replica `from`. Messages from a replica that is proven to
   * have equivocated are dropped, but its signatures in other replicas' messages remain valid (rule P3).
   */
  step(from: ReplicaId, message: Message): void {
    const { conflicts, clock, pool, validators } = this.core;
    if (conflicts.isProven(from)) return;
    switch (message.type) {
      case "bundle":
        if (pool.add(message.bundle, clock.monotonicMs)) this.ordering.retry();
        break;
      case "prePrepare":
      case "prepare":
      case "commit":
      case "executed":
        this.order(from, message);
        break;
      case "viewChange":
        if (message.replica !== from) return;
        for (const certificate of message.prepared) this.inspectVotes(from, votesOfPrepared(certificate, validators));
        this.viewChanger.receive(message);
        break;
      case "newView":
        this.inspectVotes(from, votesOfNewView(message, validators));
        this.viewChanger.enter(message);
        break;
      case "body":
        this.ordering.receive(message.batch, message.body);
        break;
      case "decided":
        for (const { certificate } of message.batches) this.inspectVotes(from, votesOfCommitted(certificate));
        this.retransmission.receive(from, message.batches);
        break;
      case "stable":
        this.execution.receiveCertificate(message.certificate);
        break;
      case "witness":
        this.inspectVotes(from, message.votes);
        break;
      case "evidence":
        if (isEvidence(message.evidence)) this.convict(message.evidence);
        break;
      case "status":
      case "fetch":
      case "catchUp":
        if (from !== this.core.options.self) this.retransmission.answer(from, message);
        break;
      default:
        unreachable(message);
    }
    this.proceed();
  }

  private order(from: ReplicaId, message: EarlyMessage): void {
    const { window, views, options } = this.core;
    const { batch } = message;
    // Only pre-prepares may be relayed.
    if (message.type !== "prePrepare" && message.replica !== from) return;
    if (!window.takes(batch)) {
      if (batch > window.high && batch <= window.high + options.bounds.maxBatchesAhead)
        this.postponed.add(from, message);
      return;
    }
    if (message.type === "executed") {
      this.execution.receive(message);
      return;
    }
    if (message.view > views.entered) {
      this.postponed.add(from, message);
      return;
    }
    const vote = message.type === "prePrepare" ? this.proposalVote(message) : message;
    this.inspectVotes(from, [vote]);
    if (message.view < views.entered) return;
    // A replica does not vote in a view it has left, but still learns what a quorum commits there.
    if (message.type === "prePrepare") {
      if (views.isActive) this.ordering.prePrepare(message);
    } else if (views.isActive || message.type === "commit") this.ordering.vote(message);
    this.reportConflicts(window.open(batch));
  }

  private proposalVote({ view, batch, digest, signature }: Omit<SignedVote, "type" | "replica">): SignedVote {
    return { type: "prePrepare", view, batch, digest, replica: this.core.validators.primary(view), signature };
  }

  /** Checks votes for equivocation and for signs that this replica has lost records. */
  private inspectVotes(from: ReplicaId, votes: readonly SignedVote[]): void {
    const { window, conflicts, options } = this.core;
    for (const vote of votes) {
      if (!window.takes(vote.batch)) continue;
      const slot = window.open(vote.batch);
      if (from !== options.self && vote.replica === options.self && this.hasForgotten(slot, vote)) this.silence();
      this.lazyVerification.compare(slot, vote);
      const evidence = conflicts.observe(slot, vote);
      if (evidence !== undefined) this.convict(evidence);
    }
  }

  /** Whether this replica's own vote is missing from its log, which means that the log was rolled back (rule P5). */
  private hasForgotten({ batch, proposal, isAccepted, prepared }: Slot, { type, view, digest }: SignedVote): boolean {
    const { entered } = this.core.views;
    // Votes up to the stable checkpoint are neither kept nor cast again.
    if (batch <= this.core.window.stable) return false;
    if (view !== entered) return view > entered;
    // A primary signs its view's chosen batches in the new-view message, possibly before it has their bodies.
    if (type === "prePrepare" && this.core.views.chosenAt(batch)?.digest === digest) return false;
    if (type === "commit") return prepared?.view !== view || prepared.digest !== digest;
    return !isAccepted || proposal?.digest !== digest;
  }

  /** Stops signing permanently. */
  silence(): void {
    const { signer, outbox } = this.core;
    if (signer.isSilenced) return;
    signer.isSilenced = true;
    outbox.keep({ type: "silenced" });
  }

  /**
   * Broadcasts the pre-prepare together with each vote that conflicts with it, because another replica may hold the
   * second vote that proves equivocation. This applies even if the pre-prepare came too late to be accepted.
   */
  private reportConflicts(slot: Slot): void {
    const { proposal, isAccepted, prepares, commits, reported } = slot;
    const { suspicions, outbox } = this.core;
    if (proposal === undefined) return;
    for (const votes of [prepares, commits]) {
      for (const vote of votes.values()) {
        if (vote.digest === proposal.digest || reported.has(vote.replica)) continue;
        reported.add(vote.replica);
        if (isAccepted) suspicions.add(vote.replica, "oddVote");
        outbox.send("all", { type: "witness", votes: [this.proposalVote(proposal), vote] });
      }
    }
  }

  /** Logs and broadcasts evidence the first time this replica sees it (rule P2). */
  private convict(evidence: Evidence): void {
    const { conflicts, outbox, options } = this.core;
    if (!conflicts.convict(evidence)) return;
    outbox.keep({ type: "evidence", evidence });
    outbox.send("all", { type: "evidence", evidence });
    if (evidence.first.replica === options.self) this.silence();
  }

  private begin(stable: ExecutedCertificate | undefined): void {
    if (stable !== undefined) this.execution.adopt(stable);
    this.ordering.enter();
    this.release();
  }

  private release(): void {
    for (const [from, message] of this.postponed.take()) this.order(from, message);
  }

  /** Executes ready batches, and replays postponed messages as the window advances. */
  private proceed(): void {
    const { window } = this.core;
    this.execution.advance();
    while (window.high > this.high) {
      this.high = window.high;
      this.ordering.chooseAgain();
      this.release();
      this.execution.advance();
    }
  }

  /**
   * Ends an event-loop turn: proposes the bundles that arrived in the turn, and returns the work for the node. The
   * previous effects must have been persisted.
   */
  takeEffects(): Effects {
    const { outbox, window, options } = this.core;
    this.ordering.propose();
    if (window.low >= this.renewedAt + options.bounds.checkpointEvery) {
      this.renewedAt = window.low;
      outbox.keepFirst([...liveRecords(this.core, this.viewChanger.own)]);
    }
    return outbox.take();
  }

  /** Reports that these effects and all earlier ones are durable. The replica then counts its own votes. */
  persisted({ records, messages }: Effects): void {
    const { window, options } = this.core;
    for (const record of records) {
      if (record.type === "body") window.find(record.batch)?.durable.add(record.body.digest);
    }
    for (const { to, message } of messages) if (to === "all") this.step(options.self, message);
    this.proceed();
  }
}

import type { Digest } from "../kernel/digest.ts";
import { limits } from "../kernel/limits.ts";
import { MAX_BUNDLE_SIZE } from "./batch-codec.ts";
import { makeBatch, nullBatch } from "./content.ts";
import type { Core } from "./core.ts";
import type { Proposal, Slot } from "./slot.ts";
import type { Batch, Bundle, Chosen, PrePrepare, ReplicaId, Vote } from "./types.ts";

/** The normal case: pre-prepare, prepare, commit (OSDI 1999 §4.2). */
export class Ordering {
  /** The next batch number to propose as primary. */
  private next = 1;
  /** The latest time of any proposed or accepted batch. New proposals are never earlier (rule P8). */
  private latestMs = 0;
  private readonly nullBatch: Batch;

  constructor(private readonly core: Core) {
    this.nullBatch = nullBatch(core.options.sha256);
  }

  private get isPrimary(): boolean {
    const { validators, views, options } = this.core;
    return views.isActive && validators.primary(views.view) === options.self;
  }

  /** Starts a view with the batches chosen by its new-view message. */
  enter(): void {
    const { window, pool, clock } = this.core;
    for (const slot of window.values()) slot.reset();
    this.next = window.stable + 1;
    this.chooseAgain();
    pool.restart(this.underway(), clock.monotonicMs);
  }

  /** After a restart, resends this view's votes byte for byte and continues from them. */
  resume(): void {
    const { window, views, signer, validators, options } = this.core;
    if (views.isChanging) return;
    for (const { batch, proposal, isAccepted, prepared, bodies } of window.all()) {
      if (proposal === undefined || !isAccepted) continue;
      const { view, digest } = proposal;
      this.latestMs = Math.max(this.latestMs, bodies.get(digest)?.header.timeMs ?? 0);
      this.next = Math.max(this.next, batch + 1);
      if (validators.primary(view) !== options.self) signer.vote("prepare", view, batch, digest);
      if (prepared?.view === view) signer.vote("commit", view, batch, digest);
    }
    this.chooseAgain();
  }

  /** Processes the new-view message's batches again, because more of them may fit now that the window has moved. */
  chooseAgain(): void {
    const chosen = this.core.views.newView?.chosen ?? [];
    this.next = Math.max(this.next, (chosen.at(-1)?.batch ?? 0) + 1);
    if (this.core.views.isActive) for (const each of chosen) this.choose(each);
  }

  private choose({ batch, digest, signature }: Chosen): void {
    const { window, views } = this.core;
    if (!window.takes(batch)) return;
    const slot = window.open(batch);
    if (digest === this.nullBatch.digest) slot.bodies.set(digest, this.nullBatch);
    this.offer(slot, { view: views.view, batch, digest, signature, header: undefined, isChosen: true });
  }

  private *underway(): Iterable<Bundle> {
    const { window } = this.core;
    for (const { batch, proposal, bodies } of window.values()) {
      if (batch <= window.executed || proposal === undefined) continue;
      yield* bodies.get(proposal.digest)?.bundles ?? [];
    }
  }

  /** As primary, proposes batches of pending bundles up to the in-flight limit. */
  propose(): void {
    const { window, views, pool, signer, options, clock, outbox } = this.core;
    if (!this.isPrimary || signer.isSilent || options.application.isEnded) return;
    this.next = Math.max(this.next, window.stable + 1);
    while (this.next <= window.high && this.next <= window.executed + options.bounds.maxBatchesInFlight) {
      const bundles = pool.take(options.bounds.maxBatchBytes);
      if (bundles.length === 0) return;
      this.latestMs = Math.max(this.latestMs, Math.floor(clock.wallMs));
      const body = makeBatch(options.sha256, this.latestMs, bundles);
      const slot = window.open(this.next);
      slot.bodies.set(body.digest, body);
      slot.recorded.add(body.digest);
      outbox.keep({ type: "body", batch: slot.batch, body });
      const { header, digest } = body;
      const signature = signer.prePrepare(views.view, slot.batch, body);
      // Record the proposal now. If the primary waited for its own pre-prepare to come back, a view change could start
      // meanwhile without a record of what it signed.
      slot.proposal = { view: views.view, batch: slot.batch, digest, signature, header, isChosen: false };
      slot.isAccepted = true;
      this.next++;
    }
  }

  /** Handles a pre-prepare, which must be of the current view and for a batch within the window. */
  prePrepare({ view, batch, digest, signature, header }: PrePrepare): void {
    const { views, window } = this.core;
    const isChosen = views.chosenAt(batch)?.digest === digest;
    if (!isChosen && !views.isFree(batch)) return;
    this.offer(window.open(batch), { view, batch, digest, signature, header, isChosen });
  }

  private offer(slot: Slot, proposal: Proposal): void {
    const known = slot.proposal;
    // The first proposal wins. A duplicate can only supply a missing header.
    if (known === undefined || (known.digest === proposal.digest && known.header === undefined))
      slot.proposal = proposal;
    if (slot.isAccepted) this.count(slot, proposal.digest);
    else this.accept(slot);
  }

  /** Votes for the proposal once its body is available and valid. */
  accept(slot: Slot): void {
    const { proposal } = slot;
    const { views, window, validators, options, outbox, signer } = this.core;
    if (proposal === undefined || slot.isAccepted || views.isChanging) return;
    const { view, batch, digest, signature } = proposal;
    // Batches up to the stable checkpoint are already committed, and are fetched with their certificates.
    if (batch <= window.stable) return;
    if (slot.decided !== undefined && slot.decided.digest !== digest) return;
    const body = slot.bodies.get(digest) ?? this.assemble(slot, proposal);
    if (body === undefined || !(proposal.isChosen || (this.isTimely(batch, body) && this.fits(body)))) return;
    slot.isAccepted = true;
    this.latestMs = Math.max(this.latestMs, body.header.timeMs);
    this.record(slot, body);
    outbox.keep({ type: "accepted", view, batch, digest, signature });
    if (validators.primary(view) !== options.self) signer.vote("prepare", view, batch, digest);
    this.count(slot, digest);
  }

  /** Builds the batch's body from the bundles in the pool. */
  private assemble(slot: Slot, { header, digest }: Proposal): Batch | undefined {
    if (header === undefined) return undefined;
    const bundles: Bundle[] = [];
    for (const each of header.bundles) {
      const bundle = this.core.pool.find(each);
      if (bundle === undefined) return undefined;
      bundles.push(bundle);
    }
    const body = { header, bundles, digest };
    slot.bodies.set(digest, body);
    return body;
  }

  /**
   * Checks that the batch's time is not before that of the previous batch, if known, and is near the local clock
   * (rule P8). A time ahead of the clock is valid if an earlier batch has already reached that time: ledger time then
   * pauses until the clock catches up.
   *
   * Without that exception, correcting clocks that were all an hour ahead would leave no valid time for an hour.
   */
  private isTimely(batch: number, { header }: Batch): boolean {
    const { window, clock } = this.core;
    const before = window.find(batch - 1);
    const digest = before?.decided?.digest ?? before?.proposal?.digest;
    const earliestMs = digest === undefined ? 0 : (before?.bodies.get(digest)?.header.timeMs ?? 0);
    const aheadMs = header.timeMs - clock.wallMs;
    const standsStill = aheadMs > 0 && header.timeMs <= Math.max(earliestMs, this.latestMs);
    return header.timeMs >= earliestMs && (standsStill || Math.abs(aheadMs) <= limits.maxBatchClockSkewMs);
  }

  /**
   * Checks the batch's size. Otherwise replicas that already have the bundles could commit a batch that is too large
   * for the other replicas to fetch.
   */
  private fits({ bundles }: Batch): boolean {
    const bytes = bundles.reduce((sum, { size }) => sum + size, 0);
    return bytes < this.core.options.bounds.maxBatchBytes + MAX_BUNDLE_SIZE;
  }

  private record(slot: Slot, body: Batch): void {
    if (slot.recorded.has(body.digest)) return;
    slot.recorded.add(body.digest);
    this.core.outbox.keep({ type: "body", batch: slot.batch, body });
  }

  /** Counts a prepare or commit, which must be of the last entered view and for a batch within the window. */
  vote(vote: Vote): void {
    const slot = this.core.window.open(vote.batch);
    const votes = vote.type === "prepare" ? slot.prepares : slot.commits;
    if (votes.has(vote.replica)) return;
    votes.set(vote.replica, vote);
    this.count(slot, vote.digest);
  }

  private count(slot: Slot, digest: Digest): void {
    const { validators, views } = this.core;
    if (slot.isAccepted && views.isActive && slot.prepared?.view !== views.view) this.prepare(slot);
    if (slot.decided !== undefined) return;
    const commits = signersOf(slot.commits, digest);
    if (commits.length < validators.quorum) return;
    slot.decided = { view: views.entered, batch: slot.batch, digest, commits: commits.slice(0, validators.quorum) };
    this.keepDecided(slot);
  }

  /** A batch is prepared with the pre-prepare and quorum − 1 prepares from backups (rule P1). */
  private prepare(slot: Slot): void {
    const { proposal, batch } = slot;
    const { validators, signer, outbox } = this.core;
    if (proposal === undefined) return;
    const { view, digest, signature: prePrepare } = proposal;
    const primary = validators.primary(view);
    const prepares = signersOf(slot.prepares, digest).filter(({ replica }) => replica !== primary);
    const needed = validators.quorum - 1;
    if (prepares.length < needed) return;
    slot.prepared = { view, batch, digest, prePrepare, prepares: prepares.slice(0, needed) };
    outbox.keep({ type: "prepared", certificate: slot.prepared });
    signer.vote("commit", view, batch, digest);
  }

  /** Handles the fetched body of a proposed or committed batch. */
  receive(batch: number, body: Batch): void {
    const slot = this.core.window.find(batch);
    if (slot === undefined || slot.missing !== body.digest) return;
    slot.bodies.set(body.digest, body);
    this.keepDecided(slot);
    this.accept(slot);
  }

  /** Logs a committed batch's body, which must be durable before execution even if this replica did not vote. */
  keepDecided(slot: Slot): void {
    const { decided, proposal } = slot;
    if (decided === undefined) return;
    if (!slot.bodies.has(decided.digest) && proposal?.digest === decided.digest) this.assemble(slot, proposal);
    const body = slot.bodies.get(decided.digest);
    if (body !== undefined) this.record(slot, body);
  }

  /** Retries the batches that lacked a bundle, or whose time was too far from the local clock. */
  retry(): void {
    const { window } = this.core;
    for (const slot of window.values()) {
      if (slot.batch <= window.executed) continue;
      if (slot.decided !== undefined) this.keepDecided(slot);
      if (!slot.isAccepted) this.accept(slot);
    }
  }

  /** The replicas that voted for the digest, and therefore have its body. */
  holders(slot: Slot, digest: Digest): ReplicaId[] {
    return [...signersOf(slot.prepares, digest), ...signersOf(slot.commits, digest)].map(({ replica }) => replica);
  }
}

function signersOf(
  votes: ReadonlyMap<ReplicaId, Vote>,
  digest: Digest,
): { replica: ReplicaId; signature: Uint8Array }[] {
  const signers: { replica: ReplicaId; signature: Uint8Array }[] = [];
  for (const vote of votes.values()) {
    if (vote.digest === digest) signers.push({ replica: vote.replica, signature: vote.signature });
  }
  return signers;
}

import type { Core } from "./core.ts";
import type { NewViews } from "./new-view.ts";
import type { Timing } from "./options.ts";
import type { ExecutedCertificate, NewView, ReplicaId, ViewChange } from "./types.ts";

/** Caps the timeout backoff at 1,024 times the base timeout. */
const MAX_DOUBLINGS = 10;

/** Replaces a faulty or slow primary (OSDI 1999 §4.4, §4.5.2). */
export class ViewChanger {
  /** Each replica's latest view-change message. */
  private readonly latestViewChanges = new Map<ReplicaId, ViewChange>();
  /** The number of view changes since a request was last executed within the timeout. Each doubles the timeout. */
  private attempts = 0;
  /** The time at which this replica first saw a quorum request its target view or a later view. */
  private awaitedSinceMs: number | undefined;
  private readonly watch: PrimaryWatch;

  constructor(
    private readonly core: Core,
    private readonly rules: NewViews,
    /** Called when a view starts. */
    private readonly begin: (stable: ExecutedCertificate | undefined) => void,
  ) {
    this.watch = new PrimaryWatch(core.options.timing);
  }

  get timeoutMs(): number {
    return this.core.options.timing.requestTimeoutMs * 2 ** Math.min(this.attempts, MAX_DOUBLINGS);
  }

  /** This replica's latest view-change message. */
  get own(): ViewChange | undefined {
    return this.latestViewChanges.get(this.core.options.self);
  }

  /** Resumes a view change after a restart. */
  restore(viewChange: ViewChange): void {
    this.latestViewChanges.set(viewChange.replica, viewChange);
    this.core.views.leaveFor(viewChange.view);
  }

  /** Requests `view`, and stops voting until it starts. */
  leaveFor(view: number): void {
    const { views } = this.core;
    if (view <= views.view) return;
    views.leaveFor(view);
    this.attempts++;
    this.awaitedSinceMs = undefined;
    this.requestView(view);
  }

  /**
   * Called when the replica gets its key. Sends the view-change message that it could not sign when it left its view.
   */
  signAgain(): void {
    const { views } = this.core;
    if (views.isChanging && this.own?.view !== views.view) this.requestView(views.view);
  }

  private requestView(view: number): void {
    const { window, signer } = this.core;
    const stable = window.checkpoint;
    const prepared = window
      .all()
      .filter(({ batch }) => batch > window.stable)
      .flatMap((slot) => slot.prepared ?? []);
    signer.viewChange({ view, stable, prepared });
  }

  /** Records how long an executed bundle waited for the primary. */
  served(waitedMs: number): void {
    this.watch.executed(waitedMs);
    if (this.core.views.isActive && waitedMs <= this.core.options.timing.requestTimeoutMs) this.attempts = 0;
  }

  tick(): void {
    const { views, window, pool, clock, conflicts, validators, suspicions } = this.core;
    const primary = validators.primary(views.view);
    // Leave the view immediately if its primary is proven to have equivocated (rule P2).
    if (conflicts.isProven(primary)) {
      this.leaveFor(views.view + 1);
      return;
    }
    if (views.isChanging) {
      this.await();
      return;
    }
    if (window.isBehind) return;
    const isLate = pool.waitedMs(clock.monotonicMs) >= this.timeoutMs;
    if (!isLate && !this.watch.isTooSlow) return;
    suspicions.add(primary, "slowPrimary");
    this.leaveFor(views.view + 1);
  }

  /**
   * Times out a pending view change. The timer starts only once a quorum has left the previous view, so a partitioned
   * replica does not run ahead through views alone (fabric#917).
   */
  private await(): void {
    const { views, validators, clock } = this.core;
    const wanting = [...this.latestViewChanges.values()].filter(({ view }) => view >= views.view);
    if (wanting.length < validators.quorum) return;
    this.awaitedSinceMs ??= clock.monotonicMs;
    if (clock.monotonicMs - this.awaitedSinceMs >= this.timeoutMs) this.leaveFor(views.view + 1);
  }

  receive(viewChange: ViewChange): void {
    const { certificates, suspicions } = this.core;
    const { replica, view } = viewChange;
    if (view <= (this.latestViewChanges.get(replica)?.view ?? 0)) return;
    if (!certificates.isViewChange(viewChange)) {
      suspicions.add(replica, "badCertificate");
      return;
    }
    this.latestViewChanges.set(replica, viewChange);
    this.join();
    this.lead();
  }

  /** Joins a view change once f+1 replicas request a later view, because one of them is honest (OSDI 1999 §4.5.2). */
  private join(): void {
    const { views, validators } = this.core;
    const later = [...this.latestViewChanges.values()].map(({ view }) => view).filter((view) => view > views.view);
    if (later.length >= validators.oneHonest) this.leaveFor(Math.min(...later));
  }

  /** As the new primary, starts the view once a quorum has requested it. */
  private lead(): void {
    const { views, validators, options, signer } = this.core;
    if (!views.isChanging || validators.primary(views.view) !== options.self || signer.isSilent) return;
    const supporting = [...this.latestViewChanges.values()].filter(({ view }) => view === views.view);
    if (supporting.length < validators.quorum || this.led === views.view) return;
    this.led = views.view;
    const viewChanges = supporting.slice(0, validators.quorum);
    signer.newView(views.view, viewChanges, this.rules.plan(viewChanges).chosen);
  }

  /** The last view that this replica started as primary, so that it never starts the same view twice. */
  private led = 0;

  enter(newView: NewView): void {
    const { views, validators, suspicions, outbox, options } = this.core;
    const { view } = newView;
    if (view < views.view || view <= views.entered) return;
    const plan = this.rules.check(newView);
    const primary = validators.primary(view);
    if (plan === undefined) {
      suspicions.add(primary, "badNewView");
      if (view === views.view) this.leaveFor(view + 1);
      return;
    }
    if (primary !== options.self) outbox.keep({ type: "entered", newView });
    views.enter(newView);
    this.awaitedSinceMs = undefined;
    this.watch.restart();
    this.begin(plan.stable);
  }
}

/** Minimum number of samples before a primary is judged. */
const MIN_BUNDLES = 12;
/** Weight of the newest sample in the moving average. */
const WEIGHT = 1 / 8;

/**
 * Detects a primary that orders just fast enough to avoid the timeout. A primary with more than twice the best latency
 * seen is voted out (after Aardvark, Clement et al., NSDI 2009, §4.3). This uses latency because throughput says
 * nothing under light load.
 */
class PrimaryWatch {
  private meanMs = 0;
  private bundles = 0;
  /** The best mean latency that a primary has achieved. */
  private expectedMs: number;

  constructor(private readonly timing: Timing) {
    this.expectedMs = timing.requestTimeoutMs / 4;
  }

  /** Records how long an executed bundle waited for the primary. */
  executed(waitedMs: number): void {
    this.bundles++;
    this.meanMs = this.bundles === 1 ? waitedMs : this.meanMs + (waitedMs - this.meanMs) * WEIGHT;
    if (this.bundles >= MIN_BUNDLES) this.expectedMs = Math.min(this.expectedMs, this.meanMs);
  }

  get isTooSlow(): boolean {
    const toleratedMs = Math.max(2 * this.expectedMs, this.timing.toleratedWaitMs);
    return this.bundles >= MIN_BUNDLES && this.meanMs > toleratedMs;
  }

  /**
   * Starts measuring a new primary. If the previous primary was too slow, the expected latency doubles, so view changes
   * soon stop when the cause is the network or the load.
   */
  restart(): void {
    if (this.isTooSlow) this.expectedMs = Math.max(2 * this.expectedMs, this.timing.toleratedWaitMs);
    this.bundles = 0;
  }
}

/** Lease duration, measured from when the renewal request was sent (rule C2). */
export const LEASE_MS = 1_000;
/** Maximum relative drift between two nodes' clocks (rule C2). Generous: quartz drifts by 0.02 % at most. */
export const DRIFT = 1 / 8;

/** How long the grantor must wait, by its own clock, before it can assume that a lease has expired. */
export function overAfterMs(leaseMs: number): number {
  return leaseMs * (1 + DRIFT);
}

/**
 * A node's right to serve reads from its own cache. The node is not removed from the members before its lease expires
 * (rules C2, C3). A client serves its near cache under a lease too (rule C8).
 *
 * The lease must be alive by both the monotonic and the wall clock. Suspending a machine stops its monotonic clock, so
 * the node would otherwise resume with most of its lease left, although it was excluded and values have changed.
 */
export class Lease {
  private untilMs = Number.NEGATIVE_INFINITY;
  private untilWallMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly leaseMs = LEASE_MS) {}

  /** Both clocks must have been read after the current request arrived. */
  isAlive(monotonicMs: number, wallMs: number): boolean {
    const leftMs = this.untilWallMs - wallMs;
    // Far more time left than a lease lasts means that the wall clock was set back and cannot be trusted.
    return monotonicMs < this.untilMs && leftMs > 0 && leftMs <= 1.5 * this.leaseMs;
  }

  /** The time left on the lease, by whichever of the two clocks gives less. 0 if the lease has expired. */
  leftMs(monotonicMs: number, wallMs: number): number {
    return this.isAlive(monotonicMs, wallMs) ? Math.min(this.untilMs - monotonicMs, this.untilWallMs - wallMs) : 0;
  }

  /** Checks only the wall clock, for callers that have just checked both clocks. */
  isAliveBy(wallMs: number): boolean {
    return wallMs < this.untilWallMs;
  }

  /** Extends the lease, counted from when the renewal request was sent. A late grant never shortens the lease. */
  renewed(sentAtMs: number, sentAtWallMs: number, forMs = this.leaseMs): void {
    if (sentAtMs + forMs <= this.untilMs) return;
    this.untilMs = sentAtMs + forMs;
    this.untilWallMs = sentAtWallMs + forMs;
  }

  end(): void {
    this.untilMs = Number.NEGATIVE_INFINITY;
    this.untilWallMs = Number.NEGATIVE_INFINITY;
  }
}

/** How the clocks of one process differ from the system's. */
export interface ClockSkew {
  /** Increases with each change. The process acknowledges a change by this number. */
  readonly change: number;
  /** The sum of all steps so far of the wall clock and of the monotonic clock, in ms. */
  readonly wallMs: number;
  readonly monotonicMs: number;
  /** Both clocks run at the rate 1 + `drift`. */
  readonly drift: number;
}

export const NO_SKEW: ClockSkew = { change: 0, wallMs: 0, monotonicMs: 0, drift: 0 };
/** How often a process checks for a new skew. */
export const CLOCK_POLL_MS = 20;

/** Clocks that step and drift. Changing only the rate does not cause a step. */
export class SkewedClock {
  private skew = NO_SKEW;
  /** The system's monotonic time at the last change, and the drift accumulated until then. */
  private sinceMs: number;
  private gainedMs = 0;

  constructor(
    private readonly systemMonotonicMs: () => number,
    private readonly systemWallMs: () => number,
  ) {
    this.sinceMs = systemMonotonicMs();
  }

  set(skew: ClockSkew): void {
    this.gainedMs = this.gained();
    this.sinceMs = this.systemMonotonicMs();
    this.skew = skew;
  }

  monotonicMs(): number {
    return this.systemMonotonicMs() + this.gained() + this.skew.monotonicMs;
  }

  wallMs(): number {
    return Math.floor(this.systemWallMs() + this.gained() + this.skew.wallMs);
  }

  private gained(): number {
    return this.gainedMs + (this.systemMonotonicMs() - this.sinceMs) * this.skew.drift;
  }
}

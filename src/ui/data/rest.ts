const REST_FACTOR = 20;
/** A node bounds the work of one step. A step that takes longer has waited, for example for an election. */
const MAX_STEP_MS = 250;

/** How long the page waits before it repeats a read: many times the read's work, which bounds its load on the node. */
export class Rest {
  ms = 0;

  constructor(private stepStartMs: number) {}

  /** Call when a step of the read has ended. */
  step(nowMs: number): void {
    this.ms += REST_FACTOR * Math.min(nowMs - this.stepStartMs, MAX_STEP_MS);
    this.stepStartMs = nowMs;
  }
}

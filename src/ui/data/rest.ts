import type { Call } from "../../troubles/listings.ts";

const REST_FACTOR = 20;
/** A node bounds the work of one step. A step that takes longer has waited, for example for an election. */
const MAX_STEP_MS = 250;

/** How long the page waits before it repeats a read: many times the read's work, which bounds its load on the node. */
export class Rest {
  ms = 0;
  private stepStartMs: number;

  constructor(private readonly nowMs: () => number) {
    this.stepStartMs = nowMs();
  }

  /** Call when a step of the read has ended. */
  step(): void {
    const nowMs = this.nowMs();
    this.ms += REST_FACTOR * Math.min(nowMs - this.stepStartMs, MAX_STEP_MS);
    this.stepStartMs = nowMs;
  }

  /** Makes each page of a listing a step, so that a long listing is repeated less often. */
  byPage(call: Call): Call {
    return (name, input) => {
      if ((input as { after?: unknown }).after !== undefined) this.step();
      return call(name, input);
    };
  }
}

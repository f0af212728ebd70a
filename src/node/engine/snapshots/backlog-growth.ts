import type { Backlog } from "../consensus/state-machine.ts";
import { workOf } from "./snapshot-points.ts";

/** The state changes that publishing one message costs: two for the message, and one for its part of the log entry. */
const CHANGES_PER_MESSAGE = 3;
/** A backlog that has not passed its peak for this long has stopped growing. */
const STILL_MS = 10_000;

/**
 * Counts the work that has grown a backlog of messages beyond its peak since the last snapshot. This work never causes
 * a write pause, because the time to replay it is already bounded by the size of the backlog (rule D11).
 */
export class BacklogGrowth {
  total = 0;
  private peakWork = 0;
  private grewAtMs = Number.NEGATIVE_INFINITY;

  count(backlog: Backlog | undefined, nowMs: number): void {
    const work = workToFill(backlog);
    if (work <= this.peakWork) return;
    this.total += work - this.peakWork;
    this.peakWork = work;
    this.grewAtMs = nowMs;
  }

  /**
   * Resets the peak to the present backlog. Call it only after a new snapshot. Otherwise every refill of a queue that
   * is repeatedly filled and drained would count as growth, and the log could grow without bound.
   */
  forgetPeak(backlog: Backlog | undefined): void {
    this.peakWork = workToFill(backlog);
  }

  isGrowing(nowMs: number): boolean {
    return nowMs - this.grewAtMs < STILL_MS;
  }
}

function workToFill(backlog: Backlog | undefined): number {
  return backlog === undefined ? 0 : workOf(CHANGES_PER_MESSAGE * backlog.messages, backlog.bytes);
}

import type { Backlog } from "../consensus/state-machine.ts";
import { workOf } from "./snapshot-points.ts";

/** A publish changes the state twice for each message. A third change stands for its share of the entry. */
const CHANGES_PER_MESSAGE = 3;
/** A backlog that has not passed its peak for this long has stopped growing. */
const STILL_MS = 10_000;

/**
 * Counts the work that has made a backlog larger than it has been since the last build. No writer waits for the snapshot
 * of that work, because the size of the backlog already bounds its replay (rule D11).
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

  /** Call only for a new snapshot. Otherwise a queue that is filled and drained in turns could grow the log without bound. */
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

import { nodeLimits } from "../../limits.ts";

/** A group as the budget sees it. `workOf` defines work. The group subtracts a quarter of a unit for each record of its state. */
export interface BudgetedGroup {
  /** The work since the newest point. */
  readonly workSincePoint: number;
  /** The writers' work that no snapshot covers. It is 0 while slower writers would not help, as when builds fail. */
  readonly workSinceSnapshot: number;
  /** `maxReplayWork`. */
  readonly budget: number;
  askForPoint(): void;
  /** @param workPerSecond the rate to which its writers are slowed, or Infinity */
  limitRate(workPerSecond: number, nowMs: number): void;
}

/** Writers are slowed from this many budgets on, at first to one budget a second. Each further budget quarters that. */
const SLOW_FROM = 2;
const SLOWDOWN = 4;

/**
 * Bounds what a restart of this node would replay, over all its groups (rule D11). At one budget, the group with the most
 * work gets a point. If snapshots do not keep up, the writers are slowed, which also leaves the processor to the builds.
 */
export function keepReplayBudget(groups: readonly BudgetedGroup[], nowMs: number): void {
  let sincePoints = 0;
  let sinceSnapshots = 0;
  let largest: BudgetedGroup | undefined;
  let largestWork = 0;
  for (const group of groups) {
    const { workSincePoint, budget } = group;
    sincePoints += workSincePoint / budget;
    sinceSnapshots += group.workSinceSnapshot / budget;
    if (workSincePoint <= largestWork) continue;
    largest = group;
    largestWork = workSincePoint;
  }
  if (sincePoints >= 1) largest?.askForPoint();
  const share = sinceSnapshots < SLOW_FROM ? Infinity : SLOWDOWN ** (SLOW_FROM - sinceSnapshots);
  for (const group of groups) group.limitRate(share * group.budget, nowMs);
}

/** A shorter pause is not worth a message. */
const MIN_PAUSE_MS = 20;
/** A group that has worked less than this share of a budget since the last look is no cause of the backlog. */
const LIGHT_SHARE = 1 / 1_000;

/** Turns a limit on a group's rate into pauses of its writers. */
export class WritePacer {
  private lastWork = 0;
  private lastMs = 0;

  constructor(private readonly budget: number) {}

  /** @param work the group's work since the start @returns how long its writers must pause now, or 0 */
  pauseMs(work: number, workPerSecond: number, nowMs: number): number {
    const done = work - this.lastWork;
    const elapsedMs = nowMs - this.lastMs;
    this.lastWork = work;
    this.lastMs = nowMs;
    if (done < LIGHT_SHARE * this.budget) return 0;
    const pauseMs = Math.min((1000 * done) / workPerSecond - elapsedMs, nodeLimits.maxWritePauseMs);
    return pauseMs >= MIN_PAUSE_MS ? Math.round(pauseMs) : 0;
  }
}

/** A replica is catching up if its entries span this many times the time in which it applied them, plus a margin. */
const CATCH_UP_SPEED = 2;
const CATCH_UP_MARGIN_MS = 100;

/**
 * Counts the work that keeps step with the writers. It leaves out what a replica applies while it catches up, because
 * pausing the present writers would not slow that down.
 */
export class LiveWork {
  total = 0;
  private lastWork = 0;
  private lastMs = 0;
  /** The lease times of the first and the last entry since the last count. */
  private firstLeaseMs: number | undefined;
  private lastLeaseMs = 0;

  applied(leaseTimeMs: number): void {
    this.firstLeaseMs ??= leaseTimeMs;
    this.lastLeaseMs = leaseTimeMs;
  }

  /** @param work the group's work since the start @param isLive false leaves out the work since the last count */
  count(work: number, nowMs: number, isLive: boolean): void {
    const spanMs = this.lastLeaseMs - (this.firstLeaseMs ?? this.lastLeaseMs);
    if (isLive && spanMs <= CATCH_UP_SPEED * (nowMs - this.lastMs) + CATCH_UP_MARGIN_MS)
      this.total += work - this.lastWork;
    this.lastWork = work;
    this.lastMs = nowMs;
    this.firstLeaseMs = undefined;
  }
}

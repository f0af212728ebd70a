import { nodeLimits } from "../../limits.ts";

/** A group as the budget sees it. `workOf` defines work. The group subtracts a quarter of a unit for each record of its state. */
export interface BudgetedGroup {
  /** The work since the newest point. */
  readonly workSincePoint: number;
  /** The writers' work that no snapshot covers. It is 0 while slower writers would not help, as when builds fail. */
  readonly workSinceSnapshot: number;
  /** The work that no snapshot covers, also that of a catch-up. It is 0 unless a snapshot is on its way. */
  readonly workToBuild: number;
  /** `maxReplayWork`. */
  readonly budget: number;
  requestPoint(): void;
  boundLag(node: Lag, nowMs: number): void;
}

/** `workSinceSnapshot` and `workToBuild` in budgets, of one group or of all. */
export interface Lag {
  readonly ofWriters: number;
  readonly toBuild: number;
}

/** Writers are slowed from this many budgets on, at first to one budget a second. Each further budget quarters that. */
const SLOW_FROM = 2;
const SLOWDOWN = 4;
/** A replica that its majority can spare may lag by this many budgets. */
const SPARE_LAG = 8;

/**
 * Bounds what a restart of this node would replay, over all its groups (rule D11). At one budget, the group with the most
 * work gets a point. If snapshots do not keep up, each group takes the steps of {@link decideOnLag}.
 */
export function keepReplayBudget(groups: readonly BudgetedGroup[], nowMs: number): void {
  let sincePoints = 0;
  const lag = { ofWriters: 0, toBuild: 0 };
  let largest: BudgetedGroup | undefined;
  let largestWork = 0;
  for (const group of groups) {
    const { workSincePoint, budget } = group;
    sincePoints += workSincePoint / budget;
    lag.ofWriters += group.workSinceSnapshot / budget;
    lag.toBuild += group.workToBuild / budget;
    if (workSincePoint <= largestWork) continue;
    largest = group;
    largestWork = workSincePoint;
  }
  if (sincePoints >= 1) largest?.requestPoint();
  for (const group of groups) group.boundLag(lag, nowMs);
}

export function isLagging({ ofWriters, toBuild }: Lag): boolean {
  return ofWriters >= SLOW_FROM || toBuild >= SPARE_LAG;
}

export interface LagFacts {
  readonly node: Lag;
  readonly group: Lag;
  /** False if the leader would not understand a report, or the disk has no room for a longer log. */
  readonly mayLagAlone: boolean;
  /** Only a shard's follower can do without its own replica. */
  readonly canBeSuspended: boolean;
}

/** The rates are in budgets a second. Infinity is no limit. */
export interface LagSteps {
  /** The writers are slowed to this rate in any case. */
  readonly demandedRate: number;
  /** They are slowed to this one if the majority needs this replica. */
  readonly reportedRate: number;
  readonly wantsSuspension: boolean;
}

export function decideOnLag({ node, group, mayLagAlone, canBeSuspended }: LagFacts): LagSteps {
  const rate = rateBeyond(SLOW_FROM, node.ofWriters);
  if (!mayLagAlone) return { demandedRate: rate, reportedRate: Infinity, wantsSuspension: false };
  return {
    demandedRate: canBeSuspended ? Infinity : rateBeyond(SPARE_LAG, group.ofWriters),
    reportedRate: rate,
    wantsSuspension: canBeSuspended && node.toBuild >= SPARE_LAG && group.toBuild >= 1,
  };
}

function rateBeyond(allowed: number, lag: number): number {
  return lag < allowed ? Infinity : SLOWDOWN ** (allowed - lag);
}

/** A shorter pause is not worth a message. */
const MIN_PAUSE_MS = 20;
/** A group that has worked less than this share of a budget since the last look is no cause of the backlog. */
const LIGHT_FRACTION = 1 / 1_000;

/** Turns a limit on a group's rate into pauses of its writers. */
export class WritePacer {
  private lastWork = 0;
  private lastMs = 0;
  /** The budgets of work between the last two looks, and the time between them. */
  private done = 0;
  private elapsedMs = 0;

  constructor(private readonly budget: number) {}

  /** @param work the group's work since the start */
  look(work: number, nowMs: number): void {
    this.done = (work - this.lastWork) / this.budget;
    this.elapsedMs = nowMs - this.lastMs;
    this.lastWork = work;
    this.lastMs = nowMs;
  }

  /** @param rate in budgets a second @returns how long the writers must pause now, or 0 */
  pauseMs(rate: number): number {
    if (this.done < LIGHT_FRACTION) return 0;
    const pauseMs = Math.min((1000 * this.done) / rate - this.elapsedMs, nodeLimits.maxWritePauseMs);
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

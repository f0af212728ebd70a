import { nodeLimits } from "../../limits.ts";

/**
 * The figures of one group that {@link keepReplayBudget} needs. *Work* estimates replay time (see `workOf`). Each
 * figure is reduced by a quarter of a unit per record of the state, because a larger state makes a snapshot cost more.
 */
export interface BudgetedGroup {
  /** The replay work of the entries since the newest snapshot point. */
  readonly workSincePoint: number;
  /**
   * The work from current client writes that no snapshot covers. It is 0 while slowing the writers would not help, as
   * when builds fail.
   */
  readonly workSinceSnapshot: number;
  /**
   * All work that no snapshot covers, including entries applied while catching up. It is 0 unless a snapshot is pending
   * or being built.
   */
  readonly workToBuild: number;
  /** The work after which a snapshot is due: `maxReplayWork`. */
  readonly budget: number;
  requestPoint(): void;
  boundLag(node: Lag, nowMs: number): void;
}

/**
 * The work that no snapshot covers, in multiples of the budget, for one group or summed over the node. `ofWriters`
 * comes from `workSinceSnapshot`, and `toBuild` from `workToBuild`.
 */
export interface Lag {
  readonly ofWriters: number;
  readonly toBuild: number;
}

/**
 * A *budget* is `maxReplayWork` units of replay work. Once `SLOW_FROM` budgets are not covered by a snapshot, writers
 * are limited to one budget of work per second. Each further budget of lag divides that rate by `SLOWDOWN`.
 */
const SLOW_FROM = 2;
const SLOWDOWN = 4;
/**
 * The snapshot lag, in multiples of `maxReplayWork`, that is tolerated on a replica which the majority does not need.
 */
const SPARE_LAG = 8;

/**
 * Bounds the log that a restart of this node would replay, over all its groups (rule D11). Once the work since the
 * groups' last snapshot points adds up to one budget, the group with the most work requests a snapshot. If snapshots do
 * not keep up, each group takes the steps that {@link decideOnLag} returns.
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
  /**
   * Whether this replica may fall behind without slowing the writers. False if the leader's release would not
   * understand a lag report, or the disk has no room for a longer log.
   */
  readonly mayLagAlone: boolean;
  /**
   * True only for a follower of a shard, because the leader can serve that node's requests while it withholds entries
   * from the follower.
   */
  readonly canBeSuspended: boolean;
}

/**
 * What a group does when its snapshots lag. The rates limit its writers, in multiples of `maxReplayWork` per second.
 * Infinity is no limit.
 */
export interface LagSteps {
  /** The writers are slowed to this rate in any case. */
  readonly demandedRate: number;
  /** The rate reported to the leader, which enforces it only if it needs this replica for a majority. */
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
/**
 * A group that did less than this fraction of `maxReplayWork` between two calls of `look` is not the cause of the lag,
 * so its writers are not paused.
 */
const LIGHT_FRACTION = 1 / 1_000;

/** Turns a limit on a group's rate into pauses of its writers. */
export class WritePacer {
  private lastWork = 0;
  private lastMs = 0;
  /** The work done between the last two calls of {@link look}, in budgets, and the time between those calls. */
  private done = 0;
  private elapsedMs = 0;

  constructor(private readonly budget: number) {}

  /** Samples the group's progress for {@link pauseMs}. @param work the group's replay work since startup */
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

/**
 * A replica counts as catching up if it applies entries more than `CATCH_UP_SPEED` times as fast as they were written,
 * judged by their lease times and allowing for `CATCH_UP_MARGIN_MS`.
 */
const CATCH_UP_SPEED = 2;
const CATCH_UP_MARGIN_MS = 100;

/**
 * Counts the work of entries that are applied about as fast as clients write them. It leaves out what a replica applies
 * while it catches up, because pausing the present writers would not slow that down.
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

  /**
   * Adds the work since the last call to `total`, unless the replica was catching up.
   *
   * @param work the group's work since the start
   * @param isLive false leaves out the work since the last call in any case
   */
  count(work: number, nowMs: number, isLive: boolean): void {
    const spanMs = this.lastLeaseMs - (this.firstLeaseMs ?? this.lastLeaseMs);
    if (isLive && spanMs <= CATCH_UP_SPEED * (nowMs - this.lastMs) + CATCH_UP_MARGIN_MS)
      this.total += work - this.lastWork;
    this.lastWork = work;
    this.lastMs = nowMs;
    this.firstLeaseMs = undefined;
  }
}

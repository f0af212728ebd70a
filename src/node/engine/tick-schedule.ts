/** The interval between ticks while some work depends on a timer. */
export const BUSY_TICK_MS = 16;
/** The interval between an idle node's ticks, unless a third of the heartbeat interval is longer. */
export const IDLE_TICK_MS = 50;
/** Timers have this resolution. */
const TIMER_MS = 1;
/** Once this fraction of the heartbeat interval has passed, any turn sends the heartbeats, which saves a wake-up. */
const BEAT_NEAR = 0.9;
/**
 * The control group's leader sends its heartbeats after this fraction of the interval. They then arrive just before the
 * peers' own timers fire, so each peer wakes only once to reply and to send its own heartbeats.
 */
const PACE = 0.96;
/** The intervals of housekeeping: `TIDY_MS` after a full turn, and `IDLE_TIDY_MS` on an idle node. */
const TIDY_MS = 100;
const IDLE_TIDY_MS = 500;
/** Housekeeping moves replicas step by step, so it stays frequent for this long after a change to the cluster. */
const CHANGING_MS = 2_000;

/**
 * Decides when the engine ticks. Waking a sleeping process costs more than an idle turn, so an idle node ticks rarely,
 * and all nodes send their heartbeats at the same moment: the turn that replies to the control group's leader also
 * sends the heartbeats of the groups that this node leads (rule R3).
 */
export class TickSchedule {
  tickedMs: number = Number.NEGATIVE_INFINITY;
  private beatMs = Number.NEGATIVE_INFINITY;
  /** When the first Raft timer expires, if one is about to. */
  private timeoutAtMs = Number.POSITIVE_INFINITY;
  private dueMs = Number.NEGATIVE_INFINITY;
  private tidiedMs = Number.NEGATIVE_INFINITY;
  private hasWorked = false;
  private changedMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly heartbeatIntervalMs: number) {}

  isDue(nowMs: number): boolean {
    return nowMs >= this.dueMs - TIMER_MS || this.isBeatDue(nowMs);
  }

  isBeatDue(nowMs: number): boolean {
    return nowMs - this.beatMs >= BEAT_NEAR * this.heartbeatIntervalMs;
  }

  /** @param timeoutInMs the least `Raft.timeoutInMs` of all groups */
  ticked(nowMs: number, timeoutInMs: number): void {
    if (this.isBeatDue(nowMs)) this.beatMs = nowMs;
    this.tickedMs = nowMs;
    this.timeoutAtMs = nowMs + Math.max(timeoutInMs, TIMER_MS);
  }

  /** Notes a full turn, which visits every group and component. */
  worked(): void {
    this.hasWorked = true;
  }

  clusterChanged(nowMs: number): void {
    this.changedMs = nowMs;
  }

  /** Whether this tick does the housekeeping. */
  takeTidy(nowMs: number): boolean {
    const isIdle = !this.hasWorked && nowMs - this.changedMs >= CHANGING_MS;
    if (nowMs - this.tidiedMs < (isIdle ? IDLE_TIDY_MS : TIDY_MS)) return false;
    this.tidiedMs = nowMs;
    this.hasWorked = false;
    return true;
  }

  /** Call after each turn. @returns when the next tick is due */
  plan(isBusy: boolean, setsPace: boolean): number {
    const { heartbeatIntervalMs, timeoutAtMs } = this;
    const isIdle = !isBusy && timeoutAtMs === Number.POSITIVE_INFINITY;
    const tickAtMs = this.tickedMs + (isIdle ? Math.max(IDLE_TICK_MS, heartbeatIntervalMs / 3) : BUSY_TICK_MS);
    this.dueMs = Math.min(tickAtMs, timeoutAtMs, this.beatMs + (setsPace ? PACE : 1) * heartbeatIntervalMs);
    return this.dueMs;
  }
}

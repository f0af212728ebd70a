import { DurationHistogram } from "../engine/duration-histogram.ts";
import type { TurnScheduler } from "../engine/ports.ts";

const WAIT_BOUNDS_MS = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 50, 100, 250, 1000];
/** A periodic job runs up to this fraction of its interval early if that saves a wake-up. */
const JOB_SLACK = 0.1;

interface Job {
  readonly intervalMs: number;
  readonly run: () => void;
  dueMs: number;
}

/**
 * Runs the engine on the event loop. Turns start from `setImmediate`, after all ready I/O, so one turn batches
 * everything that arrived. With a microtask, each batch would hold one message.
 */
export class EventLoopTurns implements TurnScheduler {
  /**
   * The delay from when a turn was due (requested, or its tick time) until it started. It measures other work on this
   * thread, mainly HTTP, and CPU time given to other processes.
   */
  readonly waitMs = new DurationHistogram(WAIT_BOUNDS_MS);
  longestWaitMs = 0;
  private turn: (() => number) | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private readonly jobs: Job[] = [];
  private requested = false;
  private dueMs = 0;
  private tickAtMs = Number.POSITIVE_INFINITY;

  /**
   * @param turn runs one turn, and returns the time of `performance.now()` at which it must run again even without a
   * request
   */
  start(turn: () => number): void {
    this.turn = turn;
    this.requestTurn();
  }

  /** Runs a periodic job after a turn. A timer of its own would wake an idle process, which costs more than the job. */
  every(intervalMs: number, run: () => void): void {
    this.jobs.push({ intervalMs, run, dueMs: performance.now() + intervalMs });
  }

  stop(): void {
    this.turn = undefined;
    clearTimeout(this.timer);
  }

  requestTurn(): void {
    if (!this.requested) this.request(performance.now());
  }

  private request(dueMs: number): void {
    this.dueMs = this.requested ? Math.min(this.dueMs, dueMs) : dueMs;
    if (this.requested) return;
    this.requested = true;
    setImmediate(this.run);
  }

  private readonly run = (): void => {
    this.requested = false;
    const { turn } = this;
    if (turn === undefined) return;
    const nowMs = performance.now();
    const waitedMs = nowMs - this.dueMs;
    this.waitMs.observe(waitedMs);
    if (waitedMs > this.longestWaitMs) this.longestWaitMs = waitedMs;
    let tickAtMs = turn();
    for (const job of this.jobs) {
      if (nowMs >= job.dueMs - JOB_SLACK * job.intervalMs) {
        job.dueMs = nowMs + job.intervalMs;
        job.run();
      }
      tickAtMs = Math.min(tickAtMs, job.dueMs);
    }
    if (tickAtMs === this.tickAtMs) return;
    this.tickAtMs = tickAtMs;
    clearTimeout(this.timer);
    if (tickAtMs < Number.POSITIVE_INFINITY)
      this.timer = setTimeout(this.tick, Math.max(1, Math.round(tickAtMs - performance.now())));
  };

  private readonly tick = (): void => {
    // A late timer counts as delay too, even if nothing else requested a turn.
    this.request(Math.min(performance.now(), this.tickAtMs));
    this.tickAtMs = Number.POSITIVE_INFINITY;
  };
}

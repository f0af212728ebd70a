import { DurationHistogram } from "../engine/duration-histogram.ts";
import type { TurnScheduler } from "../engine/ports.ts";

const WAIT_BOUNDS_MS = [0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 50, 100, 250, 1000];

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
  private requested = false;
  private dueMs = 0;
  private tickAtMs = Number.POSITIVE_INFINITY;

  /** @param turn returns when it must run again even without a request, by `performance.now()` */
  start(turn: () => number): void {
    this.turn = turn;
    this.requestTurn();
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
    const waitedMs = performance.now() - this.dueMs;
    this.waitMs.observe(waitedMs);
    if (waitedMs > this.longestWaitMs) this.longestWaitMs = waitedMs;
    const tickAtMs = this.turn?.() ?? Number.POSITIVE_INFINITY;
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

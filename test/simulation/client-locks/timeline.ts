import type { Clock } from "../../../src/library/client/clock.ts";
import type { Prng } from "../../../src/core/kernel/prng.ts";

interface Event {
  /** In true time. A function, because pauses and jumps move the client's events. */
  readonly dueMs: () => number;
  readonly run: () => void;
}

/** True time, and the faulty clocks and event loop of one client process. */
export class Timeline implements Clock {
  nowMs = 0;
  /** The client runs nothing before this time. */
  pausedUntilMs = 0;
  monotonicOffsetMs = 0;
  wallOffsetMs = 1e12;
  timersStarted = 0;
  readonly events = new Set<Event>();

  constructor(
    private readonly prng: Prng,
    private readonly rate = 1,
  ) {}

  monotonicMs(): number {
    return this.nowMs * this.rate + this.monotonicOffsetMs;
  }

  wallMs(): number {
    return Math.floor(this.nowMs * this.rate + this.wallOffsetMs);
  }

  /** After a pause, timers run later than the replies that arrived meanwhile. That is the more dangerous order. */
  after(delayMs: number, run: () => void): () => void {
    this.timersStarted++;
    const atMs = this.monotonicMs() + Math.max(1, delayMs);
    return this.add({
      dueMs: () => Math.max((atMs - this.monotonicOffsetMs) / this.rate, this.pausedUntilMs + 1),
      run,
    });
  }

  defer(run: () => void): void {
    this.inClient(0, run);
  }

  random(): number {
    return this.prng.next();
  }

  inClient(delayMs: number, run: () => void): void {
    const atMs = this.nowMs + delayMs;
    this.add({ dueMs: () => Math.max(atMs, this.pausedUntilMs), run });
  }

  outside(delayMs: number, run: () => void): () => void {
    const atMs = this.nowMs + delayMs;
    return this.add({ dueMs: () => atMs, run });
  }

  /** Blocks the event loop. Sleep also stops the monotonic clock. */
  pause(durationMs: number, isSleep: boolean): void {
    this.pausedUntilMs = Math.max(this.pausedUntilMs, this.nowMs) + durationMs;
    if (isSleep) this.monotonicOffsetMs -= durationMs * this.rate;
  }

  /** Runs events until the work settles. `observe` runs after each event and its promise callbacks. */
  async run<Result>(work: Promise<Result>, observe?: () => void): Promise<Result> {
    let isDone = false;
    void work.catch(() => {}).then(() => (isDone = true));
    for (let steps = 0; steps < 100_000; steps++) {
      await new Promise((resolve) => setImmediate(resolve));
      observe?.();
      if (isDone) return work;
      let next: Event | undefined;
      for (const event of this.events) if (next === undefined || event.dueMs() < next.dueMs()) next = event;
      if (next === undefined) break;
      this.events.delete(next);
      this.nowMs = Math.max(this.nowMs, next.dueMs());
      next.run();
    }
    throw new Error("the simulated work does not end");
  }

  private add(event: Event): () => void {
    this.events.add(event);
    return () => this.events.delete(event);
  }
}

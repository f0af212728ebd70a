import type { MufakatError } from "../client/errors.ts";
import { libraryLimits } from "../limits.ts";

/**
 * Each success takes this much off the timeout count. So rare timeouts never add up to an outage, but they do if one of
 * seven nodes hangs.
 */
const SUCCESS_WEIGHT = 1 / 16;

/**
 * Starts a store's calls in order, with limited concurrency. Thousands that started together would slow each other down
 * until all of them timed out.
 */
export class Turns {
  private running = 0;
  private waiting = 0;
  /** The timeouts since the store was last below its concurrency limit, less {@link SUCCESS_WEIGHT} per success. */
  private timeouts = 0;
  /** Resolves when the last call in the line has started. */
  private last: Promise<void> | undefined;
  private wakeFirst = (): void => {};

  /** Runs a read or a write. @param turns how many units of the concurrency limit it takes */
  run<Result>(call: () => Promise<Result>, turns: number = 1): Promise<Result> {
    return this.inOrder(() => this.count(call(), turns));
  }

  /**
   * Starts a call after the earlier ones have started. The call does not count against the concurrency limit, so it may
   * keep retrying for a long time.
   */
  inOrder<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.waiting === 0 && this.hasRoom ? call() : this.wait(call);
  }

  private get hasRoom(): boolean {
    // One slow moment can fail all running calls, but more timeouts than that mean an outage. Stop queueing then, or
    // each call would wait out the timeouts of those before it.
    const isDown = this.timeouts > libraryLimits.maxRunningKeyvCalls;
    return (
      this.running < libraryLimits.maxRunningKeyvCalls || isDown || this.waiting > libraryLimits.maxWaitingKeyvCalls
    );
  }

  private async wait<Result>(call: () => Promise<Result>): Promise<Result> {
    const previous = this.last;
    let passOn = (): void => {};
    this.last = new Promise((resolve) => (passOn = resolve));
    this.waiting++;
    this.wakeFirst();
    await previous;
    while (!this.hasRoom) await new Promise<void>((resolve) => (this.wakeFirst = resolve));
    this.waiting--;
    passOn();
    return call();
  }

  private count<Result>(running: Promise<Result>, turns: number): Promise<Result> {
    this.running += turns;
    running.then(
      () => this.end(turns, false),
      (error: MufakatError) => this.end(turns, error.retryable),
    );
    return running;
  }

  private end(turns: number, hasTimedOut: boolean): void {
    this.running -= turns;
    if (this.running + this.waiting < libraryLimits.maxRunningKeyvCalls) this.timeouts = 0;
    else this.timeouts = Math.max(0, this.timeouts + (hasTimedOut ? 1 : -SUCCESS_WEIGHT));
    this.wakeFirst();
  }
}

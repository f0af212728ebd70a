import type { MufakatError } from "../client/errors.ts";
import { limits } from "../kernel/limits.ts";

/**
 * Starts a store's calls in order, and only some at once. Thousands that started together would wait for each other
 * until all of them timed out.
 */
export class Turns {
  private running = 0;
  private waiting = 0;
  private successes = 0;
  /** A call has timed out while none succeeded. In a line, the time limits of the calls would now add up. */
  private isStalled = false;
  /** Resolves when the last call in the line has started. */
  private last: Promise<void> | undefined;
  private wakeFirst = (): void => {};

  /** Runs a read or a write. */
  run<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.inOrder(() => this.count(call()));
  }

  /** Starts a call after the earlier ones. It holds up no later call, so it may retry for long. */
  inOrder<Result>(call: () => Promise<Result>): Promise<Result> {
    return this.waiting === 0 && this.hasRoom ? call() : this.wait(call);
  }

  private get hasRoom(): boolean {
    return this.running < limits.maxRunningKeyvCalls || this.isStalled || this.waiting > limits.maxWaitingKeyvCalls;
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

  private count<Result>(running: Promise<Result>): Promise<Result> {
    const { successes } = this;
    this.running++;
    running.then(this.succeed, (error: MufakatError) => this.end(error.retryable && this.successes === successes));
    return running;
  }

  private readonly succeed = (): void => {
    this.successes++;
    this.end(false);
  };

  private end(isStalled: boolean): void {
    this.running--;
    this.isStalled = isStalled && this.running + this.waiting > 0;
    this.wakeFirst();
  }
}

import { MessageChannel } from "node:worker_threads";
import { type Clock, systemClock } from "../library/client/clock.ts";
import { Heap, type HeapElement } from "../core/kernel/heap.ts";

interface Timer extends HeapElement {
  readonly atMs: number;
  readonly serial: number;
  readonly run: () => void;
}

const isEarlier = (a: Timer, b: Timer): boolean => (a.atMs - b.atMs || a.serial - b.serial) < 0;

/** The node that the clock drives. */
export interface Driven {
  /** Lets the node notice the time. */
  tick(): void;
  /** The time until the node has work again. It may start that work at once instead. */
  dueInMs(): number;
}

/**
 * Due timers run only after the pending work is done, so that replies arrive before timeouts fire. A client that keeps
 * sending requests can delay the timers by at most this many steps.
 */
const MAX_STEPS_BEFORE_TIMERS = 20;
const TIMER_BATCH_MS = 50;
/** Caps a timer's delay, because `setTimeout` overflows above 31 bits. */
const MAX_DELAY_MS = 2 ** 30;

/**
 * The clock and the event loop of an in-memory cluster and its clients. The time is `Date.now()`, real or fake, plus
 * all the time that the test has skipped.
 *
 * The loop runs in *steps*, each of which runs either the deferred callbacks or the due timers. A `MessageChannel`
 * schedules the steps, because it is the only source of event loop turns that Jest and Vitest do not fake. A loop of
 * promises would starve the test's own timers. When there is no work, one global timer waits for the next due time.
 */
export class MemoryClock implements Clock {
  skippedMs = 0;
  private readonly channel = new MessageChannel();
  /** The timers at which a skip must stop. */
  private readonly exactTimers = new Heap<Timer>(isEarlier);
  private readonly routineTimers = new Heap<Timer>(isEarlier);
  private node: Driven | undefined;
  private readonly deferred: (() => void)[] = [];
  private readonly onSettled: (() => void)[] = [];
  private serial = 0;
  private elapsedMs = 0;
  private readAtMs = Date.now();
  private tickedAtMs = 0;
  private stepsSinceTimers = 0;
  private isStopped = false;
  private isStepDue = false;
  private stopAlarm: (() => void) | undefined;

  start(node: Driven): void {
    this.node = node;
    this.channel.port1.on("message", () => this.step());
    this.wake();
  }

  /** Lets the process exit. */
  stop(): void {
    this.node = undefined;
    this.isStopped = true;
    this.stopAlarm?.();
    this.channel.port1.close();
    for (const run of this.deferred.splice(0)) this.defer(run);
    for (const resolve of this.onSettled.splice(0)) resolve();
  }

  get isRunning(): boolean {
    return this.node !== undefined;
  }

  /** Never decreases, even if `Date.now()` jumps back, as it does when a test returns from fake to real timers. */
  monotonicMs(): number {
    const nowMs = Date.now();
    this.elapsedMs += Math.max(0, nowMs - this.readAtMs);
    this.readAtMs = nowMs;
    return this.elapsedMs + this.skippedMs;
  }

  wallMs(): number {
    return Date.now() + this.skippedMs;
  }

  after(delayMs: number, run: () => void, isRoutine = false): () => void {
    const timers = isRoutine ? this.routineTimers : this.exactTimers;
    const timer = { atMs: this.monotonicMs() + delayMs, serial: this.serial++, run, heapIndex: -1 };
    timers.push(timer);
    this.wake();
    return () => {
      if (timer.heapIndex !== -1) timers.remove(timer);
    };
  }

  /**
   * Runs `run` in a later step. It still works after `stop`, so that a call on a closed cluster fails and does not
   * hang.
   */
  defer(run: () => void): void {
    if (this.isStopped) return systemClock.defer(run);
    this.deferred.push(run);
    this.wake();
  }

  random(): number {
    return Math.random();
  }

  /** The time until the next timer of a client or a subsystem. */
  get timerInMs(): number {
    return (this.nextTimers.peek()?.atMs ?? Infinity) - this.monotonicMs();
  }

  /** The time until the next timer that is not routine. */
  get exactTimerInMs(): number {
    return (this.exactTimers.peek()?.atMs ?? Infinity) - this.monotonicMs();
  }

  skip(ms: number): void {
    this.skippedMs += ms;
  }

  /** Resolves when the node and its clients have done all that they can do at this time. */
  settled(): Promise<void> {
    if (this.node === undefined) return Promise.resolve();
    this.wake();
    return new Promise((resolve) => this.onSettled.push(resolve));
  }

  /** The heap that has the earliest timer. */
  private get nextTimers(): Heap<Timer> {
    const [exact, routine] = [this.exactTimers.peek(), this.routineTimers.peek()];
    return routine === undefined || (exact !== undefined && isEarlier(exact, routine))
      ? this.exactTimers
      : this.routineTimers;
  }

  private wake(): void {
    if (this.isStepDue || this.node === undefined) return;
    this.isStepDue = true;
    this.channel.port2.postMessage(0);
  }

  private step(): void {
    const { node } = this;
    this.isStepDue = false;
    if (node === undefined) return;
    const nowMs = this.monotonicMs();
    if (nowMs > this.tickedAtMs) node.tick();
    this.tickedAtMs = nowMs;
    const isTimerDue = (this.nextTimers.peek()?.atMs ?? Infinity) <= nowMs;
    if (this.deferred.length === 0 && !isTimerDue) return this.rest(node);
    // The callbacks of the promises that this step resolves run before the next step.
    this.wake();
    // Deferred work goes before timers: after a jump in time, a long poll must get its reply before its client's
    // timeout fires.
    if (isTimerDue && (this.deferred.length === 0 || ++this.stepsSinceTimers > MAX_STEPS_BEFORE_TIMERS)) {
      this.runTimers(nowMs);
    } else for (const run of this.deferred.splice(0)) run();
  }

  /**
   * Runs only the earliest due timers. Later timers wait for another step, because a reply to the earliest may still
   * cancel them.
   */
  private runTimers(nowMs: number): void {
    const { serial } = this;
    const untilMs = Math.min(nowMs, (this.nextTimers.peek()?.atMs ?? 0) + TIMER_BATCH_MS);
    this.stepsSinceTimers = 0;
    for (;;) {
      const timers = this.nextTimers;
      const next = timers.peek();
      if (next === undefined || next.atMs > untilMs || next.serial >= serial) return;
      timers.pop()?.run();
    }
  }

  private rest(node: Driven): void {
    const delayMs = Math.min(node.dueInMs(), this.timerInMs);
    if (this.isStepDue) return;
    this.stopAlarm?.();
    // Read both functions now, because the test may swap them for fake ones, or back, before this timer is cleared.
    const { setTimeout, clearTimeout } = globalThis;
    const alarm = setTimeout(() => this.wake(), Math.min(Math.max(1, Math.ceil(delayMs)), MAX_DELAY_MS));
    this.stopAlarm = () => clearTimeout(alarm);
    for (const resolve of this.onSettled.splice(0)) resolve();
  }
}

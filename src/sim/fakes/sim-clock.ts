import type { Clock } from "../../node/engine/ports.ts";
import type { Scheduler } from "../scheduler.ts";

/** One node's clock: it runs at its own rate, and jumps ahead as after a suspended virtual machine. */
export class SimClock implements Clock {
  private baseMs: number;
  private readMs = 0;
  private wallOffsetMs = 0;
  private isSuspended = false;
  /** The number of clock jumps so far, for checks that must allow for them. */
  jumps = 0;

  /** @param rate local ms per real ms */
  constructor(
    private readonly scheduler: Scheduler,
    readonly rate: number,
    startMs: number,
  ) {
    this.baseMs = startMs;
  }

  monotonicMs(): number {
    const { nowMs } = this.scheduler;
    const passedMs = (nowMs - this.readMs) * this.rate;
    if (this.isSuspended) this.wallOffsetMs += passedMs;
    else this.baseMs += passedMs;
    this.readMs = nowMs;
    return this.baseMs;
  }

  /** Suspends the machine: the monotonic clock stops while the wall clock keeps running. */
  suspend(): void {
    this.monotonicMs();
    this.isSuspended = true;
  }

  wake(): void {
    if (!this.isSuspended) return;
    this.monotonicMs();
    this.isSuspended = false;
  }

  wallMs(): number {
    return 1_700_000_000_000 + this.monotonicMs() + this.wallOffsetMs;
  }

  /** Monotonic time never goes back; wall time may. */
  jump(monotonicMs: number, wallMs: number): void {
    this.monotonicMs();
    this.baseMs += monotonicMs;
    this.wallOffsetMs += wallMs;
    this.jumps++;
  }
}

import type { Prng } from "../../core/kernel/prng.ts";
import type { Scheduler } from "../scheduler.ts";

/** Timers for a run's phase of faults. After `stop`, they skip their work. */
export class FaultSchedule {
  isStopped = false;

  constructor(
    private readonly scheduler: Scheduler,
    private readonly random: Prng,
  ) {}

  stop(): void {
    this.isStopped = true;
  }

  after(delayMs: number, work: () => void): void {
    this.scheduler.after(delayMs, 0, () => {
      if (!this.isStopped) work();
    });
  }

  /** Repeats the work as a Poisson process. An infinite interval means never. */
  every(meanMs: number, work: () => void): void {
    if (!Number.isFinite(meanMs)) return;
    this.after(-Math.log(1 - this.random.next()) * meanMs, () => {
      work();
      this.every(meanMs, work);
    });
  }
}

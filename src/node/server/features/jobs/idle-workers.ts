import { throwIfRefused } from "../../../../api/errors.ts";
import { checkFeature } from "../../../admission.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { MAX_MS } from "../../../../core/jobs/fields.ts";
import type { AnswerOf } from "../../../../core/jobs/queries.ts";
import { type CancelSignal, Interrupt } from "../../../../core/kernel/interrupt.ts";
import { GroupError } from "../../plumbing/groups/control-group.ts";

/** If a woken worker has not claimed its job after this time, the next worker is woken. */
const HANDOVER_MS = 100;
/**
 * While a job is delayed, waits end after this long, so that each worker sends its current time again. The worker's
 * clock decides which jobs are due, and it can jump, for example in a test.
 */
const CLOCK_REPORT_MS = 2_000;

/** A job queue, as this node sees it. */
export interface WorkSource {
  look(wallMs: number): Promise<AnswerOf<"work">>;
  /** The jobs that wait or are due, including those that a pause or a limit holds back. */
  count(wallMs: number): Promise<number>;
  /** Resolves when the queue may have changed, and at the latest after `withinMs`. */
  changed(withinMs: number, signal: CancelSignal): Promise<void>;
}

interface IdleWorker {
  /** The worker's wall-clock time at `sinceMs`. The worker's clock decides which jobs are due (rule T3). */
  readonly wallMs: number;
  /** When the wait began and when it ends, on this node's monotonic clock. */
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly signal: CancelSignal | undefined;
}

interface Line {
  /** The waiting workers in the order of arrival, each with the function that ends its wait. */
  readonly workers: Map<IdleWorker, (outcome: number | Error) => void>;
  /** Aborts when the last worker has left. */
  readonly emptied: Interrupt;
}

/**
 * The workers that wait for jobs at this node. Each job wakes one worker, the one that has waited longest (rule J7).
 */
export class IdleWorkers {
  /** The waiting workers of each queue, by `PREFIX:QUEUE`. Invariant: each line has at least one worker. */
  private readonly lines = new Map<string, Line>();
  private count = 0;

  constructor(private readonly clock: NodeClock) {}

  /**
   * Waits until the worker should try to claim a job.
   *
   * @param seen the queue's latest answer for this worker
   * @returns how many jobs were waiting when the worker was woken, or 0 if it should not claim
   * @throws {ApiError} `limit`
   * @throws {GroupError} `aborted`
   * @throws {QueueError}
   */
  async wait(
    queue: string,
    source: WorkSource,
    worker: IdleWorker,
    seen: AnswerOf<"work" | "backlog">,
  ): Promise<number> {
    if (seen.isReady) return seen.type === "backlog" ? Math.max(1, seen.jobs) : 1;
    if (worker.signal?.aborted === true) throw new GroupError("aborted");
    throwIfRefused(checkFeature("maxObservers", this.count));
    const line = this.lines.get(queue) ?? { workers: new Map(), emptied: new Interrupt() };
    const called = this.join(queue, line, worker);
    if (line.workers.size === 1) {
      this.serve(line, source, seen).catch((error: Error) => line.workers.forEach((leave) => leave(error)));
    }
    return await called;
  }

  /** Ends all waits. */
  close(): void {
    for (const { workers } of this.lines.values()) workers.forEach((leave) => leave(0));
  }

  private join(queue: string, line: Line, worker: IdleWorker): Promise<number> {
    return new Promise((resolve, reject) => {
      const leave = (outcome: number | Error): void => {
        stopTimer();
        worker.signal?.removeEventListener("abort", aborted);
        line.workers.delete(worker);
        this.count--;
        if (line.workers.size === 0) {
          this.lines.delete(queue);
          line.emptied.abort();
        }
        if (typeof outcome === "number") resolve(outcome);
        else reject(outcome);
      };
      const aborted = (): void => leave(new GroupError("aborted"));
      const restMs = Math.max(0, Math.ceil(worker.untilMs - this.clock.monotonicMs()));
      const stopTimer = this.clock.after(restMs, () => leave(0));
      worker.signal?.addEventListener("abort", aborted, { once: true });
      line.workers.set(worker, leave);
      this.lines.set(queue, line);
      this.count++;
    });
  }

  /**
   * Watches the queue on behalf of all its waiting workers, so a change costs one query however many wait.
   *
   * Each new job wakes one worker. An older job has either woken a worker already or is held back by a limit, so all
   * older jobs together wake just one more worker. That worker's claim changes the queue, which starts the next round.
   */
  private async serve(line: Line, source: WorkSource, seen: AnswerOf<"work" | "backlog">): Promise<void> {
    const { workers, emptied } = line;
    let known = await source.count(this.firstWorkerWallMs(line));
    for (let { isReady, nextDueMs } = seen; !emptied.aborted;) {
      const dueInMs = nextDueMs === 0 ? Infinity : Math.max(1, nextDueMs - this.firstWorkerWallMs(line));
      await source.changed(Math.min(dueInMs, isReady ? HANDOVER_MS : Infinity), emptied);
      const wallMs = this.firstWorkerWallMs(line);
      const wasReady = isReady;
      ({ isReady, nextDueMs } = await source.look(wallMs));
      if (!isReady && nextDueMs > 0) this.endOldWaits(line);
      const before = known;
      if (isReady || wasReady) known = await source.count(wallMs);
      if (!isReady) continue;
      let toWake = known - before;
      for (const leave of workers.values()) {
        leave(Math.max(1, known));
        if (--toWake <= 0) break;
      }
      nextDueMs = 0;
    }
  }

  private endOldWaits({ workers }: Line): void {
    const oldestMs = this.clock.monotonicMs() - CLOCK_REPORT_MS;
    for (const [{ sinceMs }, leave] of workers) {
      if (sinceMs > oldestMs) return;
      leave(0);
    }
  }

  /** The current wall-clock time of the worker that has waited longest. */
  private firstWorkerWallMs({ workers }: Line): number {
    const [first] = workers.keys();
    return first === undefined
      ? 0
      : Math.min(Math.floor(first.wallMs + this.clock.monotonicMs() - first.sinceMs), MAX_MS - 1);
  }
}

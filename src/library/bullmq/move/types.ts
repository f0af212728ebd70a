// What the caller of `moveJobs` passes and gets.
import type { IQueueBackend } from "bullmq";

/** A BullMQ `Queue`, with any type arguments. */
interface AnyQueue {
  getBackend(): IQueueBackend;
  getJobSchedulersCount(): Promise<number>;
}

export interface QueuePair {
  readonly from: AnyQueue;
  readonly to: AnyQueue;
}

export interface MoveOptions {
  /**
   * How long to wait for running jobs to finish, in ms. Jobs that still run then stay in `from`. Defaults to 60,000.
   */
  readonly activeTimeoutMs?: number | undefined;
  /** The prefix that auto-generated job ids get in `to`. Defaults to the store of `from`: `redis-` or `mufakat-`. */
  readonly idPrefix?: string | undefined;
  /** Called after each batch of jobs, and when the number of running jobs changes. An error interrupts the move. */
  readonly onProgress?: ((progress: MoveProgress) => unknown) | undefined;
}

export interface MoveProgress {
  /** `PREFIX:QUEUE` of `from`. */
  readonly queue: string;
  /** The unfinished jobs that this call has moved. */
  readonly moved: number;
  /** The schedulers that this call has moved. */
  readonly schedulers: number;
  /** The unfinished jobs and the schedulers that `from` still has. */
  readonly remaining: number;
  /** The number of jobs that workers of `from` were running when last checked. */
  readonly running: number;
}

export interface MoveReport extends MoveProgress {
  /** False if `from` never had a job, which usually means a wrong name, prefix or address. */
  readonly wasUsed: boolean;
  /** What remains and why, up to 1,000 entries. */
  readonly left: readonly LeftJob[];
}

export interface LeftJob {
  readonly type: "job" | "scheduler";
  readonly id: string;
  /** Why it was not moved. If one job keeps a flow from moving, all jobs of that flow report that job's reason. */
  readonly reason: "running" | "id_taken" | "refused" | "queue_missing" | "legacy_repeat" | "added";
  /** The cause and the remedy. */
  readonly message: string;
}

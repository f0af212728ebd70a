import type { Job, WorkerOptions } from "bullmq";

export interface BatchOptions {
  /** The most jobs in a batch, up to 1,000. */
  readonly size: number;
  /** The worker waits until it has this many jobs. Defaults to 1. */
  readonly minSize?: number | undefined;
  /** How long a job waits for `minSize`, in ms. By default it waits indefinitely. */
  readonly timeout?: number | undefined;
}

export interface BatchWorkerOptions extends Partial<WorkerOptions> {
  readonly batch: BatchOptions;
  /** How many batches may run at once. Defaults to 1. */
  readonly concurrency?: number;
}

/** One job of a batch. */
export interface BatchedJob<Data = unknown, Result = unknown, Name extends string = string> extends Job<
  Data,
  Result,
  Name
> {
  /**
   * Fails this job alone when the processor ends. Its own `attempts` and `backoff` apply. Like `setResult`, it throws
   * if the processor has already returned and so completed the job.
   */
  setAsFailed(error: unknown): void;
  /** Gives this job its own result, in place of the processor's return value. */
  setResult(result: Result): void;
  /** Aborts when this job is cancelled. */
  getSignal(): AbortSignal;
}

/** What the processor gets. It is a copy of the first job, but `moveToDelayed` and `moveToWait` move the whole batch. */
export interface BatchJob<Data = unknown, Result = unknown, Name extends string = string> extends Job<
  Data,
  Result,
  Name
> {
  getBatch(): BatchedJob<Data, Result, Name>[];
}

/** `token` is that of the first job. `signal` aborts when every job of the batch has been cancelled. */
export type BatchProcessor<Data = unknown, Result = unknown, Name extends string = string> = (
  job: BatchJob<Data, Result, Name>,
  token?: string,
  signal?: AbortSignal,
) => Promise<Result | void> | Result | void;

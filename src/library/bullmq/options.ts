import type { RateLimiterOptions, WorkerOptions } from "bullmq";

/** The limits of a group of jobs, over all workers. */
export interface GroupOptions {
  /** The most jobs of the group that run at once. */
  readonly concurrency?: number | undefined;
  /** At most `max` jobs of the group start in `duration` ms. */
  readonly limit?: RateLimiterOptions | undefined;
}

/** A job's group. While the group has jobs, limits that are set here override the worker's `group` option. */
export interface JobGroup extends GroupOptions {
  readonly id: string | number;
}

declare module "bullmq" {
  interface DefaultJobOptions {
    /** Groups take turns, so that one with many jobs does not hold up the others. It needs mufakat's backend. */
    group?: JobGroup | undefined;
  }
  interface WorkerOptions {
    /** The limits of each group of jobs. It needs mufakat's backend. */
    group?: GroupOptions | undefined;
  }
}

/** The options of any of BullMQ's classes, as a backend gets them. */
export type BackendOptions = Omit<WorkerOptions, "connection">;

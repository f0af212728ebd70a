import { limits } from "../api/limits.ts";
import type { Caller, CallOptions } from "../caller.ts";
import type { Output } from "../operations.ts";

interface AwaitedJob {
  readonly queue: string;
  readonly id: string;
  /** The cursor that `add` returned. It lets the node find the outcome of a job that has been removed. */
  readonly after?: string | undefined;
}

/**
 * Waits for a job to complete or fail, in as many requests as that takes.
 *
 * @returns the job, which is unfinished if the time is over
 * @throws {MufakatError}
 */
export async function waitForJob(
  caller: Caller,
  { queue, id, after }: AwaitedJob,
  waitMs: number,
  options: CallOptions,
): Promise<Output<"jobs.get">> {
  const untilMs = caller.clock.monotonicMs() + waitMs;
  for (let restMs = waitMs; ;) {
    const wait = Math.ceil(Math.min(restMs, limits.maxJobWaitStepMs)) / 1000;
    const job = await caller.callUntilClosing("jobs.get", { queue, id, after, wait }, options);
    restMs = untilMs - caller.clock.monotonicMs();
    if ("removed" in job || job.state === "completed" || job.state === "failed" || restMs <= 0) return job;
    ({ after } = job);
  }
}

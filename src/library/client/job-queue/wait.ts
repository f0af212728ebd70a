import { limits } from "../api/limits.ts";
import type { Caller, CallOptions } from "../caller.ts";
import { inRange, MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";
import type { JobResultOptions } from "./types.ts";

const DEFAULT_WAIT_MS = 60_000;

interface AwaitedJob {
  readonly queue: string;
  readonly id: string;
  /** The cursor that `add` returned. It lets the node find the outcome of a job that has been removed. */
  readonly after?: string | undefined;
}

/** @throws {MufakatError} `job_failed` or `job_pending` unless the job completes in time */
export async function resultOf(caller: Caller, awaited: AwaitedJob, options: JobResultOptions): Promise<unknown> {
  const { id } = awaited;
  const { signal, timeoutMs } = options;
  const waitMs = inRange("waitMs", options.waitMs ?? DEFAULT_WAIT_MS, 0, Infinity);
  const job = await waitForJob(caller, awaited, waitMs, { signal, timeoutMs });
  const { state, reason } = job;
  if (state === "completed") return job.result && caller.parse(job.result);
  const subject = `The job ${JSON.stringify(id.slice(0, limits.maxShownName))} of ${job.queue}`;
  const facts = { details: { id, state, reason } };
  if (state === "failed") throw new MufakatError("job_failed", `${subject} has failed: ${reason ?? ""}`, facts);
  throw new MufakatError("job_pending", `${subject} is still ${state} after ${waitMs} ms.`, facts);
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
  // The node ends the wait. This timer only makes a clock that skips time stop at that moment.
  const stopTimer = caller.clock.after(Math.min(waitMs, limits.maxTtlMs), () => {});
  try {
    for (let restMs = waitMs; ;) {
      const wait = Math.ceil(Math.min(restMs, limits.maxJobWaitStepMs)) / 1000;
      const job = await caller.callUntilClosing("jobs.get", { queue, id, after, wait }, options);
      restMs = untilMs - caller.clock.monotonicMs();
      if ("removed" in job || job.state === "completed" || job.state === "failed" || restMs <= 0) return job;
      ({ after } = job);
    }
  } finally {
    stopTimer();
  }
}

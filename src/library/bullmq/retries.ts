// BullMQ decides whether a failed job runs again before it calls its backend, and passes on only the error's text. So
// this file extends that decision itself, for the jobs of mufakat's backend.
import type { Job } from "bullmq";
import { requireMethods } from "../client/private-methods.ts";
import { DeadLetterError, RetryLaterError } from "../client/queue/failures.ts";
import { JobBackend } from "./backend.ts";

type Decision = [isRetried: boolean, delayMs: number];

/** The members of BullMQ's `Job` that its types hide. */
interface JobInternals extends Pick<Job, "id" | "token" | "opts"> {
  readonly backend: unknown;
  shouldRetryJob: (this: JobInternals, error: Error) => Promise<Decision>;
}

const EXTENDED = Symbol.for("mufakat.bullmq.retries");
const NO_RETRY: Decision = [false, 0];

/** Makes the jobs of one copy of BullMQ obey `DeadLetterError`, `RetryLaterError` and cancellations. */
export function extendRetries(jobClass: typeof Job): void {
  const prototype = jobClass.prototype as unknown as JobInternals;
  if (EXTENDED in prototype) return;
  requireMethods("BullMQ", prototype, ["shouldRetryJob"]);
  const decide = prototype.shouldRetryJob;
  Object.defineProperty(prototype, EXTENDED, { value: true });
  prototype.shouldRetryJob = async function (error) {
    const { backend } = this;
    if (!(backend instanceof JobBackend)) return decide.call(this, error);
    if (isOwn(error, DeadLetterError, "DeadLetterError")) return NO_RETRY;
    const decision = await decide.call(withRequestedDelay(this, error), error);
    return decision[0] && (await backend.isCancelled(String(this.id), this.token)) ? NO_RETRY : decision;
  };
}

/** @returns a view of the job whose backoff is the delay of a `RetryLaterError`, or else the job itself */
function withRequestedDelay(job: JobInternals, error: Error): JobInternals {
  const delay = isOwn(error, RetryLaterError, "RetryLaterError") ? (error as RetryLaterError).delayMs : undefined;
  if (!Number.isFinite(delay)) return job;
  return Object.create(job, { opts: { value: { ...job.opts, backoff: { type: "fixed", delay } } } }) as JobInternals;
}

/** The error of a sandboxed processor arrives as a plain `Error` that has only the original's properties. */
function isOwn(error: Error, type: new (...args: never[]) => Error, name: string): boolean {
  return (error?.name === name && error.constructor === Error) || error instanceof type;
}

// The errors that an application sees. Where BullMQ has the same error on Redis, its message and `code` are used.
import * as bullmq from "bullmq";
import { MufakatError } from "../client/errors.ts";
import type { JobLimit, RefusalReason } from "../../core/jobs/results.ts";
import { InvariantError } from "../../core/kernel/assert.ts";
import { limits } from "../../core/kernel/limits.ts";

/** The details for BullMQ's error message. `command` is the name of its Lua script. */
export interface Attempt {
  readonly command: string;
  readonly jobId?: string | undefined;
  readonly parentKey?: string | undefined;
  /** The state that the job should have been in. */
  readonly state?: string | undefined;
}

export function refusal(reason: RefusalReason, { command, jobId, parentKey, state = "active" }: Attempt): Error {
  const coded = (code: number, message: string, type: new (message: string) => Error = Error): Error =>
    Object.assign(new type(`${message}. ${command}`), { code });
  switch (reason) {
    case "missingJob":
      return coded(-1, `Missing key for job ${jobId}`);
    case "missingLock":
      return coded(-2, `Missing lock for job ${jobId}`);
    case "wrongState":
      return coded(-3, `Job ${jobId} is not in the ${state} state`);
    case "pendingChildren":
      return coded(-4, `Job ${jobId} has pending dependencies`);
    case "missingParent":
      return coded(-5, `Missing key for parent job ${parentKey}`);
    case "lockMismatch":
      return Object.assign(new Error(`Lock mismatch for job ${jobId}. Cmd ${command} from ${state}`), { code: -6 });
    case "hasOtherParent":
      return coded(-7, `The parent job ${parentKey} cannot be replaced`);
    case "belongsToScheduler":
      return coded(-8, `Job ${jobId} belongs to a job scheduler and cannot be removed directly`);
    case "failedChildren":
      return coded(
        -9,
        `Cannot complete job ${jobId} because it has at least one failed child`,
        bullmq.UnrecoverableError,
      );
    case "schedulerCollision":
      return coded(-10, "Cannot create job scheduler iteration - job ID already exists");
    case "schedulerSlotsBusy":
      return coded(-11, "Cannot create job scheduler iteration - current and next time slots already have jobs");
    case "locked":
      return new Error(`Job ${jobId} could not be removed because it is locked by another worker`);
    // Only the commands of the JSON API are refused for these reasons.
    case "awaitedByParent":
    case "changed":
      return new Error(`Job ${jobId} was refused: ${reason}`);
    case "notPaused":
      return new Error("Cannot obliterate non-paused queue");
    case "hasActiveJobs":
      return new Error("Cannot obliterate queue with active jobs");
    case "missingPart":
      return new Error(
        `The cluster no longer has the parts of the flow: it waits ${limits.maxJobStepGapMs / 1000} s for each.`,
      );
  }
}

const FREE_ROOM = "Remove finished jobs with `queue.clean` or `removeOnComplete`, or use more prefixes.";

const LIMIT_MESSAGES: Readonly<Record<JobLimit | "maxCatchUpSteps", string>> = {
  maxJobBytes: `A job's data or result is too large: the limit is ${limits.maxJobBytes} bytes. Store it elsewhere, and pass a reference.`,
  maxJobNoteBytes: `A job's progress or log row is too large: the limit is ${limits.maxJobNoteBytes} bytes. Shorten it.`,
  maxLargeFlowJobs: `A flow has at most ${limits.maxLargeFlowJobs} jobs. Divide it into several flows.`,
  maxLargeFlowBytes: `A flow has at most ${limits.maxLargeFlowBytes} bytes. Store its data elsewhere, and pass references.`,
  maxJobs: `The shard of this prefix is full: it has too many jobs. ${FREE_ROOM}`,
  maxKeptJobBytes:
    "The job queue is full: its jobs have reached the bound that `mufakat jobs bound` shows, or else the limit of its shard. " +
    "Let the workers catch up, remove finished jobs with `queue.clean` or `removeOnComplete`, or raise the bound.",
  maxJobRecords: `The shard of this prefix is full: it has too many log rows, children or deduplication ids. ${FREE_ROOM}`,
  maxJobQueues: "The shard of this prefix has too many job queues. Remove unused ones with `queue.obliterate`.",
  maxJobChildren: "The parent has too many children. Divide them among several parents.",
  maxJobLogRows: "The job has too many log rows. Set its `keepLogs` option.",
  maxJobMetaFields: "The queue's metadata has too many fields. Remove some.",
  maxJobSchedulers: "The queue has too many job schedulers. Remove some, or divide them among several queues.",
  maxCatchUpSteps: "The list changes faster than it can be read. Ask for a smaller range.",
  maxJobClients: "The queue lists too many workers and listeners. Close some.",
};

export function overLimit(limit: keyof typeof LIMIT_MESSAGES): MufakatError {
  const isSize = ["maxJobBytes", "maxJobNoteBytes", "maxLargeFlowJobs", "maxLargeFlowBytes"].includes(limit);
  return new MufakatError(isSize ? "too_large" : "limit", LIMIT_MESSAGES[limit], { details: { limit } });
}

export function acrossPrefixes(prefix: string, other: string): MufakatError {
  const names = `${JSON.stringify(prefix)} and ${JSON.stringify(other)}`;
  return new MufakatError("bad_request", `A flow cannot span the prefixes ${names}. Give its queues one prefix.`);
}

export function closed(cause?: unknown): Error {
  return new bullmq.ConnectionClosedError(undefined, cause as Error | undefined);
}

const OUTAGES: ReadonlySet<MufakatError["code"]> = new Set([
  "no_connection",
  "no_leader",
  "no_quorum",
  "not_ready",
  "group_stopped",
]);

/**
 * Converts an error of `JobLink` for BullMQ. Outages become a `ConnectionClosedError`, because a Worker fails its job
 * on any other error.
 */
export function forBullmq(error: unknown, isForWorker: boolean): unknown {
  if (error instanceof InvariantError) {
    return new MufakatError("bad_request", `A name, an id or a token is invalid: ${error.message}.`, { cause: error });
  }
  if (!(error instanceof MufakatError)) return error;
  if (error.code === "closed" || error.code === "aborted") return closed(error);
  if (!OUTAGES.has(error.code) && error.outcome === "definite") return error;
  const { code, outcome } = error;
  // If this package is linked, it imports a different copy of BullMQ than the application, so `instanceof` fails there.
  // The application's Worker then recognizes the error only by its default message.
  return Object.assign(new bullmq.ConnectionClosedError(isForWorker ? undefined : error.message, error), {
    code,
    outcome,
  });
}

/** Whether an error of {@link forBullmq} is temporary. A closed client throws the same class, but without a code. */
export function isOutage(error: unknown): boolean {
  return error instanceof bullmq.ConnectionClosedError && "code" in error;
}

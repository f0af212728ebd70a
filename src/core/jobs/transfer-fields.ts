import { limits } from "../kernel/limits.ts";
import { blob, checked, flag, name, optional, struct, upTo, type ValueOf, varint } from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import { childKind, id, jobGroup, jobKey, jobView, MAX_MS, ms, newJob, schedulerFields } from "./fields.ts";

// The parts of the command `transfer` and the query `export`, with which `moveJobs` copies jobs between stores.

/** `jobView` checks no limits, because it is normally only output. Here it is a client's input, so it needs checks. */
const arrivingJob = checked(
  jobView,
  (job) =>
    job.id !== "" &&
    job.state !== "active" &&
    Math.max(job.timestamp, job.delayMs, job.attemptsStarted, job.attemptsMade, job.stalls) <= MAX_MS &&
    (job.processedBy?.length ?? 0) + (job.deferredFailure?.length ?? 0) <= limits.maxJobNoteBytes,
  "a moved job needs an id, a state other than active, and fields within their bounds",
);

/**
 * One step of moving a job or scheduler. Each step is idempotent. Its result is `count` 1 if it changed something, or
 * 0.
 */
export const transferStep = union([
  // Stores the job behind the others of its state, unless its id exists. `atMs` is a delayed job's due time.
  variant({ type: "job", code: 0, fields: { job: arrivingJob, group: optional(jobGroup), atMs: ms } }),
  // Appends a log row if the job's log has exactly `index` rows.
  variant({ type: "log", code: 1, fields: { id, index: varint, row: blob } }),
  variant({ type: "child", code: 2, fields: { id, child: jobKey, kind: childKind, value: blob } }),
  // Gives the job its deduplication id, unless another job holds it. A `ttlMs` of 0 lasts until the job finishes.
  variant({ type: "hold", code: 3, fields: { id, ttlMs: ms, successor: optional(newJob) } }),
  // Stores the scheduler without a job, unless its id exists.
  variant({
    type: "scheduler",
    code: 4,
    fields: { id: name, nextMs: ms, iterations: upTo(MAX_MS), ...schedulerFields },
  }),
  // Removes the job without telling its parent. Does nothing if the job is locked, has a different `timestamp`, or has
  // more than `maxPending` unprocessed children.
  variant({ type: "dropJob", code: 5, fields: { id, timestamp: varint, maxPending: varint } }),
  // Removes the scheduler, and leaves its job.
  variant({ type: "dropScheduler", code: 6, fields: { id } }),
]);
export type TransferStep = ValueOf<typeof transferStep>;

export function isDrop({ type }: TransferStep): boolean {
  return type === "dropJob" || type === "dropScheduler";
}

/** The queue of the parent or child that a step names, if any. */
export function relatedQueues(step: TransferStep): string[] {
  if (step.type === "child") return [step.child.queue];
  return step.type === "job" && step.job.parent !== undefined ? [step.job.parent.queue] : [];
}

export const exportedJob = struct({
  job: jobView,
  isLocked: flag,
  /** When a delayed job is due, or when the job finished or began to wait for children. */
  atMs: varint,
  logs: varint,
  children: varint,
  /** Set if the job holds its deduplication id. */
  hold: optional(struct({ ttlMs: varint, successor: optional(newJob) })),
});
export type ExportedJob = ValueOf<typeof exportedJob>;

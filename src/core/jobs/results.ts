import { ByteReader } from "../kernel/bytes.ts";
import { flag, list, oneOf, optional, string, type ValueOf, varint } from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import { jobView, sweepCursor } from "./fields.ts";

/** Why a command did nothing. The numbers are BullMQ's `ErrorCode`. */
const refusalReason = oneOf([
  "missingJob", // -1
  "missingLock", // -2
  "wrongState", // -3
  "pendingChildren", // -4
  "missingParent", // -5
  "lockMismatch", // -6
  "hasOtherParent", // -7
  "belongsToScheduler", // -8
  "failedChildren", // -9
  "schedulerCollision", // -10
  "schedulerSlotsBusy", // -11
  "locked",
  "notPaused",
  "hasActiveJobs",
  "missingPart",
  "awaitedByParent",
  "changed",
]);
export type RefusalReason = ValueOf<typeof refusalReason>;

/** The limits that the job table enforces, by their names in `limits`. */
const jobLimit = oneOf([
  "maxJobBytes",
  "maxJobNoteBytes",
  "maxJobs",
  "maxKeptJobBytes",
  "maxJobRecords",
  "maxJobQueues",
  "maxJobChildren",
  "maxJobLogRows",
  "maxJobMetaFields",
  "maxJobSchedulers",
  "maxJobClients",
  "maxLargeFlowJobs",
  "maxLargeFlowBytes",
]);
export type JobLimit = ValueOf<typeof jobLimit>;

/**
 * The limit that a job queue reports when it reaches its own size limit. It reuses the name of the shard's limit,
 * because released clients could not decode a new name.
 */
export const BOUND_LIMIT: JobLimit = "maxKeptJobBytes";

const refused = variant({ type: "refused", code: 0, fields: { reason: refusalReason } });

export const jobResult = union([
  refused,
  // The command would exceed a limit, and has changed nothing.
  variant({ type: "limit", code: 1, fields: { limit: jobLimit } }),
  variant({ type: "count", code: 2, fields: { count: varint } }),
  // With `more`, the sender repeats the command.
  variant({ type: "ids", code: 3, fields: { ids: list(string), more: flag } }),
  // For each job: its id, the id of the job that it duplicates, or why it could not be attached to its parent.
  variant({
    type: "added",
    code: 4,
    fields: { jobs: list(union([refused, variant({ type: "job", code: 1, fields: { id: string } })])) },
  }),
  variant({
    type: "claimed",
    code: 5,
    fields: {
      jobs: list(jobView),
      /** How long the queue's rate limit holds back the next job, or 0. */
      limitedMs: varint,
      /** The sender's wall time at which a delayed job is due or a group's window ends, or 0. */
      nextDueMs: varint,
    },
  }),
  // If `cursor` is set, the sweep is unfinished, and the sender repeats the command with that cursor.
  variant({ type: "swept", code: 6, fields: { ids: list(string), cursor: optional(sweepCursor) } }),
  // The scheduler's next job.
  variant({ type: "scheduled", code: 7, fields: { id: string, delayMs: varint } }),
  variant({
    type: "batch",
    code: 8,
    fields: {
      jobs: list(jobView),
      limitedMs: varint,
      /** Another claim would find something to do, apart from the rate limit. */
      hasMore: flag,
      /** Other workers are registered on the queue, so the claim took only this worker's fraction of the jobs. */
      isDivided: flag,
    },
  }),
  variant({
    type: "removed",
    code: 9,
    fields: {
      count: varint,
      /** The jobs that stay because their parents wait for them. */
      awaited: varint,
      /** How many of the command's jobs it has dealt with. The sender repeats the command for the rest. */
      handled: varint,
    },
  }),
  // Replaces `added` for the JSON API. `duplicates` has indexes of the command's jobs. Without `ids`, a flow was not
  // added because of that duplicate.
  variant({ type: "accepted", code: 16, fields: { ids: list(string), duplicates: list(varint) } }),
  // The short form in which a shard remembers `accepted`. The automatic ids count from `first`.
  variant({ type: "acceptedRun", code: 17, fields: { first: varint, duplicates: list(varint) } }),
]);

export type JobResult = ValueOf<typeof jobResult>;
/** Reads the results of one log entry, which follow each other without a count. */
export function decodeJobResults(bytes: Uint8Array): JobResult[] {
  const reader = new ByteReader(bytes);
  const results: JobResult[] = [];
  while (reader.remaining > 0) results.push(jobResult.read(reader));
  return results;
}

export type ResultOf<Type extends JobResult["type"]> = Extract<JobResult, { type: Type }>;

export function refuse(reason: RefusalReason): ResultOf<"refused"> {
  return { type: "refused", reason };
}

export function beyond(limit: JobLimit): ResultOf<"limit"> {
  return { type: "limit", limit };
}

export function counted(count: number): ResultOf<"count"> {
  return { type: "count", count };
}

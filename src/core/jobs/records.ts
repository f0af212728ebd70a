import { blob, type Field, flag, optional, string, struct, type ValueOf, varint } from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import { finishedState, jobGroup, jobKey, type JobState, parentLink, priority } from "./fields.ts";
import type { Row } from "../rows/rows.ts";

// The heads and bodies of the rows that `table.ts` lists. They are stored data: a change needs a new format.

/** The score of a row that never expires. */
export const FOREVER = Number.MAX_SAFE_INTEGER;

/** A rate limit's window, in lease time, and the jobs that have started in it. */
const window = struct({ openedMs: varint, endsMs: varint, count: varint });
export type Window = ValueOf<typeof window>;

const firstQueueHead = struct({
  /** The queue's unique number, which its rows use as their `scope`. */
  serial: varint,
  lastId: varint,
  window,
  /** The lease time before which no check for stalled jobs runs. */
  nextCheckMs: varint,
  completed: varint,
  failed: varint,
  stalled: varint,
  // `setMeta` derives the remaining fields from the queue's metadata.
  isPaused: flag,
  concurrency: optional(varint),
  rateMax: optional(varint),
  rateMs: optional(varint),
  maxEvents: optional(varint),
});
/**
 * `retried` counts the failed attempts that were not a job's
 * last.
 */
const laterTotals = struct({ added: varint, retried: varint });
export type QueueHead = ValueOf<typeof firstQueueHead> & ValueOf<typeof laterTotals>;

/**
 * The head is the last part of a row's value, so trailing fields can be optional. Totals of 0 are omitted, as in
 * the rows from before the rule `countsTotals`.
 */
export const queueHead: Field<QueueHead> = {
  write(writer, head) {
    firstQueueHead.write(writer, head);
    if (head.added > 0 || head.retried > 0) laterTotals.write(writer, head);
  },
  read: (reader) =>
    Object.assign(
      firstQueueHead.read(reader),
      reader.remaining > 0 ? laterTotals.read(reader) : { added: 0, retried: 0 },
    ),
};

export const jobHead = struct({
  /** The job's unique number, which its log rows and its links to children use as their `scope`. */
  serial: varint,
  timestamp: varint,
  delayMs: varint,
  priority,
  /** The lease time at which the job entered its state. */
  sinceMs: varint,
  attemptsStarted: varint,
  attemptsMade: varint,
  stalls: varint,
  /** Set while the job is active. */
  token: optional(string),
  processedOn: optional(varint),
  finishedOn: optional(varint),
  processedBy: optional(string),
  progress: optional(blob),
  returnValue: optional(blob),
  failedReason: optional(blob),
  stacktrace: optional(blob),
  deferredFailure: optional(string),
  parent: optional(parentLink),
  group: optional(jobGroup),
  deduplicationId: optional(string),
  scheduler: optional(string),
});
export type JobHead = ValueOf<typeof jobHead>;
export type Job = Row<JobHead, JobState>;

export const jobBody = struct({ name: string, data: blob, options: blob });

/** `serial` is the group's unique number, under which the table `lines` lists the group's waiting jobs. */
export const groupHead = struct({ serial: varint, active: varint, window });
export type GroupHead = ValueOf<typeof groupHead>;

export const schedulerHead = struct({
  /** The id of the scheduler's latest job. */
  jobId: string,
  name: string,
  details: blob,
  everyMs: optional(varint),
  offsetMs: optional(varint),
  startMs: optional(varint),
  iterations: varint,
});

export const metricsHead = struct({ count: varint, previousMs: varint, previousCount: varint });

/** Work that the shard continues by itself, in later log entries than the command that began it. */
export const maintenanceTask = union([
  // Deletes the rows left behind by a deleted job, queue or flow, whose number is `scope`.
  variant({ type: "litter", code: 0, fields: { scope: varint } }),
  // A flow that is sent in parts. The parts and their bookkeeping rows are stored under `scope`. The last four fields
  // count what has arrived.
  variant({
    type: "flow",
    code: 1,
    fields: {
      prefix: string,
      scope: varint,
      wallMs: varint,
      isCommitted: flag,
      parts: varint,
      jobs: varint,
      records: varint,
      bytes: varint,
    },
  }),
  // The progress of removing the tree of jobs under `root`. The removal resumes at the job `at`, if that job still has
  // this `serial`.
  variant({
    type: "removal",
    code: 2,
    fields: {
      prefix: string,
      root: jobKey,
      isWhole: flag,
      at: jobKey,
      serial: varint,
      depth: varint,
      minSequence: varint,
    },
  }),
  // A grace period in which no lock expires (`lock-grace.ts`). It began at `sinceMs`. The latest large flow was
  // committed at `committedMs`.
  variant({ type: "grace", code: 3, fields: { sinceMs: varint, committedMs: varint } }),
  // Removes a full queue's finished jobs once they are older than `keepMs` (`expiry.ts`). The wall time was `wallMs` at
  // the lease time `atMs`.
  variant({
    type: "expiry",
    code: 4,
    fields: {
      prefix: string,
      queue: string,
      scope: varint,
      state: finishedState,
      keepMs: varint,
      wallMs: varint,
      atMs: varint,
    },
  }),
]);
export type MaintenanceTask = ValueOf<typeof maintenanceTask>;
export type TaskOf<Type extends MaintenanceTask["type"]> = Extract<MaintenanceTask, { type: Type }>;

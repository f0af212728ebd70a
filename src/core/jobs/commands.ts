import { capability } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import {
  between,
  blob,
  checked,
  type Fields,
  flag,
  list,
  name,
  oneOf,
  optional,
  string,
  struct,
  text,
  upTo,
  type ValueOf,
  varint,
} from "../machine/fields.ts";
import { type Tagged, union, type Variant, variant } from "../machine/variants.ts";
import {
  claim,
  claimTerms,
  finishedState,
  id,
  jobGroup,
  jobKey,
  jobState,
  ms,
  newJob,
  priority,
  queueName,
  schedulerFields,
  sweepCursor,
} from "./fields.ts";
import { jobPlace } from "./search-fields.ts";
import { isDrop, relatedQueues, transferStep } from "./transfer-fields.ts";
import { introduced } from "../migrate/introduced.ts";

// The commands on job queues. Each applies to the queues of one BullMQ key prefix, which is sent alongside the command.
// `wallMs` is the sender's time of day. In the comments below, "→" names the type of the command's result. Any command
// may return `refused` or `limit` instead.

/** A command or query needs the feature level of the first entry whose `firstCode` is at or below its own code. */
const LEVELS = [
  { firstCode: 112, level: capability.guardedJobChanges },
  { firstCode: 96, level: introduced.jobApi },
  { firstCode: 64, level: introduced.fairClaims },
  { firstCode: 32, level: introduced.jobMaintenance },
];

/** A command or a query that concerns one queue. */
export function onQueue<const Type extends string, Named extends Fields>(
  code: number,
  type: Type,
  fields: Named,
): Variant<Tagged<Type, { queue: typeof queueName } & Named>> {
  const since = LEVELS.find(({ firstCode }) => code >= firstCode)?.level ?? 0;
  return variant({ type, code, since, fields: { queue: queueName, ...fields } });
}

const MAX = limits.maxJobsPerStep;

/** The token "0" overrides any lock, as in BullMQ. */
const lockFields = { id, token: id };
const locks = list(struct(lockFields), 0, MAX);

/** `setMeta` must not set `paused`. Otherwise a writer could pause a queue without an entry in the audit log. */
const metaName = checked(name, (field) => field !== "paused", "only the command `pause` changes the field `paused`");

/** The fields that a failed attempt stores on its job. */
const failureFields = { failedReason: optional(blob), stacktrace: optional(blob) };

/**
 * The fields that describe a scheduler's next job. The shard chooses the job's id and delay, so `options` cannot hold
 * them.
 */
const iterationFields = {
  id: name,
  wallMs: ms,
  /** The job's due time. Ignored if the scheduler has `everyMs`. */
  nextMs: ms,
  options: blob,
  priority,
  lifo: flag,
  group: optional(jobGroup),
};

export const jobCommand = union([
  // → `added`. Adds one job, many jobs, or flows with each parent before its children. If the result is `limit`, no job
  // was added.
  variant({ type: "add", code: 0, fields: { wallMs: ms, jobs: list(newJob, 0, limits.maxFlowJobs) } }),
  // → `count` 0. Uploads one part of a flow that is too large for `add`. `index` counts the parts from 0. The last part
  // commits the flow, and a `limit` result discards all its parts.
  onQueue(32, "stage", {
    flow: name,
    index: varint,
    isLast: flag,
    wallMs: ms,
    jobs: list(newJob, 1, limits.maxFlowJobs),
  }),
  // → `added`: the result of adding one part of a committed flow. If the flow is not committed, it is discarded.
  onQueue(33, "collect", { flow: name, index: varint }),

  // → `claimed`. Promotes the jobs that are due, then takes jobs.
  onQueue(1, "claim", { wallMs: ms, claim }),
  // → `batch`. Like `claim`, but takes this worker's fraction of the waiting jobs. Each job's token is `tokenStem`
  // followed by a number that counts up from `firstToken`.
  onQueue(64, "claimBatch", {
    wallMs: ms,
    terms: claimTerms,
    tokenStem: name,
    firstToken: upTo(2 ** 50),
    /** The most jobs that the worker can start. */
    slots: between(1, MAX),
    /** The job count in the `backlog` answer that woke the worker, or 0. */
    seen: varint,
  }),
  // → `ids` of the jobs whose locks were lost. Renews the other locks for `lockMs`.
  onQueue(2, "extend", { locks, lockMs: ms }),
  // → `claimed`, which is empty without `next`.
  onQueue(3, "finish", {
    ...lockFields,
    wallMs: ms,
    state: finishedState,
    /** The return value, or the reason of the failure. */
    value: blob,
    stacktrace: optional(blob),
    /** The job's `attempts` option, for the event `retries-exhausted`. */
    attempts: varint,
    /** Retention: how many finished jobs to keep in `state`, and for how long. A count of 0 removes only this job. */
    keepCount: optional(varint),
    keepMs: optional(ms),
    /** The most jobs that this command removes for being older than `keepMs`. */
    keepLimit: optional(varint),
    /** The worker's `metrics.maxDataPoints`, or 0. */
    metricsPoints: varint,
    next: optional(claim),
  }),
  // → `claimed`. moveToDelayed: the active job is due at `wallMs + delayMs`.
  onQueue(4, "postpone", {
    ...lockFields,
    ...failureFields,
    wallMs: ms,
    delayMs: ms,
    countsAttempt: flag,
    next: optional(claim),
  }),
  // → `count` 0. retryJob: the active job has failed an attempt and waits again.
  onQueue(5, "requeue", { ...lockFields, ...failureFields, wallMs: ms, lifo: flag }),
  // → `count`: the ms left of the rate limit's window. moveJobFromActiveToWait: the job goes to the front.
  onQueue(6, "giveBack", lockFields),
  // → `ids` of the jobs whose locks were lost. Returns claimed jobs that never ran. They go to the front in the given
  // order, and the claim counts neither as an attempt nor against a rate limit.
  onQueue(7, "unclaim", { locks }),
  // → `count` 1 if the active job has moved to `waiting-children`. The count is 0 if the job has no unprocessed child,
  // or if `child` is given and is not an unprocessed child.
  onQueue(8, "awaitChildren", { ...lockFields, wallMs: ms, child: optional(jobKey) }),
  // → `ids` of the active jobs whose locks have expired. These jobs go back to waiting. Once all of them have been
  // recovered, the command does nothing for `intervalMs`.
  onQueue(9, "recoverStalled", { maxStalls: varint, intervalMs: ms }),

  // → `count` 0, for each of the next five commands.
  onQueue(10, "setData", { id, data: blob }),
  onQueue(11, "setProgress", { id, progress: blob }),
  onQueue(12, "setDelay", { id, wallMs: ms, delayMs: ms }),
  onQueue(13, "setPriority", { id, priority, lifo: flag }),
  onQueue(14, "promote", { id }),
  // → `count` of rows. Appends `row` if there is one, then keeps the last `keep` rows.
  onQueue(15, "log", { id, row: optional(blob), keep: optional(varint) }),
  // → `count` 0. Moves a completed or failed job back to waiting.
  onQueue(16, "retry", { id, state: finishedState, lifo: flag, resetsMade: flag, resetsStarted: flag }),
  // → `count` 1 if the job is active, or 0. Marks it as cancelled, which its worker learns by the query
  // `cancellations`.
  onQueue(17, "cancel", { id, reason: text(0, limits.maxReasonBytes) }),
  // → `ids`, always empty. `more` is set if a large tree of jobs needs another step. The command is refused as `locked`
  // if it would remove a locked job.
  onQueue(18, "remove", { id, what: oneOf(["job", "tree", "unprocessedChildren"]) }),
  // → `ids`, as for `remove` of a tree. Without `letsParentRun`, it is refused if the job's parent waits for the job.
  onQueue(112, "removeJob", { id, letsParentRun: flag }),
  // → `count` 0, or refused as `changed` unless the job has this version (`version.ts`). It guards the next command of
  // a request.
  onQueue(113, "expectVersion", { id, version: varint }),
  // → `count` 1 if `parent` was waiting for the job, or 0. removeChildDependency.
  onQueue(19, "detach", { id, parent: jobKey }),

  // → `swept`. One step of a bulk action on the jobs that were in `state` at the first step, and are not newer than
  // `untilMs`. `clean` and `drain` remove them, and `clean` emits an event at the end. `retry` moves finished or
  // delayed jobs back to waiting.
  onQueue(20, "sweep", {
    action: oneOf(["clean", "drain", "retry"]),
    state: jobState,
    untilMs: optional(ms),
    /** The most jobs to act on, summed over all steps. */
    limit: optional(varint),
    cursor: optional(sweepCursor),
  }),
  // → `count` of the jobs that it retried or removed. It skips those that have moved since a search found them.
  onQueue(96, "actOnMatches", { action: oneOf(["retry", "retryAfresh", "remove"]), places: list(jobPlace, 0, MAX) }),
  // → `removed`. Like `removeJob`, for the jobs that a search has found and that have not moved since.
  onQueue(114, "removeMatches", { places: list(jobPlace, 0, MAX), letsParentRun: flag }),
  // → `ids`, always empty. Deletes a paused queue in steps, and sets `more` until the queue is gone.
  onQueue(21, "obliterate", { force: flag }),
  // → `count` 0.
  onQueue(22, "pause", { paused: flag }),
  // → `count` of the fields that were added or removed. A field without a value is removed. The table itself obeys
  // `concurrency`, `max`, `duration` and `opts.maxLenEvents`.
  onQueue(23, "setMeta", { fields: list(struct({ name: metaName, value: optional(id) }), 0, limits.maxJobMetaFields) }),
  // → `count` 1 if a rate limit's window was open, or 0. No rate-limited worker gets a job for `forMs`. A `forMs` of 0
  // ends the window.
  onQueue(24, "throttle", { forMs: ms }),
  // → `count` 1 if the deduplication id was forgotten, or 0. With `jobId`, the id is forgotten only if that job holds
  // it.
  onQueue(25, "forgetDeduplication", { id, jobId: optional(id) }),
  // → `count`: the event's number. `fields` alternates names and values.
  onQueue(26, "publishEvent", { fields: list(string, 0, 2 * MAX), keep: varint }),
  // → `count` of the events that were removed. The sender repeats the command until the count is 0.
  onQueue(27, "trimEvents", { keep: varint }),
  // → `count` 0. Registers a worker or listener, so that the query `clients` lists its `name` for the next `forMs`. A
  // `forMs` of 0 unregisters it. The client chooses its own `id`.
  onQueue(28, "announce", { id, name: id, forMs: ms }),

  // → `scheduled`. Creates or replaces a scheduler and its next job.
  onQueue(29, "setScheduler", { ...iterationFields, ...schedulerFields }),
  // → `scheduled`, or `count` 0 if `producer` is not the scheduler's latest job or if the next job already exists.
  onQueue(30, "advanceScheduler", { ...iterationFields, producer: id }),
  // → `scheduled`, or `count` 0 if the scheduler's latest job has yet to finish or is not the one due at `lastMs`.
  onQueue(115, "restartScheduler", { ...iterationFields, lastMs: ms }),
  // → `count` 1 if it existed, or 0.
  onQueue(31, "removeScheduler", { id }),

  // → `count`. One step of moving a job or a scheduler into or out of this queue.
  onQueue(48, "transfer", { step: transferStep }),
  // → `count`. Changes nothing. `moveJobs` sends it first, so that a missing role or feature level stops the move
  // before any change.
  onQueue(49, "beginMove", {}),
]);

export type JobCommand = ValueOf<typeof jobCommand>;
export type CommandOf<Type extends JobCommand["type"]> = Extract<JobCommand, { type: Type }>;

/** The queues that a command names, perhaps with repeats. Its sender needs a grant for each. */
export function queuesOf(command: JobCommand): string[] {
  if (command.type === "transfer") return [command.queue, ...relatedQueues(command.step)];
  if (command.type === "detach") return [command.queue, command.parent.queue];
  if (!("jobs" in command)) return [command.queue];
  const queues = command.jobs.flatMap(({ queue, parent }) => (parent === undefined ? [queue] : [queue, parent.queue]));
  return command.type === "add" ? queues : [command.queue, ...queues];
}

type Types = ReadonlySet<JobCommand["type"]>;

/** The administrative commands, which the audit log records. The others are an application's normal traffic. */
export const OPERATOR_COMMANDS: Types = new Set([
  "sweep",
  "actOnMatches",
  "removeMatches",
  "obliterate",
  "pause",
  "trimEvents",
  "beginMove",
]);

/**
 * Whether a request with these commands could overwrite a newer write if it were applied late, after its client has
 * timed out and written again (rule Q5). The commands that end or renew a job's lock cannot, because the lock's token
 * guards them. The shard drops such a command only if its late request also contains a command that could overwrite.
 */
export function mayOverwrite(commands: readonly JobCommand[]): boolean {
  return commands.some(({ type }) => OVERWRITING.has(type));
}

const OVERWRITING: Types = new Set([
  ...OPERATOR_COMMANDS,
  "setData",
  "setProgress",
  "setDelay",
  "setPriority",
  "promote",
  "retry",
  "cancel",
  "remove",
  "removeJob",
  "detach",
  "setMeta",
  "throttle",
  "forgetDeduplication",
  "setScheduler",
  "removeScheduler",
  "transfer",
]);

/** Whether the command only renews, ends or removes something, and so may use reserved capacity (rule R9). */
export function usesReserve(command: JobCommand): boolean {
  if (command.type === "finish" || command.type === "postpone") return command.next === undefined;
  if (command.type === "transfer") return isDrop(command.step);
  if (command.type === "sweep") return command.action !== "retry";
  if (command.type === "actOnMatches") return command.action === "remove";
  return RESERVED.has(command.type);
}

const RESERVED: Types = new Set([
  "beginMove",
  "collect",
  "extend",
  "requeue",
  "giveBack",
  "unclaim",
  "awaitChildren",
  "cancel",
  "remove",
  "removeJob",
  "removeMatches",
  "expectVersion",
  "obliterate",
  "pause",
  "removeScheduler",
]);

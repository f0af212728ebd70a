import { limits } from "../kernel/limits.ts";
import {
  between,
  blob,
  type Fields,
  flag,
  list,
  oneOf,
  optional,
  string,
  struct,
  upTo,
  type ValueOf,
  varint,
} from "../machine/fields.ts";
import { type Tagged, union, type Variant, variant } from "../machine/variants.ts";
import { onQueue } from "./commands.ts";
import { jobEvent } from "./events.ts";
import {
  childKind,
  finishedState,
  id,
  jobKey,
  jobState,
  jobView,
  ms,
  priority,
  schedulerFields,
  signed,
} from "./fields.ts";
import { failureGroup, foundJob, jobFilter, jobPlace, searchCursor } from "./search-fields.ts";
import { exportedJob } from "./transfer-fields.ts";
import { listCursor, listItem, listSubject } from "./listing-fields.ts";
import { introduced } from "../migrate/introduced.ts";

// What a client can read of the job queues of one prefix. Each answer has its query's type. An unknown queue
// appears empty. A list ends after `maxJobsPerStep` items, or with the item that reaches `maxAnswerBytes`.

const MAX = limits.maxJobsPerStep;

/** Ranks as in Redis: both ends are inclusive, and −1 is the last. Without `ascending`, rank 0 is the newest. */
const rangeFields = { start: signed, end: signed, ascending: flag };

/** `total` counts the whole list. If the answer was cut short, `next` is the `start` from which to ask again. */
const pageFields = { total: varint, next: optional(varint) };

const queuesFields = { startsWith: string, after: string, limit: upTo(MAX), wallMs: ms };

export const jobQuery = union([
  // Lists the queues of all prefixes, by `PREFIX:QUEUE` in code-unit order.
  variant({ type: "queues", code: 0, fields: queuesFields }),
  // Like `queues`, with more statistics.
  variant({ type: "overview", code: 100, since: introduced.history, fields: queuesFields }),
  // One queue's statistics, limits and workers.
  onQueue(101, "stats", { wallMs: ms }),
  // Lists the failed jobs, the latest first.
  onQueue(1, "failures", { limit: upTo(MAX) }),
  // With `dueBeforeMs`, `delayed` counts only the jobs that are due before it.
  onQueue(2, "counts", { dueBeforeMs: optional(ms), priorities: list(priority, 0, MAX) }),
  // `max`, if given, replaces the queue's rate limit in computing `limitedMs`.
  onQueue(3, "settings", { max: optional(varint) }),
  onQueue(4, "jobs", { ids: list(id, 0, MAX) }),
  onQueue(5, "state", { id }),
  // In ascending order, the first job is the next to run, or the one that has been in its state longest.
  onQueue(6, "range", { state: jobState, ...rangeFields }),
  onQueue(7, "logs", { id, ...rangeFields }),
  onQueue(8, "children", { id, kind: childKind, ...rangeFields }),
  // Pages through several lists, and applies the ranks to each. Unlike the queries that page by rank, this query omits
  // nothing when rows move between pages (rule J8).
  onQueue(32, "list", { of: listSubject, ...rangeFields, cursor: optional(listCursor) }),
  onQueue(9, "deduplication", { id }),
  // Lists the schedulers by due time. With `id`, the list has only that scheduler.
  onQueue(10, "schedulers", { id: optional(id), ...rangeFields }),
  onQueue(11, "metrics", { state: finishedState }),
  onQueue(12, "clients", {}),
  // What `moveJobs` needs to copy these jobs, and this scheduler, to another store.
  onQueue(48, "export", { ids: list(id, 0, MAX), scheduler: id }),
  // With `id`, the list has only that client.
  onQueue(33, "clientEntries", { id: optional(id) }),
  // One step of a search, with at most `limit` matches. The answer fills only the list that `wanted` names.
  onQueue(96, "search", {
    filter: jobFilter,
    wanted: oneOf(["jobs", "places", "groups"]),
    isNewestFirst: flag,
    limit: between(1, MAX),
    cursor: optional(searchCursor),
  }),
  // Which of a search's matches a removal would spare because their parents wait for them.
  onQueue(112, "awaited", { ids: list(id, 0, MAX), filter: jobFilter, arrival: varint }),
  // The first event with a number above `after`.
  onQueue(113, "event", { after: varint }),
  // One job, with the number of the queue's latest event.
  onQueue(97, "job", { id }),
  // For the JSON API: the job, if this token holds its lock. The node needs the job's options to complete or fail the
  // job.
  onQueue(98, "attempt", { id, token: id }),
  // For the JSON API: when the node must next recover stalled jobs, and renew a polling worker's registration. `client`
  // is the id of that registration.
  onQueue(99, "upkeep", { client: id }),

  // The next four queries can be long-polled: see `isEmpty`.
  //
  // Whether a claim at `wallMs` would find something to do. It ignores the rate limit, which the claim itself reports.
  // `knownDueMs` is the `nextDueMs` that the worker already waits for, or 0.
  onQueue(13, "work", { wallMs: ms, knownDueMs: varint }),
  // Like `work`, for a worker that uses `claimBatch`.
  onQueue(64, "backlog", { wallMs: ms }),
  // The events with numbers above `after`. Without `after`, the answer has only the latest event's number.
  onQueue(14, "events", { after: optional(varint) }),
  // The cancellations of active jobs, numbered above `after`. The first query passes 0.
  onQueue(15, "cancellations", { after: varint }),
]);

const countFields = {
  waiting: varint,
  prioritized: varint,
  delayed: varint,
  "waiting-children": varint,
  active: varint,
  completed: varint,
  failed: varint,
};

const queueSummary = struct({
  /** `PREFIX:QUEUE`. */
  name: string,
  paused: flag,
  counts: struct(countFields),
  /** The totals since the queue was created, including the jobs that were removed. */
  totals: struct({ completed: varint, failed: varint, stalled: varint }),
  /** How long the first waiting, prioritized or overdue job has been ready to run, whichever is longest, or 0. */
  oldestWaitingMs: varint,
});
export type JobQueueSummary = ValueOf<typeof queueSummary>;

/** `added` counts the jobs ever added, and `retried` the failed attempts that were followed by a retry. */
const queueOverview = struct({ summary: queueSummary, added: varint, retried: varint, isFull: flag, workers: varint });
export type JobQueueOverview = ValueOf<typeof queueOverview>;

/** The name and the reason are cut to `maxReasonBytes`. */
const failure = struct({ id, name: string, reason: string, attemptsMade: varint, finishedOn: varint });
const numberedEvent = struct({ number: varint, event: jobEvent });
const scheduler = struct({ id, nextMs: varint, iterations: varint, ...schedulerFields });

function answer<const Type extends string, Named extends Fields>(
  code: number,
  type: Type,
  fields: Named,
): Variant<Tagged<Type, Named>> {
  return variant({ type, code, fields });
}

export const jobAnswer = union([
  answer(0, "queues", { queues: list(queueSummary) }),
  answer(100, "overview", { queues: list(queueOverview) }),
  // `workers` has at most `maxListedWorkers` items. `limitedMs` is how long the rate limit still holds back jobs, or 0.
  answer(101, "stats", {
    overview: queueOverview,
    exists: flag,
    bytes: varint,
    maxBytes: varint,
    concurrency: optional(varint),
    rateMax: optional(varint),
    rateMs: optional(varint),
    limitedMs: varint,
    workers: list(struct({ id, name: string })),
  }),
  answer(1, "failures", { failures: list(failure) }),
  answer(2, "counts", { counts: struct(countFields), priorities: list(varint) }),
  answer(3, "settings", {
    meta: list(struct({ name: string, value: string })),
    isMaxed: flag,
    /**
     * BullMQ's getRateLimitTtl. With a `max`, it is the ms left in the window if the limit is reached, or 0. Without
     * one, it is the ms left in any open window, or −2.
     */
    limitedMs: signed,
  }),
  // In the order of `ids`. If the list is shorter, ask again for the rest.
  answer(4, "jobs", { jobs: list(optional(jobView)) }),
  // `value` is a finished job's return value or reason.
  answer(5, "state", { state: optional(jobState), value: optional(blob) }),
  answer(6, "range", { ids: list(string), ...pageFields }),
  answer(7, "logs", { rows: list(blob), ...pageFields }),
  // `value` is the return value of a processed child, or the reason of an ignored one.
  answer(8, "children", { children: list(struct({ key: jobKey, value: optional(blob) })), ...pageFields }),
  // If `cursor` is set, the sender repeats the query with it. A later item replaces an earlier one with the same id.
  answer(32, "list", { items: list(listItem), totals: list(varint), cursor: optional(listCursor) }),
  answer(9, "deduplication", { jobId: optional(string) }),
  answer(10, "schedulers", { schedulers: list(scheduler), ...pageFields }),
  // `points` has the number of jobs that finished in each minute, the latest first. The other fields are BullMQ's
  // count, prevTS and prevCount.
  answer(11, "metrics", { count: varint, previousMs: varint, previousCount: varint, points: list(varint) }),
  answer(12, "clients", { names: list(string) }),
  answer(33, "clientEntries", { clients: list(struct({ id, name: string })) }),
  // `nextDueMs` is the wall time at which a delayed job is due or a group's rate limit ends, or 0. `isSooner` says that
  // this time is before the query's `knownDueMs`.
  answer(13, "work", { isReady: flag, nextDueMs: varint, isSooner: flag }),
  // `jobs` counts those that wait or are due, even if a pause or a limit holds them back.
  answer(64, "backlog", { isReady: flag, nextDueMs: varint, jobs: varint }),
  // Event numbers increase but are not consecutive. Pass `last` as the next query's `after`.
  answer(14, "events", { events: list(numberedEvent), last: varint }),
  answer(15, "cancellations", { jobs: list(struct({ id, token: id, reason: string })), last: varint }),
  // `jobs` is ordered and truncated as in the answer `jobs`. `latestJobId` is set if the scheduler exists.
  answer(48, "export", { jobs: list(optional(exportedJob)), lastId: varint, latestJobId: optional(string) }),
  // `spared` counts the jobs in `places` that may not be removed. If `cursor` is set, the sender repeats the query with
  // it.
  answer(96, "search", {
    jobs: list(foundJob),
    places: list(jobPlace),
    spared: varint,
    groups: list(failureGroup),
    scanned: varint,
    arrival: varint,
    cursor: optional(searchCursor),
  }),
  answer(97, "job", { job: optional(foundJob), lastEvent: varint }),
  // The job's data is omitted. `cancellation` is the reason of a pending request to cancel the job.
  answer(98, "attempt", { job: optional(jobView), cancellation: optional(string) }),
  // `stallsInMs` is the time until `recoverStalled` would find a job. `listedMs` is the time until the worker's
  // registration expires.
  answer(99, "upkeep", { stallsInMs: optional(varint), listedMs: varint }),
  answer(112, "awaited", { count: varint, covered: list(string) }),
  answer(113, "event", { found: optional(numberedEvent) }),
]);

export type JobQuery = ValueOf<typeof jobQuery>;
export type JobAnswer = ValueOf<typeof jobAnswer>;
export type QueryOf<Type extends JobQuery["type"]> = Extract<JobQuery, { type: Type }>;
export type AnswerOf<Type extends JobAnswer["type"]> = Extract<JobAnswer, { type: Type }>;

/**
 * Whether the answer has nothing new, so that a long poll keeps waiting. Only a log entry that touches the queue can
 * change that.
 */
export function isEmpty(given: JobAnswer): boolean {
  if (given.type === "work") return !given.isReady && !given.isSooner;
  if (given.type === "backlog") return !given.isReady;
  if (given.type === "events") return given.events.length === 0;
  return given.type === "cancellations" && given.jobs.length === 0;
}

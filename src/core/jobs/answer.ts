import { assert } from "../kernel/assert.ts";
import { limits } from "../kernel/limits.ts";
import { readUtf8, utf8Prefix } from "../kernel/utf8.ts";
import { hasWork, nextDue } from "./claim.ts";
import { findDeduplication } from "./deduplicate.ts";
import type { JobState } from "./fields.ts";
import { keyOfLink, NO_VALUE } from "./flows.ts";
import { findAwaited } from "./guarded-removal.ts";
import { readList } from "./listing.ts";
import { lockTimeMs } from "./lock-grace.ts";
import { readMetrics } from "./metrics.ts";
import { GROUPED } from "./moves.ts";
import type { AnswerOf, JobAnswer, JobQuery, QueryOf } from "./queries.ts";
import { noteBytes, type Queue, Queues } from "./queue.ts";
import { search } from "./search.ts";
import { countWaiting } from "./claim-batch.ts";
import { countByState, listQueues, liveClients, overviewOf, readStats, summarizeQueue } from "./summaries.ts";
import type { Range, Row, Rows } from "../rows/rows.ts";
import type { JobTable } from "./table.ts";
import { exportJob } from "./transfer.ts";
import { viewBytes, toJobView } from "./views.ts";
import { limitedMs } from "./windows.ts";

/** Redis's answer for the TTL of a key that does not exist. */
const NO_TTL = -2;

/** Reads the table and changes nothing. @param nowMs lease time */
export function answer(table: JobTable, prefix: string, query: JobQuery, nowMs: number): JobAnswer {
  if (query.type === "queues") {
    const queues = listQueues(table, query, nowMs).map((queue) => summarizeQueue(queue, query.wallMs));
    return { type: "queues", queues };
  }
  if (query.type === "overview") {
    const queues = listQueues(table, query, nowMs).map((queue) => overviewOf(queue, query.wallMs));
    return { type: "overview", queues };
  }
  const read = readers[query.type] as (queue: Queue, query: JobQuery) => JobAnswer;
  return read(new Queues(table, prefix, nowMs).open(query.queue), query);
}

const readers: {
  readonly [Type in Exclude<JobQuery["type"], "queues" | "overview">]: (
    queue: Queue,
    query: QueryOf<Type>,
  ) => AnswerOf<Type>;
} = {
  failures(queue, { type, limit }) {
    const ranks = { start: 0, end: limit - 1, ascending: false };
    const { items } = page(queue, queue.tables.jobs, { scope: queue.scope, list: "failed" }, ranks, (job) => {
      const view = toJobView(queue, job);
      const { id, attemptsMade, finishedOn = 0 } = view;
      const name = utf8Prefix(view.name, limits.maxReasonBytes);
      return [{ id, name, reason: startOfText(view.failedReason), attemptsMade, finishedOn }, viewBytes(view) / 16];
    });
    return { type, failures: items.slice(0, limit) };
  },

  counts(queue, { type, dueBeforeMs, priorities }) {
    const withScore = (list: JobState, score: number): number =>
      queue.tables.jobs.count({ scope: queue.scope, list, minScore: score, maxScore: score });
    const counts = countByState(queue);
    if (dueBeforeMs !== undefined) counts.delayed = queue.count("delayed", dueBeforeMs - 1);
    const withPriority = (priority: number): number =>
      priority === 0
        ? counts.waiting
        : withScore("prioritized", priority) + withScore("prioritized", GROUPED + priority);
    return { type, counts, priorities: priorities.map(withPriority) };
  },

  settings(queue, { type, max = queue.head.rateMax }) {
    const { scope, nowMs, head } = queue;
    const rows = queue.tables.meta.range({ scope }, { limit: Infinity });
    return {
      type,
      meta: rows.map((row) => ({ name: row.id, value: row.head })),
      isMaxed: queue.isMaxed,
      limitedMs: max === undefined ? limitedMs(head.window, 0, nowMs) || NO_TTL : limitedMs(head.window, max, nowMs),
    };
  },

  jobs(queue, { type, ids }) {
    const jobs = collect(queue, ids.length, (index) => {
      const job = queue.job(ids[index] ?? "");
      const view = job && toJobView(queue, job);
      return [view, view === undefined ? 0 : viewBytes(view)];
    });
    return { type, jobs };
  },

  export(queue, { type, ids, scheduler }) {
    const jobs = collect(queue, ids.length, (index) => exportJob(queue, ids[index] ?? ""));
    return {
      type,
      jobs,
      lastId: queue.head.lastId,
      latestJobId: queue.tables.schedulers.get(queue.scope, scheduler)?.head.jobId,
    };
  },

  state(queue, { type, id }) {
    const job = queue.job(id);
    if (job?.list === "completed") return { type, state: job.list, value: job.head.returnValue };
    return { type, state: job?.list, value: job?.list === "failed" ? job.head.failedReason : undefined };
  },

  stats: readStats,

  list: readList,

  search,

  awaited: findAwaited,

  job(queue, { type, id }) {
    const job = queue.job(id);
    const found = job && { view: toJobView(queue, job), score: job.score };
    return { type, job: found, lastEvent: queue.tables.events.last(queue.scope) };
  },

  attempt(queue, { type, id, token }) {
    const job = queue.job(id);
    if (job?.head.token !== token) return { type, job: undefined, cancellation: undefined };
    const cancellation = queue.tables.cancellations.get(queue.scope, id)?.head.reason;
    return { type, job: { ...toJobView(queue, job), data: NO_VALUE }, cancellation };
  },

  upkeep({ scope, clientScope, nowMs, head, table, tables }, { type, client }) {
    const endsMs = tables.jobs.firstScore({ scope, list: "active" });
    const stallsInMs = endsMs && Math.max(0, endsMs - lockTimeMs(table, nowMs), head.nextCheckMs - nowMs);
    const listedMs = Math.max(0, (tables.clients.get(clientScope, client)?.score ?? 0) - nowMs);
    return { type, stallsInMs: stallsInMs && Math.ceil(stallsInMs), listedMs: Math.floor(listedMs) };
  },

  range(queue, query) {
    const range = { scope: queue.scope, list: query.state };
    const { items, total, next } = page(queue, queue.tables.jobs, range, query, (job) => [
      job.id,
      3 * job.id.length + noteBytes(job.head) / 16,
    ]);
    return { type: "range", ids: items, total, next };
  },

  logs(queue, query) {
    const { logs } = queue.tables;
    const { items, total, next } = page(queue, logs, { scope: scopeOfJob(queue, query.id) }, query, (row) => {
      const body = logs.body(row);
      return [body, body.length];
    });
    return { type: "logs", rows: items, total, next };
  },

  children(queue, query) {
    const { children } = queue.tables;
    const { id, kind } = query;
    const range = { scope: scopeOfJob(queue, id), list: kind };
    const { items, total, next } = page(queue, children, range, query, (row) => {
      const value = kind === "processed" || kind === "ignored" ? children.body(row) : undefined;
      return [{ key: keyOfLink(row.id), value }, 3 * row.id.length + (value?.length ?? 0)];
    });
    return { type: "children", children: items, total, next };
  },

  deduplication: (queue, { type, id }) => ({ type, jobId: findDeduplication(queue, id)?.jobId }),

  schedulers(queue, query) {
    const { scope, tables } = queue;
    type Scheduler = AnswerOf<"schedulers">["schedulers"][number];
    const show = (row: NonNullable<ReturnType<typeof tables.schedulers.get>>): Sized<Scheduler> => {
      const { id, score: nextMs, head } = row;
      const data = tables.schedulers.body(row);
      return [{ ...head, id, nextMs, data }, 3 * (id.length + head.name.length) + head.details.length + data.length];
    };
    if (query.id === undefined) {
      const { items, total, next } = page(queue, tables.schedulers, { scope }, query, show);
      return { type: "schedulers", schedulers: items, total, next };
    }
    const row = tables.schedulers.get(scope, query.id);
    const schedulers = row === undefined ? [] : [show(row)[0]];
    return { type: "schedulers", schedulers, total: schedulers.length, next: undefined };
  },

  metrics: (queue, { state }) => readMetrics(queue, state),

  clients: (queue, { type }) => ({ type, names: liveClients(queue, undefined).map(({ name }) => name) }),

  clientEntries: (queue, { type, id }) => ({ type, clients: liveClients(queue, id) }),

  work(queue, { type, wallMs, knownDueMs }) {
    const nextDueMs = nextDue(queue, wallMs);
    const isSooner = nextDueMs > 0 && (knownDueMs === 0 || nextDueMs < knownDueMs);
    return { type, isReady: hasWork(queue, wallMs), nextDueMs, isSooner };
  },

  backlog(queue, { type, wallMs }) {
    const jobs = countWaiting(queue) + queue.count("delayed", wallMs);
    return { type, isReady: hasWork(queue, wallMs), nextDueMs: nextDue(queue, wallMs), jobs };
  },

  events(queue, { type, after }) {
    const { scope, tables, limits: bounds } = queue;
    if (after === undefined) return { type, events: [], last: tables.events.last(scope) };
    const events = tables.events.after(scope, after, bounds.maxJobsPerStep, bounds.maxAnswerBytes);
    return { type, events, last: events.at(-1)?.number ?? tables.events.last(scope) };
  },

  event: ({ scope, tables }, { type, after }) => ({ type, found: tables.events.after(scope, after, 1)[0] }),

  cancellations(queue, { type, after }) {
    const range = { scope: queue.scope, list: "all", minScore: after + 1 } as const;
    const rows = queue.tables.cancellations.range(range, { limit: queue.limits.maxJobsPerStep });
    return { type, jobs: rows.map(({ id, head }) => ({ id, ...head })), last: rows.at(-1)?.score ?? after };
  },
};

/** An item, and the bytes that it counts against `maxAnswerBytes`. */
type Sized<Item> = readonly [item: Item, bytes: number];

/** Reads up to `count` items, and stops early at an answer's limit on items or bytes. */
function collect<Item>(queue: Queue, count: number, read: (index: number) => Sized<Item>): Item[] {
  const { maxJobsPerStep, maxAnswerBytes } = queue.limits;
  const items: Item[] = [];
  for (let bytes = 0; items.length < Math.min(count, maxJobsPerStep) && bytes < maxAnswerBytes;) {
    const [item, size] = read(items.length);
    items.push(item);
    bytes += size;
  }
  return items;
}

function page<Head, List extends string, Item>(
  queue: Queue,
  rows: Rows<Head, List>,
  range: Range<List>,
  { start, end, ascending }: { start: number; end: number; ascending: boolean },
  show: (row: Row<Head, List>) => Sized<Item>,
): { items: Item[]; total: number; next: number | undefined } {
  const total = rows.count(range);
  const first = start < 0 ? Math.max(0, total + start) : start;
  const count = Math.min(end < 0 ? total + end : end, total - 1) - first + 1;
  const items = collect(queue, count, (index) => {
    const [row] = rows.range(range, { offset: first + index, limit: 1, reverse: !ascending });
    assert(row !== undefined, "a list must have as many rows as it counts");
    return show(row);
  });
  return { items, total, next: items.length < count ? first + items.length : undefined };
}

/** Returns scope 0 for a job that does not exist. That scope has no logs or children, so they read as empty. */
function scopeOfJob(queue: Queue, id: string): number {
  return queue.job(id)?.head.serial ?? 0;
}

/** Decodes the first `maxReasonBytes`, without splitting a character. Returns "" if they are not valid UTF-8. */
function startOfText(bytes: Uint8Array = new Uint8Array()): string {
  let end = Math.min(bytes.length, limits.maxReasonBytes);
  while (end > 0 && ((bytes[end] ?? 0) & 0xc0) === 0x80) end -= 1;
  return readUtf8(bytes, 0, end) ?? "";
}

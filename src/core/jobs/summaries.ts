/** Summaries and statistics of job queues. */
import { limits } from "../kernel/limits.ts";
import { JOB_STATES, type JobState, splitQueueKey } from "./fields.ts";
import { GROUPED } from "./moves.ts";
import type { AnswerOf, JobQueueOverview, JobQueueSummary, QueryOf } from "./queries.ts";
import { type Queue, Queues } from "./queue.ts";
import { isWorkerName } from "./claim-batch.ts";
import type { JobTable } from "./table.ts";
import { limitedMs } from "./windows.ts";

type Listing = QueryOf<"queues" | "overview">;

export function listQueues(table: JobTable, query: Listing, nowMs: number): Queue[] {
  return queueNames(table, query).map((name) => {
    const { prefix, queue } = splitQueueKey(name);
    return new Queues(table, prefix, nowMs).open(queue);
  });
}

function queueNames({ tables: { queues } }: JobTable, { startsWith, after, limit }: Listing): string[] {
  // Two frequent queries avoid reading all queues: a FlowProducer asks for zero queues, and the metrics ask for one
  // queue by name.
  if (limit === 0) return [];
  if (limit === 1 && startsWith > after && queues.get(0, startsWith) !== undefined) return [startsWith];
  const all = queues.range({ scope: 0 }, { limit: Infinity }).map(({ id }) => id);
  return all
    .filter((name) => name > after && name.startsWith(startsWith))
    .toSorted()
    .slice(0, limit);
}

export function summarizeQueue(queue: Queue, wallMs: number): JobQueueSummary {
  const { scope, nowMs, tables } = queue;
  const { isPaused, completed, failed, stalled } = queue.head;
  const firsts = [
    queue.first("waiting"),
    queue.first("prioritized"),
    tables.jobs.first({ scope, list: "waiting", minScore: GROUPED }),
  ];
  const overdueMs = wallMs - (tables.jobs.firstScore({ scope, list: "delayed" }) ?? wallMs);
  return {
    name: queue.key,
    paused: isPaused,
    counts: countByState(queue),
    totals: { completed, failed, stalled },
    oldestWaitingMs: Math.max(0, overdueMs, ...firsts.map((job) => nowMs - (job?.head.sinceMs ?? nowMs))),
  };
}

export function overviewOf(queue: Queue, wallMs: number): JobQueueOverview {
  const { added, retried } = queue.head;
  const summary = summarizeQueue(queue, wallMs);
  return { summary, added, retried, isFull: queue.isFull, workers: liveWorkers(queue).length };
}

export function readStats(queue: Queue, { type, wallMs }: QueryOf<"stats">): AnswerOf<"stats"> {
  const { concurrency, rateMax, rateMs, window } = queue.head;
  return {
    type,
    overview: overviewOf(queue, wallMs),
    exists: queue.exists,
    bytes: queue.tables.jobs.bytesOf(queue.scope),
    maxBytes: queue.table.deps.jobBoundBytes,
    concurrency,
    rateMax,
    rateMs,
    limitedMs: rateMax === undefined ? 0 : Math.ceil(limitedMs(window, rateMax, queue.nowMs)),
    workers: liveWorkers(queue).slice(0, limits.maxListedWorkers),
  };
}

function liveWorkers(queue: Queue): { id: string; name: string }[] {
  return liveClients(queue, undefined).filter(({ name }) => isWorkerName(queue.siblings.prefix, name));
}

export function liveClients(
  { clientScope: scope, nowMs, tables }: Queue,
  id: string | undefined,
): { id: string; name: string }[] {
  const rows =
    id === undefined ? tables.clients.range({ scope }, { limit: Infinity }) : [tables.clients.get(scope, id)];
  return rows.flatMap((row) => (row !== undefined && row.score > nowMs ? [{ id: row.id, name: row.head }] : []));
}

export function countByState(queue: Queue): Record<JobState, number> {
  return Object.fromEntries(JOB_STATES.map((state) => [state, queue.count(state)])) as Record<JobState, number>;
}

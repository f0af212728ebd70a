import { capability } from "../kernel/feature-level.ts";
import { retry, unfinished } from "./change.ts";
import type { CommandOf } from "./commands.ts";
import { JOB_STATES, MAX_MS } from "./fields.ts";
import { relink } from "./flows.ts";
import { enqueue, isLocked } from "./moves.ts";
import type { Queue } from "./queue.ts";
import type { Job } from "./records.ts";
import { discard, isSchedulersNext, removalFault, removeOne } from "./remove.ts";
import { counted, type JobResult, refuse } from "./results.ts";

// Bulk commands. Each does at most one log entry's work, and its result tells the sender whether to continue (rule J5).

const BEFORE_ALL = -(2 ** 52);

export function sweep(queue: Queue, command: CommandOf<"sweep">): JobResult {
  const { action, state: list, untilMs = Infinity, limit = Infinity } = command;
  const { jobs } = queue.tables;
  const isFinished = list === "completed" || list === "failed";
  if (action === "retry" && !isFinished && list !== "delayed") return refuse("wrongState");
  const isByScore = action === "retry" || isFinished || list === "waiting-children";
  const maxScore = isByScore ? untilMs : undefined;
  const { lastOrder = jobs.sequence, count: before = 0 } = command.cursor ?? {};
  let { key = 0, order = BEFORE_ALL } = command.cursor ?? {};
  const ids: string[] = [];
  for (const isSpent = queue.table.budget(); before + ids.length < limit;) {
    if (isSpent())
      return { type: "swept", ids, cursor: { key, order, lastOrder, count: Math.min(before + ids.length, MAX_MS) } };
    const job = queue.visit(jobs.first({ scope: queue.scope, list, minScore: key, minSequence: order, maxScore }));
    if (job === undefined) break;
    // Jobs with equal scores are sorted by arrival, so after one that arrived during the sweep, skip to the next score.
    // Otherwise a sweep could follow a busy producer indefinitely.
    const isNewer = job.sequence > lastOrder;
    key = isNewer ? job.score + 1 : job.score;
    order = isNewer ? BEFORE_ALL : job.sequence + 1;
    if (Math.abs(job.sequence) > lastOrder) continue;
    if (action === "retry") retrySwept(queue, job);
    else if (isSpared(queue, job, isByScore ? Infinity : untilMs)) continue;
    else discard(queue, job);
    ids.push(job.id);
  }
  if (action === "clean") queue.emit({ event: "cleaned", count: before + ids.length });
  return { type: "swept", ids, cursor: undefined };
}

function retrySwept(queue: Queue, job: Job): void {
  const isFinished = job.list !== "delayed";
  if (isFinished) relink(queue, job);
  const ignoresPriority = !queue.table.supports(capability.prioritizedSweeps);
  enqueue(queue, job, { ignoresPriority }, isFinished ? unfinished(job) : undefined);
}

function isSpared(queue: Queue, job: Job, untilMs: number): boolean {
  const { list, head } = job;
  if (list === "completed" || list === "failed") return false;
  const lastMs = list === "prioritized" ? head.timestamp : (head.processedOn ?? head.timestamp);
  return lastMs > untilMs || isLocked(queue, job) || isSchedulersNext(queue, job);
}

/**
 * Retries or removes the jobs that a search found. A job that has moved since the search is skipped: it may already
 * have been retried, and must not be removed or run again (rule J11).
 */
export function actOnMatches(queue: Queue, { action, places }: CommandOf<"actOnMatches">): JobResult {
  // Check all jobs before changing any, because removing a child can move its parent.
  const unmoved = places.filter(({ id, sequence }) => queue.job(id)?.sequence === sequence);
  let count = 0;
  for (const { id } of unmoved) {
    const job = queue.job(id);
    if (job === undefined) continue;
    if (action === "remove") {
      if (removalFault(queue, job) !== undefined) continue;
      removeOne(queue, { queue: queue.name, id });
    } else {
      if (job.list !== "completed" && job.list !== "failed") continue;
      const resets = action === "retryAfresh";
      retry(queue, job, { id, state: job.list, lifo: false, resetsMade: resets, resetsStarted: resets });
    }
    count++;
  }
  return counted(count);
}

/** Waiting parents come last, because removing their last child in this queue removes them too. */
const OBLITERATION_ORDER = [...JOB_STATES.filter((state) => state !== "waiting-children"), "waiting-children"] as const;

export function obliterate(queue: Queue, { force }: CommandOf<"obliterate">): JobResult {
  if (queue.exists && !queue.head.isPaused) return refuse("notPaused");
  if (!force && queue.has("active")) return refuse("hasActiveJobs");
  const more = queue.exists && !deleteSome(queue);
  if (!more) queue.destroy();
  return { type: "ids", ids: [], more };
}

/** @returns whether the queue is empty */
function deleteSome(queue: Queue): boolean {
  const { scope, table, tables } = queue;
  const isSpent = table.budget();
  for (const state of OBLITERATION_ORDER) {
    for (let job = queue.first(state); job !== undefined; job = queue.first(state)) {
      discard(queue, job);
      if (isSpent()) return false;
    }
  }
  const limit = queue.limits.maxJobsPerStep;
  const { schedulers, deduplications, successors, groups, metrics, clients, events, meta } = tables;
  for (const rows of [
    schedulers,
    deduplications,
    successors,
    groups,
    metrics,
    ...(table.rules.runsMaintenance ? [] : [clients]),
  ]) {
    table.work += rows.deleteFirst({ scope }, limit);
    if (isSpent()) return false;
  }
  table.work += events.trim(scope, 0, limit);
  // Removing a child may have moved its parent into a state that this step had already emptied.
  if (events.count(scope) > 0 || tables.jobs.count({ scope }) > 0) return false;
  meta.deleteFirst({ scope }, Infinity);
  return true;
}

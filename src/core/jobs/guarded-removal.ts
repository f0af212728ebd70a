/*
 * The removals of the JSON API (rule J14). In BullMQ, a parent stops waiting for a child that is removed, and so runs
 * without that child's work. These commands spare such a child unless they are told otherwise. Both remove a job with
 * its descendants.
 */
import { encodeUtf8 } from "../kernel/utf8.ts";
import { log } from "./change.ts";
import type { CommandOf } from "./commands.ts";
import { findChildKind, locate, type Located } from "./flows.ts";
import type { AnswerOf, QueryOf } from "./queries.ts";
import type { Queue } from "./queue.ts";
import type { Job } from "./records.ts";
import { removalFault, removeFound } from "./remove.ts";
import { type JobResult, refuse } from "./results.ts";
import { search } from "./search.ts";
import { removeTreeSafely } from "./tree-removal.ts";

/** How many ancestors of a match are checked. A client can create a cycle of parents. */
const MAX_ANCESTORS = 16;

/** The job's parent, if it is unfinished and still waits for the job. */
function waitingParent(queue: Queue, job: Job): Located | undefined {
  const parent = locate(queue, job.head.parent);
  if (parent === undefined || parent.job.list === "completed" || parent.job.list === "failed") return undefined;
  return findChildKind(parent, { queue: queue.name, id: job.id }) === "unprocessed" ? parent : undefined;
}

export function removeJob(queue: Queue, job: Job, { letsParentRun }: { readonly letsParentRun: boolean }): JobResult {
  const { id, list, head } = job;
  const fault = removalFault(queue, job);
  if (fault !== undefined) return refuse(fault);
  const isAwaited = waitingParent(queue, job) !== undefined;
  if (isAwaited && !letsParentRun) return refuse("awaitedByParent");

  let result: JobResult = { type: "ids", ids: [], more: false };
  if (hasLinks(queue, job)) result = removeTreeSafely({ queue, job });
  else removeFound(queue, job);

  const parent = isAwaited && queue.job(id) === undefined ? locate(queue, head.parent) : undefined;
  if (parent !== undefined) {
    const row = encodeUtf8(`Its ${list} child ${queue.key}:${id} was removed, so it no longer waits for that child.`);
    log(parent.queue, parent.job, { type: "log", queue: parent.queue.name, id: parent.job.id, row, keep: undefined });
  }
  return result;
}

function hasLinks({ tables }: Queue, { head }: Job): boolean {
  return tables.children.size > 0 && tables.children.count({ scope: head.serial }) > 0;
}

/** Skips a job that has moved since a search found it (rule J11), and stops once the trees have used up the budget. */
export function removeMatches(queue: Queue, command: CommandOf<"removeMatches">): JobResult {
  const { table, tables, scope, limits } = queue;
  // Check all jobs before changing any, because removing a child can move its parent.
  const unmoved = command.places.map(({ id, sequence }) =>
    tables.jobs.isInPlace({ scope, id, sequence }) ? id : undefined,
  );
  const spared: string[] = [];
  let count = 0;
  let handled = 0;
  for (let treeWork = 0; handled < unmoved.length && treeWork < limits.maxJobsPerStep; handled++) {
    const id = unmoved[handled];
    const job = id === undefined ? undefined : queue.job(id);
    if (job === undefined) continue;
    const workBefore = hasLinks(queue, job) ? table.work : undefined;
    // Most jobs are in no flow, and this saves them several lookups.
    if (workBefore === undefined && job.head.parent === undefined) {
      unmoved[handled] = undefined;
      if (removalFault(queue, job) !== undefined) continue;
      removeFound(queue, job);
      count++;
      continue;
    }
    const result = removeJob(queue, job, command);
    if (result.type === "ids" && result.more) break;
    if (result.type === "refused" && result.reason === "awaitedByParent") spared.push(job.id);
    treeWork += table.work - (workBefore ?? table.work);
  }
  // Count at the end, because a match may have gone with a parent that comes later in the list.
  for (const id of unmoved) if (id !== undefined && queue.job(id) === undefined) count++;
  return { type: "removed", count, awaited: spared.filter((id) => queue.job(id) !== undefined).length, handled };
}

/**
 * Finds the jobs among a search's matches that {@link removeMatches} would spare for their parents' sake. A match is
 * `covered` instead if it goes with an ancestor that matches too, perhaps in another step.
 */
export function findAwaited(queue: Queue, query: QueryOf<"awaited">): AnswerOf<"awaited"> {
  const { type, ids, filter, arrival } = query;
  // A shard without flows need not read the jobs.
  if (queue.tables.children.size === 0) return { type, count: 0, covered: [] };
  const cursor = { arrival, position: { type: "start" } } as const;
  const lookup = {
    type: "search",
    queue: queue.name,
    wanted: "places",
    isNewestFirst: false,
    limit: 1,
    cursor,
  } as const;
  const known = new Map<string, boolean>();
  const isRemoved = ({ queue: home, job }: Located): boolean => {
    if (home !== queue || filter.id !== undefined || waitingParent(queue, job) !== undefined) return false;
    const matches =
      known.get(job.id) ?? search(queue, { ...lookup, filter: { ...filter, id: job.id } }).places.length > 0;
    known.set(job.id, matches);
    return matches;
  };
  const covered: string[] = [];
  let count = 0;
  for (const id of ids) {
    const job = queue.job(id);
    let above = job && removalFault(queue, job) === undefined ? waitingParent(queue, job) : undefined;
    if (above === undefined) continue;
    for (let depth = 0; above !== undefined && !isRemoved(above); depth++) {
      above = depth < MAX_ANCESTORS ? locate(queue, above.job.head.parent) : undefined;
    }
    if (above === undefined) count++;
    else covered.push(id);
  }
  return { type, count, covered };
}

import { assert } from "../kernel/assert.ts";
import type { CommandOf } from "./commands.ts";
import { freeDeduplication } from "./deduplicate.ts";
import type { JobKey } from "./fields.ts";
import { dropDependency, isReleasable, isSame, keyOfLink, locate, type Located, unlink } from "./flows.ts";
import { enqueue, erase, isLocked, line, update } from "./moves.ts";
import type { Queue } from "./queue.ts";
import type { Job } from "./records.ts";
import { counted, type JobResult, type RefusalReason, refuse } from "./results.ts";

/** A parent that has lost its last child runs next, whatever its priority and delay, as in BullMQ. */
const ORPHANED = { front: true, ignoresPriority: true };

/** Ends a parent's wait for a job that is gone or detached. @returns whether it was waiting for the job */
export function leaveParent(queue: Queue, job: Job, key: JobKey | undefined = job.head.parent): boolean {
  const parent = dropDependency(queue, job, key);
  releaseOrphaned(parent);
  return parent !== undefined;
}

export function releaseOrphaned(parent: Located | undefined): void {
  if (parent !== undefined && isReleasable(parent)) enqueue(parent.queue, parent.job, ORPHANED);
}

/**
 * Removes a job without emitting an event. Also removes each ancestor in the same queue that then has no child left to
 * wait for.
 */
export function discard(queue: Queue, first: Job): void {
  const isSpent = queue.table.budget();
  for (let job = first; ;) {
    erase(queue, job);
    freeDeduplication(queue, job);
    const parent = dropDependency(queue, job, job.head.parent);
    if (parent === undefined || !isReleasable(parent)) return;
    if (parent.queue !== queue || isSpent()) return line(parent.queue, parent.job, ORPHANED);
    job = parent.job;
  }
}

type Retention = Pick<CommandOf<"finish">, "state" | "wallMs" | "keepMs" | "keepLimit" | "keepCount">;

/**
 * Removes finished jobs by age, then by count. If the log entry's work budget runs out, later `finish` commands remove
 * the rest.
 */
export function retain(queue: Queue, { state, wallMs, keepMs, keepLimit, keepCount }: Retention): void {
  const isSpent = queue.table.budget();
  const drop = (job: Job | undefined): boolean => {
    if (job === undefined) return false;
    erase(queue, job);
    leaveParent(queue, job);
    return !isSpent();
  };
  if (keepMs !== undefined) {
    const expired = { scope: queue.scope, list: state, maxScore: wallMs - keepMs };
    for (let left = keepLimit ?? Infinity; left > 0 && drop(queue.visit(queue.tables.jobs.last(expired)));) left -= 1;
  }
  if (keepCount !== undefined)
    for (let left = queue.count(state) - keepCount; left > 0 && drop(queue.first(state));) left -= 1;
}

/**
 * Whether the job is its scheduler's next iteration. Removing it would stop the scheduler, since only the worker that
 * takes it adds the iteration after it.
 */
export function isSchedulersNext(queue: Queue, { id, head }: Job): boolean {
  return head.scheduler !== undefined && queue.tables.schedulers.get(queue.scope, head.scheduler)?.head.jobId === id;
}

export function detach(queue: Queue, job: Job, { parent }: CommandOf<"detach">): JobResult {
  if (locate(queue, parent) === undefined) return refuse("missingParent");
  if (!leaveParent(queue, job, parent)) return counted(0);
  // The job may have been its own parent, and so have moved.
  update(queue, queue.job(job.id) ?? job, { parent: undefined });
  return counted(1);
}

/** Why a client may not remove the job. */
export function removalFault(queue: Queue, job: Job): RefusalReason | undefined {
  if (isSchedulersNext(queue, job)) return "belongsToScheduler";
  return isLocked(queue, job) ? "locked" : undefined;
}

/** Except in old logs, this handles only single jobs, and `tree-removal.ts` removes descendants. */
export function remove(queue: Queue, { id, what }: CommandOf<"remove">): JobResult {
  const job = queue.job(id);
  if (job === undefined) return { type: "ids", ids: [], more: false };
  const fault = what === "unprocessedChildren" ? undefined : removalFault(queue, job);
  if (fault !== undefined) return refuse(fault);
  const plan = what === "job" ? { links: [], more: false } : planRemoval({ queue, job }, what === "tree");
  if (plan === undefined) return refuse("locked");
  for (const { parent, child, isOwn } of plan.links) {
    if (isOwn) removeOne(queue, child);
    unlink(parent, child);
  }
  if (what !== "unprocessedChildren" && !plan.more) removeOne(queue, { queue: queue.name, id });
  return { type: "ids", ids: [], more: plan.more };
}

/** Takes a key and reads the job again, because the removal of its children may have moved it. */
export function removeOne(from: Queue, key: JobKey): void {
  const found = locate(from, key);
  if (found !== undefined) removeFound(found.queue, found.job);
}

export function removeFound(queue: Queue, job: Job): void {
  assert(!isLocked(queue, job), "a removal must spare a locked job");
  erase(queue, job);
  freeDeduplication(queue, job);
  leaveParent(queue, job);
  queue.emit({ event: "removed", jobId: job.id, prev: job.list === "waiting" ? "wait" : job.list });
}

export interface Link {
  readonly parent: Located;
  readonly child: JobKey;
  /** False if the child is gone or has another parent by now. Then only the link is removed. */
  readonly isOwn: boolean;
}

/**
 * Lists the descendants that one log entry removes. Children come before their parent, so the next entry can still
 * reach the rest from the root (rule J5). A parent's unprocessed children come last, because removing the last of them
 * releases the parent.
 *
 * @param isWhole if false, lists only unprocessed children, and skips the locked and the failed ones
 * @returns undefined if it finds a locked job that it may not skip
 */
function planRemoval(root: Located, isWhole: boolean): { links: Link[]; more: boolean } | undefined {
  const { tables, limits } = root.queue;
  const list = isWhole ? undefined : "unprocessed";
  const links: Link[] = [];
  const path: { parent: Located; offset: number; link?: Link }[] = [{ parent: root, offset: 0 }];
  for (let step = path.at(-1); step !== undefined; step = path.at(-1)) {
    const { parent } = step;
    const [row] = tables.children.range({ scope: parent.job.head.serial, list }, { offset: step.offset++, limit: 1 });
    // A parent whose children have all been listed should go in the same step as they do, so it may use twice the
    // limit. Only a very long chain of such parents reaches the doubled limit.
    if (links.length >= (row === undefined ? 2 : 1) * limits.maxJobsPerStep) return { links, more: true };
    if (row === undefined) {
      if (step.link !== undefined) links.push(step.link);
      path.pop();
      continue;
    }
    const child = keyOfLink(row.id);
    const found = locate(root.queue, child);
    const isRoot = found?.job.head.serial === root.job.head.serial;
    if (
      found === undefined ||
      isRoot ||
      !isSame(found.job.head.parent, { queue: parent.queue.name, id: parent.job.id })
    ) {
      links.push({ parent, child, isOwn: false });
    } else if (isLocked(found.queue, found.job)) {
      if (isWhole) return undefined;
    } else if (isWhole || found.job.list !== "failed") {
      path.push({ parent: found, offset: 0, link: { parent, child, isOwn: true } });
    }
  }
  return { links, more: false };
}

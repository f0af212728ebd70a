import { assert } from "../kernel/assert.ts";
import type { ChildKind, FinishedState, JobKey } from "./fields.ts";
import { type Changes, delay, line, update } from "./moves.ts";
import type { Queue } from "./queue.ts";
import type { Job } from "./records.ts";

// How a child job affects its parent (rule J3). A child stores its parent's key, and the parent has a link row for each
// child. Either job may be removed first and its id reused, so a dependency exists only if both references agree.

export interface Located {
  readonly queue: Queue;
  readonly job: Job;
}

export const NO_VALUE = new Uint8Array();

export function locate(from: Queue, key: JobKey | undefined): Located | undefined {
  if (key === undefined) return undefined;
  const queue = from.siblings.open(key.queue);
  const job = queue.job(key.id);
  return job && { queue, job };
}

export function isSame(a: JobKey | undefined, b: JobKey): boolean {
  return a?.queue === b.queue && a.id === b.id;
}

/** The id of the link row for a job. Queue names contain no colon, so the first colon is the separator. */
export function linkId({ queue, id }: JobKey): string {
  return `${queue}:${id}`;
}

export function keyOfLink(link: string): JobKey {
  const colon = link.indexOf(":");
  assert(colon >= 0, "the id of a link must name a queue");
  return { queue: link.slice(0, colon), id: link.slice(colon + 1) };
}

/** The child's outcome as its parent has recorded it, or undefined if the parent has no link to the child. */
export function findChildKind({ queue, job }: Located, child: JobKey): ChildKind | undefined {
  return queue.tables.children.get(job.head.serial, linkId(child))?.list;
}

export function link({ queue, job }: Located, child: JobKey, list: ChildKind, body: Uint8Array = NO_VALUE): void {
  queue.tables.children.put({ scope: job.head.serial, id: linkId(child), list, head: {}, body });
}

export function unlink({ queue, job }: Located, child: JobKey): void {
  queue.tables.children.delete(job.head.serial, linkId(child));
}

export function hasChildren(queue: Queue, job: Job, list: ChildKind): boolean {
  return queue.tables.children.firstScore({ scope: job.head.serial, list }) !== undefined;
}

/** Whether a parent waits although no child is left to wait for. */
export function isReleasable({ queue, job }: Located): boolean {
  return job.list === "waiting-children" && !hasChildren(queue, job, "unprocessed");
}

/** Stops a parent from waiting for its children. It becomes `delayed` if it has a delay, and otherwise can run. */
export function release({ queue, job }: Located, wallMs: number, changes?: Changes): void {
  assert(job.list === "waiting-children" || job.list === "delayed", "only a parent that is held back may be released");
  const delayMs = changes?.delayMs ?? job.head.delayMs;
  if (delayMs > 0) return delay(queue, job, wallMs, delayMs, changes);
  line(queue, job, { front: job.head.priority === 0 }, changes);
  queue.emit({ event: "waiting", jobId: job.id, prev: "waiting-children" });
}

export function tellParent(queue: Queue, job: Job, state: FinishedState, value: Uint8Array, wallMs: number): void {
  const parent = locate(queue, job.head.parent);
  const child = { queue: queue.name, id: job.id };
  const effect = state === "completed" ? state : job.head.parent?.onFailure;
  if (parent === undefined || effect === "wait" || findChildKind(parent, child) !== "unprocessed") return;
  if (effect === "fail") {
    link(parent, child, "failed");
    return failParent(parent, `child ${queue.key}:${job.id} failed`, wallMs);
  }
  if (effect === "remove") unlink(parent, child);
  else link(parent, child, effect === "completed" ? "processed" : "ignored", value);
  if (effect === "continue" ? parent.job.list === "waiting-children" : isReleasable(parent)) release(parent, wallMs);
}

/**
 * Only marks the parent with a deferred failure. The worker that claims it then fails it, so a single log entry never
 * has to fail a whole chain of ancestors.
 */
function failParent(parent: Located, deferredFailure: string, wallMs: number): void {
  const { list } = parent.job;
  if (list === "waiting-children") release(parent, wallMs, { deferredFailure });
  else if (list === "delayed") release(parent, wallMs, { deferredFailure, delayMs: 0 });
  else if (list !== "failed") update(parent.queue, parent.job, { deferredFailure });
}

/** Makes a parent wait again for a finished child that is retried. */
export function relink(queue: Queue, job: Job): void {
  const parent = locate(queue, job.head.parent);
  const child = { queue: queue.name, id: job.id };
  if (parent !== undefined && findChildKind(parent, child) !== undefined) link(parent, child, "unprocessed");
}

/** Ends a parent's wait for a job. @returns the parent, if it was waiting for the job */
export function dropDependency(queue: Queue, job: Job, key: JobKey | undefined): Located | undefined {
  const parent = locate(queue, key);
  const child = { queue: queue.name, id: job.id };
  if (parent === undefined || findChildKind(parent, child) !== "unprocessed") return undefined;
  unlink(parent, child);
  return parent;
}

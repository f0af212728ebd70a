import { assert } from "../kernel/assert.ts";
import type { JobState } from "./fields.ts";
import { noteInGroup } from "./groups.ts";
import { lockTimeMs } from "./lock-grace.ts";
import type { Queue } from "./queue.ts";
import type { Job, JobHead } from "./records.ts";

// Every change of a job's state passes through this file. A job's score depends on its state:
// - `waiting` and `prioritized`: its priority, plus `GROUPED` if it has a group
// - `delayed`: the wall time at which it is due
// - `active`: the lease time at which its lock ends
// - the others: the wall time at which it entered the state

/** This offset exceeds every priority, so the waiting jobs without a group sort before those with one. */
export const GROUPED = 2 ** 32;

/** A job that is not stored yet. */
export interface Unplaced {
  readonly id: string;
  readonly list?: undefined;
  readonly head: JobHead;
  readonly body: Uint8Array;
}

export type Changes = Partial<JobHead>;

interface Place {
  readonly list: JobState;
  readonly score: number;
  readonly front?: boolean | undefined;
}

/**
 * Moves a job to a state and a position in that state's list. `job` must not have changed since it was read.
 *
 * @returns the job's new head
 */
export function place(queue: Queue, job: Job | Unplaced, { list, score, front }: Place, changes?: Changes): JobHead {
  const { id } = job;
  const head: JobHead = { ...job.head, token: undefined, sinceMs: queue.nowMs, ...changes };
  assert(queue.exists, "a queue must be created before it gets a job");
  assert((head.token !== undefined) === (list === "active"), "a job must have a token exactly while it is active");
  if (job.list !== undefined) leave(queue, job);
  const body = job.list === undefined ? job.body : undefined;
  const { jobs } = queue.tables;
  const sizeBefore = jobs.size;
  jobs.put({ scope: queue.scope, id, list, score, front, head, body });
  assert(job.list !== undefined || jobs.size > sizeBefore, "a new job must not replace another");
  noteInGroup(queue, { id, list, head }, 1, front);
  return head;
}

interface Entrance {
  readonly front?: boolean | undefined;
  /** The job waits as if it had no priority, as a job that has stalled does in BullMQ. */
  readonly ignoresPriority?: boolean;
}

/** Puts a job in `waiting` or `prioritized`, without emitting an event. */
export function line(queue: Queue, job: Job | Unplaced, entrance: Entrance, changes?: Changes): void {
  const priority = entrance.ignoresPriority ? 0 : (changes?.priority ?? job.head.priority);
  const score = priority + (job.head.group === undefined ? 0 : GROUPED);
  place(queue, job, { list: priority > 0 ? "prioritized" : "waiting", score, front: entrance.front }, changes);
}

/** Puts a job in `waiting` or `prioritized`, and emits the event `waiting`. */
export function enqueue(queue: Queue, job: Job | Unplaced, entrance: Entrance, changes?: Changes): void {
  line(queue, job, entrance, changes);
  queue.emit({ event: "waiting", jobId: job.id, prev: job.list });
}

/** The option `lifo` puts a job at the front. BullMQ ignores the option if the job has a priority. */
export function byOption(job: Job | Unplaced, lifo: boolean): Entrance {
  return { front: lifo && job.head.priority === 0 };
}

export function delay(queue: Queue, job: Job | Unplaced, fromMs: number, delayMs: number, changes?: Changes): void {
  place(queue, job, { list: "delayed", score: fromMs + delayMs }, { ...changes, delayMs });
  queue.emit({ event: "delayed", jobId: job.id, delay: fromMs + delayMs });
}

/** Changes a job's fields without changing its state or its position in the list. */
export function update(queue: Queue, job: Job, changes: Changes): void {
  assertCurrent(queue, job);
  queue.tables.jobs.update(job, { ...job.head, ...changes });
}

/** Deletes a job with its logs and its links to children. It does not update the job's parent; `remove.ts` does. */
export function erase(queue: Queue, job: Job): void {
  const { table, tables, siblings } = queue;
  leave(queue, job);
  tables.jobs.delete(job.scope, job.id);
  const own = { scope: job.head.serial };
  const most = table.rules.runsMaintenance ? queue.limits.maxJobsPerStep - siblings.erasedRows : Infinity;
  assert(most >= 0, "a command must not delete more rows than one step allows");
  let erased = tables.logs.deleteFirst(own, most);
  erased += tables.children.deleteFirst(own, most - erased);
  siblings.erasedRows += erased;
  table.work += erased;
  if (erased === most && tables.logs.count(own) + tables.children.count(own) > 0) table.clearLater(own.scope);
}

/**
 * Checks that `job`, a copy of a row, is up to date. Acting on a stale copy would undo a move, or bring back a removed
 * job.
 */
function assertCurrent(queue: Queue, job: Job): void {
  assert(job.scope === queue.scope, "a job must be changed through its own queue");
  assert(queue.tables.jobs.isInPlace(job), "a job must be read again after it has moved");
}

function leave(queue: Queue, job: Job): void {
  assertCurrent(queue, job);
  if (job.list === "active") queue.tables.cancellations.delete(job.scope, job.id);
  noteInGroup(queue, job, -1);
}

export function isLocked(queue: Queue, job: Job): boolean {
  return job.list === "active" && (job.score > queue.nowMs || job.score > lockTimeMs(queue.table, queue.nowMs));
}

import { ByteWriter } from "../kernel/bytes.ts";
import { utf8Length } from "../kernel/utf8.ts";
import type { CommandOf } from "./commands.ts";
import { deduplicate, findDeduplication } from "./deduplicate.ts";
import type { JobKey, NewJob } from "./fields.ts";
import { isReleasable, isSame, link, linkId, locate, release } from "./flows.ts";
import { byOption, delay, enqueue, place, type Unplaced, update } from "./moves.ts";
import type { Queue, Queues } from "./queue.ts";
import { type Job, jobBody, type JobHead } from "./records.ts";
import { beyond, BOUND_LIMIT, type JobResult, refuse, type ResultOf } from "./results.ts";

type Added = ResultOf<"added">["jobs"][number];

const scratch = new ByteWriter();

/** Whether the jobs are a flow, which lists each parent before its children. */
function isFlow({ jobs }: CommandOf<"add">): boolean {
  return jobs[0]?.waitsForChildren === true;
}

/**
 * Adds the jobs of a request of the JSON API. Unlike BullMQ's add, it reports the duplicates, and adds nothing of a
 * flow in which an id is taken (rule J9).
 */
export function addAndReport(queues: Queues, command: CommandOf<"add">): JobResult {
  const taken = isFlow(command) ? command.jobs.findIndex(({ queue, id }) => queues.open(queue).job(id)) : -1;
  if (taken !== -1) return { type: "accepted", ids: [], duplicates: [taken] };
  const duplicates: number[] = [];
  const result = add(queues, command, duplicates);
  if (result.type !== "added") return result;
  return { type: "accepted", ids: result.jobs.map((job) => (job.type === "job" ? job.id : "")), duplicates };
}

/** @param duplicates receives the indexes of the jobs that duplicate an existing one */
export function add(queues: Queues, { jobs, wallMs }: CommandOf<"add">, duplicates?: number[]): JobResult {
  const opened = new Set(jobs.map((job) => queues.open(job.queue)));
  if (!queues.fit) return beyond("maxJobQueues");
  for (const queue of opened) queue.deleteExpired();
  for (const queue of opened) {
    if (queue.isFull && jobs.some((job) => job.queue === queue.name && isNew(queue, job))) return beyond(BOUND_LIMIT);
  }
  const refusal = checkLimits(queues, jobs);
  if (refusal !== undefined) return refusal;

  const results: Added[] = [];
  // If all of a parent's children are existing jobs that have already completed, no later finish will release it. So
  // check each parent once all of its children are attached.
  const parents = new Map<string, { from: Queue; key: JobKey; isWhole: boolean }>();
  const onDuplicate = duplicates && (() => duplicates.push(results.length));
  for (const job of jobs) {
    const from = queues.open(job.queue);
    const result = addOne(from, job, onDuplicate);
    results.push(result);
    if (job.parent === undefined) continue;
    const isWhole = result.type === "job" && (parents.get(linkId(job.parent))?.isWhole ?? true);
    parents.set(linkId(job.parent), { from, key: job.parent, isWhole });
  }
  for (const { from, key, isWhole } of parents.values()) {
    const parent = locate(from, key);
    if (isWhole && parent !== undefined && isReleasable(parent)) release(parent, wallMs);
  }
  return { type: "added", jobs: results };
}

/**
 * Whether adding the job would make the queue longer. A duplicate does not: at most it replaces the existing job, or is
 * added after that job has finished.
 */
function isNew(queue: Queue, { id, deduplication }: NewJob): boolean {
  if (id !== "" && queue.job(id) !== undefined) return false;
  const held = deduplication && findDeduplication(queue, deduplication.id);
  return held === undefined || queue.job(held.jobId) === undefined;
}

export function payloadBytes({ name, data, options }: Pick<NewJob, "name" | "data" | "options">): number {
  return utf8Length(name) + data.length + options.length;
}

/** Checks every limit before the first change (rule J4). A duplicate counts as a new job. */
function checkLimits(queues: Queues, jobs: readonly NewJob[]): JobResult | undefined {
  const { table } = queues;
  const { maxJobBytes, maxJobChildren } = table.deps.limits;
  const children = new Map<string, number>();
  let bytes = 0;
  let records = 0;
  for (const job of jobs) {
    const size = payloadBytes(job);
    if (size > maxJobBytes) return beyond("maxJobBytes");
    bytes += size;
    records += countRecords(job);
    if (job.parent === undefined) continue;
    const count = (children.get(linkId(job.parent)) ?? countChildren(queues.open(job.queue), job.parent)) + 1;
    if (count > maxJobChildren) return beyond("maxJobChildren");
    children.set(linkId(job.parent), count);
  }
  return table.lacksRoom({ jobs: jobs.length, records, bytes });
}

/** An upper bound on the rows that adding the job creates, apart from the job's own row. */
export function countRecords({ parent, group, deduplication }: NewJob): number {
  return Number(parent !== undefined) + Number(group !== undefined) + Number(deduplication !== undefined);
}

export function countChildren(from: Queue, key: JobKey): number {
  const parent = locate(from, key);
  return parent === undefined ? 0 : from.tables.children.count({ scope: parent.job.head.serial });
}

export function addOne(queue: Queue, job: NewJob, onDuplicate?: () => void): Added {
  if (job.parent !== undefined && locate(queue, job.parent) === undefined) return refuse("missingParent");
  queue.create();
  countId(queue);
  const existing = job.id === "" ? undefined : queue.job(job.id);
  if (existing !== undefined) {
    onDuplicate?.();
    return addDuplicate(queue, existing, job);
  }
  // BullMQ refuses numeric custom ids, but another client may have used one, so skip the numbers that are taken.
  if (job.id === "") while (queue.job(String(queue.head.lastId)) !== undefined) countId(queue);
  const id = job.id === "" ? String(queue.head.lastId) : job.id;
  const standIn = job.deduplication && deduplicate(queue, job, id, job.deduplication);
  if (standIn === undefined) insert(queue, job, id);
  else onDuplicate?.();
  return { type: "job", id: standIn ?? id };
}

/** Advances the counter of automatic job ids. As in BullMQ, a job with a custom id advances it too. */
export function countId(queue: Queue): void {
  queue.setCounter("lastId", (queue.head.lastId || queue.table.deps.jobIdFloor) + 1);
}

/** Adding an id that already exists creates no job (rule J1), but it can attach the existing job to a parent. */
function addDuplicate(queue: Queue, existing: Job, job: NewJob): Added {
  const parent = locate(queue, job.parent);
  if (parent !== undefined && job.parent !== undefined) {
    const { head, id, list } = existing;
    if (!isSame(head.parent, job.parent) && locate(queue, head.parent) !== undefined) return refuse("hasOtherParent");
    if (list === "completed") link(parent, { queue: queue.name, id }, "processed", head.returnValue);
    else link(parent, { queue: queue.name, id }, "unprocessed");
    update(queue, existing, { parent: job.parent });
  }
  queue.emit({ event: "duplicated", jobId: existing.id });
  return { type: "job", id: existing.id };
}

/** Stores a job under an id that is free. */
export function insert(queue: Queue, job: NewJob, id: string): void {
  scratch.reset();
  jobBody.write(scratch, job);
  const added: Unplaced = { id, head: newJobHead(queue, job), body: scratch.written() };
  const parent = locate(queue, job.parent);
  if (parent !== undefined) link(parent, { queue: queue.name, id }, "unprocessed");
  queue.countWork(added.body.length);
  queue.countTotal("added");
  queue.emit({ event: "added", jobId: id, name: job.name });
  if (job.waitsForChildren) {
    place(queue, added, { list: "waiting-children", score: job.timestamp });
    queue.emit({ event: "waiting-children", jobId: id, prev: undefined });
  } else if (job.delayMs > 0) delay(queue, added, job.timestamp, job.delayMs);
  else enqueue(queue, added, byOption(added, job.lifo));
}

function newJobHead(queue: Queue, job: NewJob): JobHead {
  return {
    serial: queue.table.store.nextSerial(),
    timestamp: job.timestamp,
    delayMs: job.delayMs,
    priority: job.priority,
    sinceMs: queue.nowMs,
    attemptsStarted: 0,
    attemptsMade: 0,
    stalls: 0,
    token: undefined,
    processedOn: undefined,
    finishedOn: undefined,
    processedBy: undefined,
    progress: undefined,
    returnValue: undefined,
    failedReason: undefined,
    stacktrace: undefined,
    deferredFailure: undefined,
    parent: job.parent,
    group: job.group,
    deduplicationId: job.deduplication?.id,
    scheduler: job.scheduler,
  };
}

import { assert } from "../kernel/assert.ts";
import type { JobEvent } from "./events.ts";
import type { JobState } from "./fields.ts";
import type { Job, JobHead, QueueHead, Window } from "./records.ts";
import type { JobLimits, JobTable, Tables } from "./table.ts";

/** BullMQ's default for `opts.maxLenEvents`. */
const DEFAULT_EVENTS = 10_000;
/** Redis trims only whole blocks of 100 events, so BullMQ's listeners rely on that many even under a lower limit. */
const MIN_EVENTS = 100;
/** For the work budget of a log entry, reading or writing this many bytes costs as much as visiting one job. */
const BYTES_PER_WORK = 4096;

export const NO_WINDOW: Window = { openedMs: 0, endsMs: 0, count: 0 };

/** The record of a queue that does not exist. No job is stored under its serial, 0, so the queue appears empty. */
const MISSING: QueueHead = {
  serial: 0,
  lastId: 0,
  window: NO_WINDOW,
  nextCheckMs: 0,
  completed: 0,
  failed: 0,
  stalled: 0,
  isPaused: false,
  concurrency: undefined,
  rateMax: undefined,
  rateMs: undefined,
  maxEvents: undefined,
  added: 0,
  retried: 0,
};

/** The queues of one prefix, as one command or query sees them. It reads each queue's row once. */
export class Queues {
  /** How many log rows and links to children this command has deleted along with their jobs. */
  erasedRows = 0;
  private readonly opened = new Map<string, Queue>();

  /** @param nowMs lease time */
  constructor(
    readonly table: JobTable,
    readonly prefix: string,
    readonly nowMs: number,
  ) {}

  open(name: string): Queue {
    let queue = this.opened.get(name);
    if (queue === undefined) this.opened.set(name, (queue = new Queue(this, name)));
    return queue;
  }

  /** Whether the shard has room for those of the opened queues that do not exist yet. */
  get fit(): boolean {
    let missing = 0;
    for (const queue of this.opened.values()) if (!queue.exists) missing += 1;
    return missing === 0 || this.table.tables.queues.size + missing <= this.table.deps.limits.maxJobQueues;
  }

  /** Writes the changed queue rows. Every command must call this at its end. */
  save(): void {
    for (const queue of this.opened.values()) queue.save();
  }
}

type Counter = "lastId" | "added" | "retried";

export class Queue {
  /** `PREFIX:QUEUE`. */
  readonly key: string;
  readonly table: JobTable;
  readonly tables: Tables;
  readonly limits: JobLimits;
  /** Lease time. */
  readonly nowMs: number;
  head: QueueHead;
  private stored: QueueHead;
  /** The copy of the head that {@link setCounter} may change in place. */
  private counted: (Omit<QueueHead, Counter> & Record<Counter, number>) | undefined;

  constructor(
    readonly siblings: Queues,
    readonly name: string,
  ) {
    this.key = `${siblings.prefix}:${name}`;
    this.table = siblings.table;
    this.tables = this.table.tables;
    this.limits = this.table.deps.limits;
    this.nowMs = siblings.nowMs;
    this.head = this.stored = this.tables.queues.get(0, this.key)?.head ?? MISSING;
  }

  get scope(): number {
    return this.head.serial;
  }

  /**
   * The key under which the queue's workers and listeners are registered. They stay registered after the queue is
   * deleted.
   */
  get clientScope(): number {
    return this.scope || (this.table.task("litter", this.clientsTaskId)?.scope ?? 0);
  }

  private get clientsTaskId(): string {
    return `clients:${this.key}`;
  }

  get exists(): boolean {
    return this.scope !== 0;
  }

  get isMaxed(): boolean {
    return this.head.concurrency !== undefined && this.count("active") >= this.head.concurrency;
  }

  /**
   * Whether the queue has reached its size limit, and so refuses new jobs (rule J10). The request that crosses the
   * limit is still accepted in full.
   */
  get isFull(): boolean {
    const { jobBoundBytes } = this.table.deps;
    return jobBoundBytes > 0 && this.tables.jobs.bytesOf(this.scope) >= jobBoundBytes;
  }

  /** Creates the queue if it does not exist. The caller must have checked `Queues.fit`. */
  create(): void {
    if (this.exists) return;
    this.change({ serial: this.clientScope || this.table.store.nextSerial() });
    this.tables.tasks.delete(0, this.clientsTaskId);
  }

  /**
   * Deletes an emptied queue. Its workers and listeners stay registered, and a new queue of this name inherits them.
   */
  destroy(): void {
    const { scope, nowMs } = this;
    assert(this.tables.jobs.count({ scope }) === 0, "a queue must outlast its jobs");
    const endsMs = this.tables.clients.lastScore({ scope });
    if (endsMs !== undefined) this.table.scheduleTask(this.clientsTaskId, { type: "litter", scope }, endsMs - nowMs);
    this.head = MISSING;
  }

  change(changes: Partial<QueueHead>): void {
    this.head = { ...this.head, ...changes };
  }

  /** Like {@link change}, but copies the head only once, because a command may count a thousand jobs. */
  setCounter(counter: Counter, value: number): void {
    if (this.head !== this.counted) this.head = this.counted = { ...this.head };
    this.counted[counter] = value;
  }

  countTotal(total: "added" | "retried"): void {
    if (this.table.rules.countsTotals) this.setCounter(total, this.head[total] + 1);
  }

  save(): void {
    const { head, stored, key } = this;
    if (!this.exists && stored.serial === 0) return;
    assert(!this.exists || stored.serial === 0 || head.serial === stored.serial, "a queue must keep its scope");
    this.table.touched.add(key);
    if (!this.exists) this.tables.queues.delete(0, key);
    else if (stored.serial === 0) this.tables.queues.put({ scope: 0, id: key, list: "all", head });
    else if (head !== stored) this.tables.queues.update({ scope: 0, id: key }, head);
  }

  job(id: string): Job | undefined {
    return this.visit(this.tables.jobs.get(this.scope, id));
  }

  /** The first job of a state, if its score is not above `maxScore`. */
  first(list: JobState, maxScore?: number): Job | undefined {
    return this.visit(this.tables.jobs.first({ scope: this.scope, list, maxScore }));
  }

  /** Charges the reading of a job to the log entry's work budget. */
  visit(job: Job | undefined): Job | undefined {
    if (job !== undefined) this.countWork(noteBytes(job.head));
    return job;
  }

  /**
   * Charges the bytes to the entry's work budget, because even a small command can make the table copy a large value.
   */
  countWork(bytes: number): void {
    this.table.work += 1 + Math.floor(bytes / BYTES_PER_WORK);
  }

  /** Unlike {@link count}, it does not slow down as the list grows. */
  has(list: JobState, maxScore?: number): boolean {
    return this.tables.jobs.firstScore({ scope: this.scope, list, maxScore }) !== undefined;
  }

  count(list: JobState, maxScore?: number): number {
    return this.tables.jobs.count({ scope: this.scope, list, maxScore });
  }

  /** @returns the event's number */
  emit(event: JobEvent, keep = this.head.maxEvents ?? DEFAULT_EVENTS): number {
    return this.exists ? this.tables.events.append(this.scope, event, Math.max(keep, MIN_EVENTS)) : 0;
  }

  /**
   * Deletes one batch each of expired deduplication ids, idle groups and clients. No timer deletes them, so expired
   * rows can remain, and readers must check the expiry themselves.
   */
  deleteExpired(): void {
    const { scope, nowMs: maxScore, table } = this;
    const limit = this.limits.maxJobsPerStep;
    table.work += this.tables.deduplications.deleteFirst({ scope, list: "all", maxScore }, limit);
    table.work += this.tables.groups.deleteFirst({ scope, list: "idle", maxScore }, limit);
    table.work += this.tables.clients.deleteFirst({ scope, list: "all", maxScore }, limit);
  }
}

/** The total size of a job's progress, return value, failure reason and stack trace, in bytes. */
export function noteBytes(head: Pick<JobHead, "progress" | "returnValue" | "failedReason" | "stacktrace">): number {
  const { progress, returnValue, failedReason, stacktrace } = head;
  return (progress?.length ?? 0) + (returnValue?.length ?? 0) + (failedReason?.length ?? 0) + (stacktrace?.length ?? 0);
}

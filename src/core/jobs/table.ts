/*
 * The job table: the part of a shard's state machine that stores BullMQ's job queues. It does what BullMQ's Lua scripts
 * do in Redis. See docs/internals/jobs.md for the design, and rules J1–J13 for the invariants.
 *
 * Changes are commands (`commands.ts`), which `execute.ts` applies on every replica. Reads are queries (`queries.ts`),
 * which `answer.ts` serves. In a job's usual life, `add.ts` stores it, `claim.ts` locks it for a worker, and
 * `active.ts` finishes it, or recovers it if the lock expires. Every change of state goes through `moves.ts`. Handlers
 * reach the rows through a `Queue` (`queue.ts`), which lives for one command or query. This file declares the tables,
 * `records.ts` defines their rows, and `../rows` keeps them in pages.
 *
 * Storage terms:
 * - A *row* is identified by a *scope* and an id. The scope is the number of the row's owner, such as a queue or a job.
 *   Each owner takes its number, its *serial*, from one counter. Scope 0 holds the rows without an owner.
 * - A row is in one *list* of its scope, sorted by *score* and then by *sequence*. The table's *arrival* counter rises
 *   whenever a row is inserted or moved, and the row's sequence is that count, negated if it went to the front. List,
 *   score and sequence together are the row's *place*.
 * - A row's *head* has its small fields that change often. Its *body* has the large data that rarely changes.
 *
 * Job terms:
 * - A *claim* takes waiting jobs and locks each with a worker's *token*. A job *stalls* if its lock expires.
 * - A *flow* is a tree of jobs in which parents wait for their children. A parent has a *link* row for each child, and
 *   is *released* when it stops waiting for them (`flows.ts`, `large-flows.ts`).
 * - A *group* is a set of a queue's jobs with its own limits. Groups are served round-robin (`groups.ts`).
 * - A *window* is the fixed window of a rate limit (`windows.ts`).
 * - A queue's *bound* is its size limit in bytes (rule J10).
 * - *Lease time* (`nowMs`) is the replicated clock, which times locks and rate limits. *Wall time* (`wallMs`) is the
 *   time of day on the command's sender, which times delays.
 *
 * One log entry may do only a bounded amount of work, its *budget* (rule J5). Longer work is split into *steps*: either
 * the sender repeats its command, or the shard stores a *maintenance task* and continues by itself (`maintenance.ts`).
 */

import { assert } from "../kernel/assert.ts";
import { supports } from "../kernel/feature-level.ts";
import type { limits } from "../kernel/limits.ts";
import { string, struct, varint } from "../machine/fields.ts";
import { jobEvent } from "./events.ts";
import { CHILD_KINDS, JOB_STATES, newJob } from "./fields.ts";
import {
  type MaintenanceTask,
  maintenanceTask,
  type TaskOf,
  groupHead,
  jobHead,
  metricsHead,
  queueHead,
  schedulerHead,
} from "./records.ts";
import { beyond, type JobLimit, type ResultOf } from "./results.ts";
import { RowStore, type StoreDependencies } from "../rows/row-store.ts";
import { type ReplayRules, rulesAt } from "../migrate/replay-rules.ts";
import { introduced } from "../migrate/introduced.ts";

export type JobLimits = Readonly<
  Record<
    | JobLimit
    | keyof Pick<typeof limits, "maxJobsPerStep" | "maxAnswerBytes" | "maxJobMetricsPoints" | "maxJobStepGapMs">,
    number
  >
>;

export interface JobTableDependencies extends StoreDependencies {
  readonly limits: StoreDependencies["limits"] & JobLimits;
  /** The lease time of the entry that is being applied. */
  readonly nowMs: number;
  /** The automatic ids of a new queue begin above this number. */
  readonly jobIdFloor: number;
  /** The size at which a job queue refuses new jobs, or 0 for no bound. */
  readonly jobBoundBytes: number;
  /** Runs `read` with an empty cache of pages, so that a scan does not evict the pages that workers need next. */
  withOwnPageCache<Result>(read: (loadedBytes: () => number) => Result): Result;
}

const noHead = struct({});

/**
 * The order of these tables is part of the snapshot's format. Unless a comment says otherwise, a table's rows belong to
 * a queue, whose serial is their scope.
 */
function declareTables(store: RowStore) {
  return {
    /** The queues themselves, keyed by `PREFIX:QUEUE`. They have no owner, so their scope is 0. */
    queues: store.table(queueHead, ["all"]),
    meta: store.table(string, ["all"]),
    /** A job's list is its state. `moves.ts` says what its score is. */
    jobs: store.table(jobHead, JOB_STATES).weighScopes(),
    /** Each job's log, stored under the job's serial. A row's body is the text of one log line. */
    logs: store.table(noHead, ["all"]),
    /**
     * Each parent's children, stored under the parent's serial and keyed by `QUEUE:ID`. A row's body is the child's
     * return value or failure reason.
     */
    children: store.table(noHead, CHILD_KINDS),
    /** Maps a deduplication id to the id of the job that holds it. The score is the row's expiry in lease time. */
    deduplications: store.table(string, ["all"]),
    /** Maps a deduplication id to the duplicate job that will be added when the active job with that id finishes. */
    successors: store.table(newJob, ["all"]),
    /** A scheduler's score is the due time of its latest job, and its body is the data that it gives each job. */
    schedulers: store.table(schedulerHead, ["all"]),
    /** `groups.ts` explains the lists. */
    groups: store.table(groupHead, ["ready", "full", "idle"]),
    /**
     * Each group's waiting jobs, stored under the group's serial and keyed by job id. The score is the job's priority.
     */
    lines: store.table(noHead, ["all"]),
    /** Pending cancellations, keyed by the id of the active job. The score is the cancellation's number. */
    cancellations: store.table(struct({ token: string, reason: string }), ["all"]),
    /** One row for `completed` and one for `failed`. The body has the number of finished jobs in each minute. */
    metrics: store.table(metricsHead, ["all"]),
    /** Connected workers and event listeners. The head is the client's name, and the score is the row's expiry. */
    clients: store.table(string, ["all"]),
    events: store.events(jobEvent),
    /**
     * The maintenance tasks, all in scope 0. An `urgent` maintenance task must finish before any command runs. The
     * score is the lease time at which the task is due.
     */
    tasks: store.table(maintenanceTask, ["urgent", "timed"], introduced.jobMaintenance),
    /**
     * The parts of each large flow, keyed by their index. A row's body holds the part's jobs until they are added, and
     * afterwards the result of adding them.
     */
    flowParts: store.table(noHead, ["jobs", "result"], introduced.jobMaintenance),
    /**
     * Bookkeeping for each large flow: the queues that it creates, and how many children it adds to each parent (keyed
     * by `QUEUE:ID`).
     */
    flowNotes: store.table(varint, ["queue", "parent"], introduced.jobMaintenance),
  };
}

export type Tables = ReturnType<typeof declareTables>;

/**
 * The job queues of one shard (rules J1–J6). `execute` changes them and `answer` reads them. All state is rows in the
 * store, which pages them, hashes their changes and writes their snapshot.
 */
export class JobTable {
  readonly store: RowStore;
  readonly tables: Tables;
  /** Grows with each job that a command visits. It is not part of the state: only differences have a meaning. */
  work = 0;
  /** The `PREFIX:QUEUE` of each queue that a command may have changed. The table's owner reads and clears the set. */
  readonly touched = new Set<string>();

  constructor(readonly deps: JobTableDependencies) {
    this.store = new RowStore(deps);
    this.tables = declareTables(this.store);
  }

  /** What entries do at the present feature level. */
  get rules(): ReplayRules {
    return rulesAt(this.deps.featureLevel);
  }

  /** @param needed a `capability` */
  supports(needed: number): boolean {
    return supports(this.deps.featureLevel, needed);
  }

  /** The lease time at which `runMaintenance` has work. */
  get nextTaskMs(): number | undefined {
    const { tasks } = this.tables;
    return tasks.size === 0 ? undefined : tasks.firstScore({ scope: 0 });
  }

  task<Type extends MaintenanceTask["type"]>(type: Type, id: string): TaskOf<Type> | undefined {
    const head = this.tables.tasks.get(0, id)?.head;
    return head?.type === type ? (head as TaskOf<Type>) : undefined;
  }

  scheduleTask(id: string, head: MaintenanceTask, afterMs: number): void {
    assert(this.rules.runsMaintenance, "a snapshot of this level has no maintenance tasks");
    this.tables.tasks.put({ scope: 0, id, list: "timed", score: this.deps.nowMs + afterMs, head });
  }

  /** Schedules a task that deletes the rows of a removed job or flow, in later log entries. */
  clearLater(scope: number): void {
    assert(scope !== 0, "scope 0 belongs to no job or flow");
    this.scheduleTask(`litter:${scope}`, { type: "litter", scope }, 0);
  }

  /** How full the table is: the higher of `shardFill`, and the used fraction of any job queue's size limit. */
  get fill(): number {
    return Math.max(this.shardFill, this.tables.jobs.largestScopeBytes / (this.deps.jobBoundBytes || Infinity));
  }

  /** The highest used fraction of the shard's limits on jobs, records and bytes. */
  get shardFill(): number {
    const { maxJobs, maxJobRecords, maxKeptJobBytes } = this.deps.limits;
    return Math.max(this.tables.jobs.size / maxJobs, this.records / maxJobRecords, this.store.bytes / maxKeptJobBytes);
  }

  private get records(): number {
    const { jobs, events, lines } = this.tables;
    return this.store.rows - jobs.size - events.size - lines.size;
  }

  /**
   * Prepares the state of a backup for a new cluster: job ids and event numbers continue above `number`. Otherwise a
   * listener would miss events, and would mistake a new job's result for that of a lost job with the same id. The old
   * events are dropped, because differences between event numbers measure bytes, so the numbers must not jump.
   */
  skipNumbersTo(number: number): void {
    const { queues, events } = this.tables;
    for (const queue of queues.range({ scope: 0 }, { limit: Infinity })) {
      queues.update(queue, { ...queue.head, lastId: Math.max(queue.head.lastId, number) });
      events.trim(queue.head.serial, 0, Infinity);
    }
    events.nextNumber(number);
  }

  /** Returns a function that tells whether the work since this call is as much as one entry may do (rule J5). */
  budget(): () => boolean {
    const end = this.work + this.deps.limits.maxJobsPerStep;
    return () => this.work >= end;
  }

  /**
   * Refuses an addition for which the shard has no room (rule J4).
   *
   * @param usesReserve lets work that is under way go on, up to a tenth beyond the limits
   */
  lacksRoom(
    adds: { jobs?: number; records?: number; bytes: number },
    usesReserve = false,
  ): ResultOf<"limit"> | undefined {
    const fraction = usesReserve ? 1.1 : 1;
    const { maxJobs, maxJobRecords, maxKeptJobBytes } = this.deps.limits;
    if (adds.jobs && this.tables.jobs.size + adds.jobs > maxJobs * fraction) return beyond("maxJobs");
    if (this.store.bytes + adds.bytes > maxKeptJobBytes * fraction) return beyond("maxKeptJobBytes");
    if (!adds.records) return undefined;
    return this.records + adds.records > maxJobRecords * fraction ? beyond("maxJobRecords") : undefined;
  }
}

import { answer } from "./answer.ts";
import type { AnswerOf, JobQuery } from "./queries.ts";
import type { JobTable } from "./table.ts";

/** A shard seldom reaches a limit exactly, because it refuses a batch as a whole. */
const FULL = 0.999;

/** The events of one job queue. The difference of two events' numbers is the bytes between them. */
export interface EventRing {
  /** `PREFIX:QUEUE`. */
  readonly queue: string;
  readonly last: number;
  countAfter(number: number): number;
}

export interface IdleScheduler {
  /** `PREFIX:QUEUE`. */
  readonly queue: string;
  readonly id: string;
  /** When its latest job was due, in wall time. */
  readonly dueMs: number;
  readonly iterations: number;
  readonly details: Uint8Array;
}

/** Reads the jobs of a shard as of the last applied entry. Do not keep it, because a restore replaces the table. */
export class JobReader {
  constructor(private readonly table: JobTable) {}

  /** @param nowMs lease time. A node must pass the current time, because the last log entry's time may be old. */
  query<Query extends JobQuery>(
    prefix: string,
    query: Query,
    nowMs: number = this.table.deps.nowMs,
  ): AnswerOf<Query["type"]> {
    return answer(this.table, prefix, query, nowMs) as AnswerOf<Query["type"]>;
  }

  /** Includes the finished jobs that are kept. */
  get count(): number {
    return this.table.tables.jobs.size;
  }

  /** The highest used fraction among the limits on jobs. */
  get fill(): number {
    return this.table.fill;
  }

  /** The size at which a job queue refuses new jobs, or 0 for no limit. */
  get boundBytes(): number {
    return this.table.deps.jobBoundBytes;
  }

  /**
   * For each queue, the times at which its jobs change without a command, where Infinity means never. It visits all
   * queues, which is acceptable because only the in-memory test cluster calls it.
   *
   * @returns `dueMs` in wall time, and the end of the first lock and of the first group's window in lease time
   */
  nextTimes(wallMs: number, nowMs: number): { dueMs: number; lockEndMs: number; windowEndMs: number }[] {
    const { queues, jobs, groups } = this.table.tables;
    return queues.range({ scope: 0 }, { limit: Infinity }).map(({ head: { serial: scope } }) => ({
      dueMs: jobs.firstScore({ scope, list: "delayed", minScore: wallMs + 1 }) ?? Infinity,
      lockEndMs: jobs.firstScore({ scope, list: "active" }) ?? Infinity,
      windowEndMs: groups.firstScore({ scope, list: "ready", minScore: nowMs + 1 }) ?? Infinity,
    }));
  }

  /** The name of the largest job queue, if the shard's own limits leave no room for a batch of jobs. */
  largestOfFullShard(): string | undefined {
    if (this.table.shardFill < FULL) return undefined;
    const { queues, jobs } = this.table.tables;
    const all = queues.range({ scope: 0 }, { limit: Infinity });
    const mostBytes = jobs.largestScopeBytes;
    return all.find(({ head }) => jobs.bytesOf(head.serial) === mostBytes)?.id;
  }

  /**
   * The schedulers that will add no further job, because their latest one has finished or is gone.
   *
   * @param beforeMs only schedulers whose latest job was due by this wall time count
   * @param limit the most schedulers to examine
   */
  idleSchedulers(beforeMs: number, limit: number): IdleScheduler[] {
    const { queues, jobs, schedulers } = this.table.tables;
    if (schedulers.size === 0) return [];
    let left = limit;
    return queues.range({ scope: 0 }, { limit: Infinity }).flatMap(({ id: queue, head: { serial: scope } }) => {
      const rows = schedulers.range({ scope, list: "all", maxScore: beforeMs }, { limit: left, reverse: true });
      left -= rows.length;
      return rows
        .filter(({ head }) => ["completed", "failed", undefined].includes(jobs.get(scope, head.jobId)?.list))
        .map(({ id, score, head }) => ({
          queue,
          id,
          dueMs: score,
          iterations: head.iterations,
          details: head.details,
        }));
    });
  }

  /** The job queues whose events take more than `bytes`. */
  eventRings(bytes: number): EventRing[] {
    const { queues, events } = this.table.tables;
    if (events.bytes <= bytes) return [];
    return queues
      .range({ scope: 0 }, { limit: Infinity })
      .filter(({ head }) => events.bytesOf(head.serial) > bytes)
      .map(({ id, head: { serial } }) => ({
        queue: id,
        last: events.last(serial),
        countAfter: (number) => events.countAfter(serial, number),
      }));
  }
}

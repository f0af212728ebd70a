import { answer } from "./answer.ts";
import type { AnswerOf, JobQuery } from "./queries.ts";
import type { JobTable } from "./table.ts";

/** The events of one job queue. The difference of two events' numbers is the bytes between them. */
export interface EventRing {
  /** `PREFIX:QUEUE`. */
  readonly queue: string;
  readonly last: number;
  countAfter(number: number): number;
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

import type { JobEvent } from "../../../../../core/jobs/events.ts";
import { hashText } from "../../../../../core/kernel/hash-table.ts";
import { nodeLimits } from "../../../../limits.ts";
import type { JobQueue } from "./job-queue.ts";

export type EndEvent = Extract<JobEvent, { event: "completed" | "failed" }>;

export function isEnd(event: JobEvent): event is EndEvent {
  return event.event === "completed" || event.event === "failed";
}

/** Where the jobs of one queue have ended, among the events with numbers above `from` and up to `to`. */
interface Index {
  readonly from: number;
  to: number;
  /** Rising event numbers, by the hash of the job's id, because ids can be long. */
  readonly ends: Map<number, number[]>;
  /** How many numbers it has, plus one for the index itself. */
  size: number;
  /** The read of the next page, which all requests share. */
  reading: Promise<void> | undefined;
}

/**
 * Finds the outcomes of removed jobs in their queues' events. It remembers where the ends are, because a search from
 * each request's own cursor would take quadratic time for a batch of jobs.
 */
export class EndIndex {
  /** By `PREFIX:QUEUE`, the least recently used first. */
  private readonly indexes = new Map<string, Index>();
  private size = 0;

  /** @returns the job's first end after the event `cursor`, unless there is none up to the event `last` */
  async find(queue: JobQueue, id: string, cursor: number, last: number): Promise<EndEvent | undefined> {
    if (cursor >= last) return undefined;
    const index = this.open(queue.key, cursor);
    const hash = hashText(id);
    for (let after = cursor; ;) {
      const number = index.ends.get(hash)?.find((each) => each > after);
      if (number !== undefined) {
        // The event may be another job's, or it may have been trimmed.
        const found = await firstEvent(queue, number - 1);
        if (found === undefined) return undefined;
        if (isEnd(found.event) && found.event.jobId === id) return found.event;
        after = found.number;
      } else if (index.to >= last) return undefined;
      else await (index.reading ??= this.readPage(queue, index, last).finally(() => (index.reading = undefined)));
    }
  }

  /**
   * An index begins at its reader's cursor, which is cheapest for a single job. Once an earlier cursor arrives, it
   * covers all events, so that readers in any order do not keep replacing it. A later cursor skips ahead only if the
   * index is idle, because the readers of a batch arrive before its first page has been read.
   */
  private open(key: string, cursor: number): Index {
    const known = this.indexes.get(key);
    const serves =
      known !== undefined &&
      known.from <= cursor &&
      (known.from === 0 || cursor <= known.to || known.reading !== undefined);
    const from = cursor < (known?.from ?? 0) ? 0 : cursor;
    const index = serves ? known : { from, to: from, ends: new Map(), size: 1, reading: undefined };
    this.forget(key);
    for (const oldest of this.indexes.keys()) {
      if (this.size + index.size <= nodeLimits.maxIndexedJobEnds) break;
      this.forget(oldest);
    }
    // An index that exceeds the limit by itself serves this request for the last time.
    if (index.size > nodeLimits.maxIndexedJobEnds) return index;
    this.indexes.set(key, index);
    this.size += index.size;
    return index;
  }

  private forget(key: string): void {
    this.size -= this.indexes.get(key)?.size ?? 0;
    this.indexes.delete(key);
  }

  /** The query waits for a read barrier, which lets other work run between pages. */
  private async readPage(queue: JobQueue, index: Index, last: number): Promise<void> {
    const { events } = await queue.query({ type: "events", after: index.to });
    for (const { number, event } of events) {
      if (!isEnd(event)) continue;
      index.ends.getOrInsert(hashText(event.jobId), []).push(number);
      index.size++;
      if (this.indexes.get(queue.key) === index) this.size++;
    }
    index.to = events.at(-1)?.number ?? last;
  }
}

/** Needs no read barrier, because the caller's replica has already shown a later event. */
async function firstEvent(queue: JobQueue, after: number): Promise<{ number: number; event: JobEvent } | undefined> {
  if (await queue.hasGuards()) return (await queue.peek({ type: "event", after })).found;
  return (await queue.query({ type: "events", after })).events[0];
}

import { throwIfRefused } from "../../../../../api/errors.ts";
import type { JobEvent } from "../../../../../core/jobs/events.ts";
import type { FoundJob } from "../../../../../core/jobs/search-fields.ts";
import { type CancelSignal, Interrupt } from "../../../../../core/kernel/interrupt.ts";
import { checkFeature } from "../../../../admission.ts";
import { type EndEvent, EndIndex, isEnd } from "./end-index.ts";
import type { JobQueue } from "./job-queue.ts";
import { pause } from "./pause.ts";

/**
 * How often a waiter reads its job even without an event. Cleaning a queue emits no event for each job, and a small
 * event buffer may drop an event before it is read.
 */
const RECHECK_MS = 5_000;

/** The job's current state, or its final event if the job has been removed since it finished. */
type Outcome = (FoundJob & { readonly lastEvent: number }) | EndEvent;

interface Waiter {
  /** The latest event that the listener has seen in which the job finished or was removed. */
  latest: { readonly number: number; readonly event: JobEvent } | undefined;
  /** Wakes the waiting request early. */
  alarm: Interrupt;
}

/** The requests that wait for the jobs of one queue, by job id. */
interface Listener {
  readonly waiters: Map<string, Set<Waiter>>;
  readonly emptied: Interrupt;
  isReading: boolean;
}

/**
 * Requests that wait for a job to finish. One listener reads a queue's events for all of them, so a log entry costs the
 * same however many requests wait. The listener only wakes the requests: each then reads its own job.
 */
export class Outcomes {
  /** By `PREFIX:QUEUE`. Invariant: each listener has a waiter. */
  private readonly listeners = new Map<string, Listener>();
  private readonly ends = new EndIndex();
  private count = 0;

  /**
   * @param after the number of an event that precedes the job's end
   * @returns undefined if neither the job nor its outcome is left
   */
  async wait(
    queue: JobQueue,
    id: string,
    after: number | undefined,
    waitMs: number,
    signal: CancelSignal | undefined,
  ): Promise<Outcome | undefined> {
    const { clock, shards } = queue;
    const untilMs = clock.monotonicMs() + waitMs;
    const waiter: Waiter = { latest: undefined, alarm: new Interrupt() };
    // Register the waiter before the first read, so that no event can fall between the two.
    const listener = waitMs > 0 ? this.join(queue.key, id, waiter) : undefined;
    try {
      for (let cursor = after; ;) {
        const { job, lastEvent } = await queue.query({ type: "job", id });
        if (job === undefined) {
          const { latest } = waiter;
          if (cursor === undefined) return undefined;
          if (latest !== undefined && latest.number > cursor && isEnd(latest.event)) return latest.event;
          return await this.ends.find(queue, id, cursor, lastEvent);
        }
        const restMs = untilMs - clock.monotonicMs();
        const isFinished = job.view.state === "completed" || job.view.state === "failed";
        if (isFinished || listener === undefined || restMs <= 0 || shards.isClosed) return { ...job, lastEvent };
        cursor = lastEvent;
        if (!listener.isReading) void listen(queue, listener, cursor);
        waiter.alarm = new Interrupt();
        if ((waiter.latest?.number ?? 0) <= cursor)
          await pause(clock, Math.min(restMs, RECHECK_MS), signal, waiter.alarm);
      }
    } finally {
      if (listener !== undefined) this.leave(queue.key, listener, id, waiter);
    }
  }

  private join(key: string, id: string, waiter: Waiter): Listener {
    throwIfRefused(checkFeature("maxObservers", this.count));
    const listener = this.listeners.get(key) ?? { waiters: new Map(), emptied: new Interrupt(), isReading: false };
    this.listeners.set(key, listener);
    listener.waiters.set(id, (listener.waiters.get(id) ?? new Set<Waiter>()).add(waiter));
    this.count++;
    return listener;
  }

  private leave(key: string, { waiters, emptied }: Listener, id: string, waiter: Waiter): void {
    this.count--;
    waiters.get(id)?.delete(waiter);
    if (waiters.get(id)?.size === 0) waiters.delete(id);
    if (waiters.size > 0) return;
    this.listeners.delete(key);
    emptied.abort();
  }
}

async function listen(queue: JobQueue, listener: Listener, from: number): Promise<void> {
  const { waiters, emptied } = listener;
  listener.isReading = true;
  try {
    for (let after = from; !emptied.aborted && !queue.shards.isClosed;) {
      const { events, last } = await queue.wait({ type: "events", after }, RECHECK_MS, emptied);
      for (const numbered of events) {
        const { event } = numbered;
        if (!isEnd(event) && event.event !== "removed") continue;
        for (const waiter of waiters.get(event.jobId) ?? []) {
          waiter.latest = numbered;
          waiter.alarm.abort();
        }
      }
      after = Math.max(after, last);
    }
    for (const each of waiters.values()) for (const { alarm } of each) alarm.abort();
  } catch {
    // The error can be ignored. If it persists, each waiter's next read reports it. Otherwise that read starts a new
    // listener.
  } finally {
    listener.isReading = false;
  }
}

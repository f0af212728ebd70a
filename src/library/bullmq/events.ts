import type { IQueueBackend, StreamReadRaw } from "bullmq";
import { toCount, toNonNegativeInteger } from "../../api/job-options/numbers.ts";
import type { JobEvent } from "../../core/jobs/events.ts";
import { limits } from "../../core/kernel/limits.ts";
import { decodeText } from "./convert.ts";
import { requireAtLeast } from "./numbers.ts";
import type { RemoteQueue } from "./remote-queue.ts";

/** How many events `publishEvent` keeps by default, as in BullMQ. */
const DEFAULT_PUBLISHED_EVENTS = 1_000;

/** The methods that publish and read a queue's events, in the form of a Redis stream. */
export class EventStream {
  /** The number of the latest event that this backend knows of. */
  private latest = 0;

  constructor(
    private readonly queue: RemoteQueue,
    private readonly backend: Pick<IQueueBackend, "waitUntilReady">,
  ) {}

  /** Looks up the queue's latest event. Reading from the stream id `$` returns the events after it. */
  async findLatest(): Promise<void> {
    const { session, prefix, name } = this.queue;
    this.latest = (await session.greet(prefix, { type: "events", queue: name, after: undefined })).last;
  }

  async publishEvent(fields: Record<string, string | number>, maxEvents: number): Promise<string> {
    const entry = Object.entries(fields).flat().map(String);
    const keep = toCount(maxEvents) ?? DEFAULT_PUBLISHED_EVENTS;
    return toStreamId(await this.queue.count({ type: "publishEvent", queue: this.queue.name, fields: entry, keep }));
  }

  async trimEvents(maxLength: number): Promise<number> {
    const keep = requireAtLeast(0, "The number of events to keep", maxLength);
    for (let total = 0; ;) {
      const removed = await this.queue.count({ type: "trimEvents", queue: this.queue.name, keep });
      if (removed === 0) return total;
      total += removed;
    }
  }

  /**
   * @param id `$` means the moment at which the backend became ready, not the moment of this call. Otherwise
   * `waitUntilFinished` could miss the event of a job that finishes in between.
   */
  async readEvents(id: string, blockTimeout: number): Promise<StreamReadRaw> {
    await this.backend.waitUntilReady();
    const { latest } = this;
    const { session, name: queue } = this.queue;
    const timeoutMs = toNonNegativeInteger(blockTimeout, limits.maxWaitMs) || limits.maxWaitMs;
    // An id from Redis, or from before a restore, can be higher than any event here, so no event would ever follow it.
    // Clamp it to the latest event.
    const after = id === "$" ? latest : toNonNegativeInteger(parseInt(id), latest);
    const { events, last } = await session.wait(
      this.queue.prefix,
      { type: "events", queue, after },
      timeoutMs,
      session.signal,
    );
    this.latest = events.length === 0 ? last : Math.max(latest, last);
    if (events.length === 0) return null;
    return [
      [this.queue.toKey("events"), events.map(({ number, event }) => [toStreamId(number), toStreamEntry(event)])],
    ];
  }
}

/** Formats an event's number as a Redis stream id. */
function toStreamId(number: number): string {
  return `${number}-0`;
}

function toStreamEntry(event: JobEvent): string[] {
  if (event.event === "custom") return [...event.fields];
  const entry: string[] = [];
  for (const [name, value] of Object.entries<string | number | Uint8Array | undefined>(event)) {
    if (value !== undefined) entry.push(name, typeof value === "object" ? decodeText(value) : String(value));
  }
  return entry;
}

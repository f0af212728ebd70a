import { ByteReader } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import type { Values } from "../machine/fields.ts";
import { type EventPage, matchesKey, newEvents, type readRequest, type StoredEvent } from "./fields.ts";
import { batchAfter } from "./retention.ts";
import type { TopicHead, TopicTable } from "./table.ts";

export type ReadRequest = Values<typeof readRequest>;
type UnfilteredRequest = Omit<ReadRequest, "keys">;

interface Span {
  readonly after: number;
  /** The last position to read. It must not be in the middle of a batch. */
  readonly through: number;
  readonly matches: (key: string) => boolean;
  readonly limit: number;
}

/**
 * Reads a page for a listener (rule E2). `table.isInterrupted` must be false, and this replica must have applied the
 * log up to the event position `after`.
 */
export function readEvents(table: TopicTable, request: ReadRequest): EventPage {
  return readMatching(table, request, (key) => matchesKey(request.keys, key));
}

/** Like {@link readEvents}, with a function in place of the key filters. */
export function readMatching(table: TopicTable, request: UnfilteredRequest, matches: Span["matches"]): EventPage {
  const { lastPosition, resumedAt } = table;
  const head = table.find(request.topic);
  const start = startOf(table, head, request);
  // A position that the shard has not issued is from another cluster, so nothing is known about what followed it.
  if (start > lastPosition) return { events: [], next: lastPosition, hasGap: true, isLast: true };
  const floor = head?.floor ?? table.vanishedFloor;
  const after = Math.max(start, floor);
  // End the page where a restore or recovery may have lost events (see `table.ts`), so that the next page reports the
  // gap at the right position.
  const endsEarly =
    after < resumedAt && head !== undefined && (batchAfter(table, head, after)?.score ?? Infinity) < resumedAt;
  const through = endsEarly ? resumedAt - 1 : lastPosition;
  const { limit } = request;
  const { events, next } =
    head === undefined ? { events: [], next: through } : scan(table, head, { after, through, matches, limit });
  return { events, next, hasGap: start < floor || (start < resumedAt && !endsEarly), isLast: next === lastPosition };
}

function startOf(table: TopicTable, head: TopicHead | undefined, { from, after }: UnfilteredRequest): number {
  if (from === "position") return after;
  const oldest = from === "start" && head !== undefined ? batchAfter(table, head, head.floor) : undefined;
  return oldest === undefined ? table.lastPosition : oldest.score - oldest.head.size.events;
}

/** Collects the matching events of a span, up to one step's work (rule D10). `next` is the last position examined. */
export function scan(table: TopicTable, head: TopicHead, span: Span): { events: StoredEvent[]; next: number } {
  const events: StoredEvent[] = [];
  let next = span.after;
  let foundBytes = 0;
  let scannedBytes = 0;
  for (let steps = 0; steps < limits.maxTopicStep && scannedBytes < limits.maxSearchStepBytes; steps++) {
    const batch = batchAfter(table, head, next);
    if (batch === undefined || batch.score > span.through) return { events, next: Math.max(next, span.through) };
    const { size, wallMs } = batch.head;
    let position = batch.score - size.events;
    for (const { key, body } of newEvents.read(new ByteReader(table.tables.batches.body(batch)))) {
      if (++position <= next) continue;
      if (events.length === span.limit || foundBytes >= limits.maxEventPageBytes) return { events, next };
      next = position;
      if (!span.matches(key)) continue;
      events.push({ position, key, body, publishedAtMs: wallMs });
      foundBytes += body.length + key.length;
    }
    scannedBytes += size.bytes;
  }
  return { events, next };
}

import { ByteWriter } from "../kernel/bytes.ts";
import type { PublishedMessage } from "../queue/results.ts";
import { DEFAULT_TOPIC_SETTINGS, type NewEvent, newEvents, type UniqueEvent } from "./fields.ts";
import { backlogAfter, batchAfter, lowestCursor, openTopic, saveTopic, settingsOf } from "./retention.ts";
import type { TopicHead, TopicLimit, TopicTable } from "./table.ts";

/** About the memory that a batch's row takes. It counts as stored bytes, so that tiny events are bounded too. */
const ROW_BYTES = 100;
/**
 * A subscription counts as lagging only if its oldest undelivered event is this old. Delivery is normally far faster.
 */
const DELIVERY_MS = 1_000;
const scratch = new ByteWriter();

/** Appends all events or none (rule E1). @returns the position of the first, or the limit that refuses them */
export function appendEvents(
  table: TopicTable,
  topic: string,
  events: readonly NewEvent[],
  wallMs: number,
): number | TopicLimit | "topicMaxBytes" {
  const { limits, nowMs } = table.deps;
  const { batches } = table.tables;
  scratch.reset();
  newEvents.write(scratch, events);
  const size = { events: events.length, bytes: scratch.length + ROW_BYTES };
  if (batches.size >= limits.maxTopicBatches) return "maxTopicBatches";
  if (batches.bytes + size.bytes > limits.maxShardTopicBytes) return "maxShardTopicBytes";
  const head = openTopic(table, topic);
  if (head === undefined) return "maxTopics";
  if (isFull(table, head, size.bytes)) return "topicMaxBytes";

  const last = table.takePositions(events.length, wallMs);
  const before = head.published;
  const batch = { size, before, leaseTimeMs: nowMs, wallMs };
  batches.put({ scope: head.serial, id: String(last), list: "all", score: last, head: batch, body: scratch.written() });
  const published = { events: before.events + size.events, bytes: before.bytes + size.bytes };
  // Keep the topic for at least the default retention, even if its own is shorter. Deleting a topic raises the
  // shard-wide `vanishedFloor`. Doing so sooner could pass the position of a listener on another topic, and that
  // listener would be told of a gap that does not exist.
  const keepUntilMs = nowMs + DEFAULT_TOPIC_SETTINGS.retentionMs;
  saveTopic(table, topic, { ...head, last, keepUntilMs, published });
  table.touched.add(topic);
  return last - events.length + 1;
}

/**
 * Like {@link appendEvents}, but skips each event whose dedupe id the topic has seen within its window. Duplicates need
 * no room, so the retry of a publish is not refused.
 *
 * @returns for each event its position, or that of the event which it repeats
 */
export function appendUniqueEvents(
  table: TopicTable,
  topic: string,
  events: readonly UniqueEvent[],
  wallMs: number,
): PublishedMessage[] | TopicLimit | "topicMaxBytes" {
  const { limits, nowMs } = table.deps;
  const { ids } = table.tables;
  const { dedupeWindowMs } = settingsOf(table.find(topic));
  const fresh: UniqueEvent[] = [];
  /** The index in `fresh` of the event that brings each new id. */
  const newIds = new Map<string, number>();
  const places = events.map((event) => {
    const id = event.dedupeId === undefined ? undefined : `${topic.length}:${topic}${event.dedupeId}`;
    const row = id === undefined ? undefined : ids.get(0, id);
    if (row !== undefined && row.score > nowMs) return { position: row.head, index: 0, duplicate: true };
    const earlier = id === undefined ? undefined : newIds.get(id);
    if (earlier !== undefined) return { index: earlier, duplicate: true };
    if (id !== undefined && dedupeWindowMs > 0) newIds.set(id, fresh.length);
    return { index: fresh.push(event) - 1, duplicate: false };
  });
  if (ids.size + newIds.size > limits.maxDedupeIds) return "maxDedupeIds";
  const first = fresh.length === 0 ? 0 : appendEvents(table, topic, fresh, wallMs);
  if (typeof first !== "number") return first;
  for (const [id, index] of newIds) ids.set(0, id, "all", nowMs + dedupeWindowMs, first + index);
  return places.map(({ position, index, duplicate }) => ({ message: position ?? first + index, duplicate }));
}

/**
 * A topic makes room by dropping old events, except those that a subscription still needs. So it is full only if a
 * lagging subscription's backlog would exceed `maxBytes` (rule E3).
 */
function isFull(table: TopicTable, head: TopicHead, addedBytes: number): boolean {
  const cursor = lowestCursor(table, head);
  const oldest = batchAfter(table, head, cursor);
  if (oldest === undefined || table.deps.nowMs - oldest.head.leaseTimeMs < DELIVERY_MS) return false;
  return backlogAfter(table, head, cursor).bytes + addedBytes > settingsOf(head).maxBytes;
}

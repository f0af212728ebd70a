import { ByteWriter } from "../kernel/bytes.ts";
import { DEFAULT_TOPIC_SETTINGS, type NewEvent, newEvents } from "./fields.ts";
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
 * A topic makes room by dropping old events, except those that a subscription still needs. So it is full only if a
 * lagging subscription's backlog would exceed `maxBytes` (rule E3).
 */
function isFull(table: TopicTable, head: TopicHead, addedBytes: number): boolean {
  const cursor = lowestCursor(table, head);
  const oldest = batchAfter(table, head, cursor);
  if (oldest === undefined || table.deps.nowMs - oldest.head.leaseTimeMs < DELIVERY_MS) return false;
  return backlogAfter(table, head, cursor).bytes + addedBytes > settingsOf(head).maxBytes;
}

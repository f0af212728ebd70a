import { type Backlog, DEFAULT_TOPIC_SETTINGS, NEVER, type TopicSettings } from "./fields.ts";
import { type Batch, keptBytes, sweepTimeMs, type TopicHead, type TopicTable } from "./table.ts";

const NOTHING = { events: 0, bytes: 0 };

export function settingsOf(head: TopicHead | undefined): TopicSettings {
  return head?.settings ?? DEFAULT_TOPIC_SETTINGS;
}

/**
 * Returns the record of an existing or a new topic. A new record is not stored until {@link saveTopic}.
 *
 * @returns undefined if the shard has no room for a new topic
 */
export function openTopic(table: TopicTable, topic: string): TopicHead | undefined {
  const known = table.find(topic);
  if (known !== undefined || table.tables.topics.size >= table.deps.limits.maxTopics) return known;
  const floor = table.vanishedFloor;
  const serial = table.store.nextSerial();
  return { serial, floor, last: floor, keepUntilMs: 0, published: NOTHING, dropped: NOTHING, settings: undefined };
}

/** The highest position up to which no subscription needs the topic's events any more. */
export function lowestCursor({ tables }: TopicTable, { serial }: TopicHead): number {
  return tables.subscriptions.firstScore({ scope: serial }) ?? NEVER;
}

/** The first batch that has an event after the position. */
export function batchAfter({ tables }: TopicTable, { serial, last }: TopicHead, position: number): Batch | undefined {
  return position >= last ? undefined : tables.batches.first({ scope: serial, list: "all", minScore: position + 1 });
}

export function backlogAfter(table: TopicTable, head: TopicHead, cursor: number): Backlog {
  const batch = batchAfter(table, head, cursor);
  if (batch === undefined) return { ...NOTHING, oldestAtMs: undefined };
  const { size, before, wallMs } = batch.head;
  const passed = Math.max(0, size.events - (batch.score - cursor));
  const { events, bytes } = head.published;
  return { events: events - before.events - passed, bytes: bytes - before.bytes, oldestAtMs: wallMs };
}

/**
 * Stores a topic after any change. It first drops the batches that are too old or too many, unless a subscription
 * needs them (rule E3), and it deletes a topic that has nothing left.
 *
 * @param budget the most batches to drop (rule D10). The topic stays due if it has more
 * @returns the number of dropped batches
 */
export function saveTopic(
  table: TopicTable,
  topic: string,
  given: TopicHead,
  budget = table.deps.limits.maxTopicStep,
): number {
  const { topics, batches, subscriptions } = table.tables;
  const { nowMs } = table.deps;
  const scope = given.serial;
  const cursor = lowestCursor(table, given);
  let head = given;
  let count = 0;
  let oldest = batchAfter(table, head, head.floor);
  while (oldest !== undefined && count < budget && dropTimeMs(head, oldest, cursor) <= nowMs) {
    const { before, size } = oldest.head;
    const dropped = { events: before.events + size.events, bytes: before.bytes + size.bytes };
    head = { ...head, floor: oldest.score, dropped };
    count += 1;
    oldest = batchAfter(table, head, head.floor);
  }
  if (count > 0) batches.deleteFirst({ scope }, count);
  const isSubscribed = subscriptions.firstScore({ scope }) !== undefined;
  const vanishesAtMs = isSubscribed || head.settings !== undefined ? NEVER : head.keepUntilMs;
  if (oldest === undefined && vanishesAtMs <= nowMs) {
    table.vanishedFloor = Math.max(table.vanishedFloor, head.floor);
    topics.delete(0, topic);
    table.sizes?.delete(topic);
  } else {
    const dueMs = oldest === undefined ? vanishesAtMs : dropTimeMs(head, oldest, cursor);
    const score = dueMs <= nowMs ? nowMs : sweepTimeMs(dueMs);
    topics.put({ scope: 0, id: topic, list: isSubscribed ? "subscribed" : "plain", score, head });
    table.sizes?.set(topic, keptBytes(head));
  }
  return count;
}

/** The lease time from which a topic may drop its oldest batch. */
function dropTimeMs(head: TopicHead, oldest: Batch, cursor: number): number {
  if (oldest.score > cursor) return NEVER;
  const { retentionMs, maxBytes } = settingsOf(head);
  const isTooLarge = keptBytes(head) > maxBytes && oldest.score < head.last;
  return isTooLarge ? 0 : oldest.head.leaseTimeMs + retentionMs;
}

/** Applies the retention of the topics that are due and expires dedupe ids, up to one log entry's work budget. */
export function expireTopics(table: TopicTable): void {
  const { topics, ids } = table.tables;
  let budget = table.deps.limits.maxTopicStep;
  ids.deleteFirst({ scope: 0, list: "all", maxScore: table.deps.nowMs }, budget);
  for (const list of ["subscribed", "plain"] as const) {
    while (budget > 0) {
      const due = topics.first({ scope: 0, list, maxScore: table.deps.nowMs });
      if (due === undefined) break;
      budget -= 1 + saveTopic(table, due.id, due.head, budget);
    }
  }
}

/**
 * Changes the given settings. Settings equal to the defaults are not stored, so that such a topic is still deleted once
 * it is unused.
 */
export function configureTopic(
  table: TopicTable,
  topic: string,
  changes: { readonly [Name in keyof TopicSettings]?: number | undefined },
): TopicSettings | "maxTopics" {
  const head = openTopic(table, topic);
  if (head === undefined) return "maxTopics";
  const current = settingsOf(head);
  const settings = {
    retentionMs: changes.retentionMs ?? current.retentionMs,
    maxBytes: changes.maxBytes ?? current.maxBytes,
    dedupeWindowMs: changes.dedupeWindowMs ?? current.dedupeWindowMs,
  };
  const names = Object.keys(settings) as (keyof TopicSettings)[];
  const isDefault = names.every((name) => settings[name] === DEFAULT_TOPIC_SETTINGS[name]);
  saveTopic(table, topic, { ...head, settings: isDefault ? undefined : settings });
  return settings;
}

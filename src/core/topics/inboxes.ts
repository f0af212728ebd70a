/*
 * An inbox is the half of a subscription that is stored in its queue's shard: see `subscriptions.ts`.
 *
 * Its `id` is never reused, so a late delivery meant for an earlier inbox of the same queue and topic is refused. Its
 * `version` rises with each subscribe, so a late removal does not delete an inbox that is in use again. Deleting a
 * queue *closes* its inboxes. A closed inbox stays until the topic's shard has ended the subscription.
 */
import type { Range } from "../rows/rows.ts";
import { hashText } from "../kernel/hash-table.ts";
import type { Values } from "../machine/fields.ts";
import type { inboxFields } from "./fields.ts";
import type { SubscriptionKey } from "./subscriptions.ts";
import type { InboxHead, TopicLimit, TopicTable } from "./table.ts";

export type Inbox = Values<typeof inboxFields>;

export const MISSING_INBOX: Inbox = { state: "missing", id: 0, version: 0, mark: 0 };

export function findInbox({ tables }: TopicTable, key: SubscriptionKey): Inbox {
  const row = tables.inboxes.get(0, idOf(key));
  if (row === undefined) return MISSING_INBOX;
  const { id, version, mark } = row.head;
  return { state: row.list, id, version, mark };
}

/** Creates the inbox (the queue's side of a subscription) or raises its version. A closed inbox is left unchanged. */
export function openInbox(table: TopicTable, key: SubscriptionKey, wallMs: number): Inbox | TopicLimit {
  const { inboxes } = table.tables;
  const { maxSubscriptionsPerQueue, maxShardSubscriptions } = table.deps.limits;
  const known = findInbox(table, key);
  if (known.state === "closed") return known;
  if (known.state === "missing") {
    if (inboxes.count(rangeOf(key.queue)) >= maxSubscriptionsPerQueue) return "maxSubscriptionsPerQueue";
    if (inboxes.size >= maxShardSubscriptions) return "maxShardSubscriptions";
  }
  // Take the id and version from the counter of event positions. Positions follow the wall clock, so even a shard that
  // has lost log entries does not issue the same one twice.
  const version = table.takePositions(1, wallMs);
  const { topic, queue } = key;
  const head = { queue, topic, id: known.id || version, version, mark: known.mark };
  inboxes.put({ scope: 0, id: idOf(key), list: "open", score: scoreOf(queue), head });
  return findInbox(table, key);
}

export function setMark({ tables }: TopicTable, key: SubscriptionKey, { id, version, mark }: Inbox): void {
  tables.inboxes.update({ scope: 0, id: idOf(key) }, { queue: key.queue, topic: key.topic, id, version, mark });
}

export function removeInbox(table: TopicTable, key: SubscriptionKey, version: number): void {
  if (findInbox(table, key).version === version) table.tables.inboxes.delete(0, idOf(key));
}

export function closeInboxes({ tables: { inboxes } }: TopicTable, queue: string): void {
  if (inboxes.size === 0) return;
  for (const row of inboxes.range(rangeOf(queue), { limit: Infinity })) {
    if (row.head.queue === queue) inboxes.move(row, "closed");
  }
}

export function closedInboxes({ tables: { inboxes } }: TopicTable, limit: number): InboxHead[] {
  return inboxes.size === 0 ? [] : inboxes.range({ scope: 0, list: "closed" }, { limit }).map(({ head }) => head);
}

function idOf({ queue, topic }: SubscriptionKey): string {
  return `${queue.length}:${queue}${topic}`;
}

/** All inboxes of a queue get the same score, so that one range read finds them. */
function scoreOf(queue: string): number {
  return hashText(queue) >>> 0;
}

function rangeOf(queue: string): Range<"open"> {
  return { scope: 0, list: "open", minScore: scoreOf(queue), maxScore: scoreOf(queue) };
}

/*
 * A subscription copies a topic's events into a queue, which may be in another shard, exactly once (rule E4). It has
 * two halves. The topic's shard keeps the filter and a *cursor*, and retains every event after the cursor. The queue's
 * shard keeps an *inbox* with a *mark*: the position of the last event that has entered the queue.
 *
 * Delivery has two steps. The leader of the topic's shard sends the events after the cursor, and the inbox skips those
 * up to its mark. The leader then advances the cursor. Both steps are idempotent, so any leader may repeat either after
 * any delay. Only the first step adds to the latency from a publish to a worker.
 */
import { limits } from "../kernel/limits.ts";
import { matchesKey, NEVER, type StoredEvent } from "./fields.ts";
import { scan } from "./read.ts";
import { openTopic, saveTopic } from "./retention.ts";
import type { Period, SubscriptionHead, TopicHead, TopicLimit, TopicTable } from "./table.ts";

export interface SubscriptionKey {
  readonly topic: string;
  readonly queue: string;
}

/** Identifies the inbox that a subscription feeds, which is its state in the queue's shard: see `inboxes.ts`. */
type Binding = Pick<SubscriptionHead, "inbox" | "version">;

export interface Subscription extends SubscriptionHead {
  readonly queue: string;
  readonly cursor: number;
}

export function subscriptionsOf(table: TopicTable, head: TopicHead): Subscription[] {
  const rows = table.tables.subscriptions.range({ scope: head.serial }, { limit: Infinity });
  return rows.map((row) => ({ ...row.head, queue: row.id, cursor: row.score }));
}

export function findSubscription(table: TopicTable, head: TopicHead, queue: string): Subscription | undefined {
  const row = table.tables.subscriptions.get(head.serial, queue);
  return row && { ...row.head, queue, cursor: row.score };
}

/** Whether the queue has unsubscribed and needs no further event. Only its inbox remains to be removed. */
export function isFinished({ periods }: Subscription): boolean {
  return periods.length === 0;
}

/**
 * Starts a subscription, or changes its filter for the events that are published from now on.
 *
 * @param keys if undefined, the call only binds an existing subscription to another inbox
 * @param isGrouped the subscription's `groupByKey`, which also applies to its backlog
 */
export function subscribe(
  table: TopicTable,
  { topic, queue }: SubscriptionKey,
  given: Binding,
  keys: readonly string[] | undefined,
  isGrouped: boolean,
): TopicLimit | undefined {
  const { subscriptions } = table.tables;
  const { maxSubscriptionsPerTopic, maxShardSubscriptions, maxFilterChanges } = table.deps.limits;
  const head = openTopic(table, topic);
  if (head === undefined) return "maxTopics";
  const known = findSubscription(table, head, queue);
  if (known === undefined) {
    if (keys === undefined) return undefined;
    if (subscriptions.count({ scope: head.serial }) >= maxSubscriptionsPerTopic) return "maxSubscriptionsPerTopic";
    if (subscriptions.size >= maxShardSubscriptions) return "maxShardSubscriptions";
  }
  let periods = known?.periods ?? [];
  const current = periods.find(({ through }) => through === NEVER);
  if (keys !== undefined && current?.keys.join() !== keys.join()) {
    if (periods.length > maxFilterChanges) return "maxFilterChanges";
    periods = [...endedAt(periods, head.last), { after: head.last, through: NEVER, keys }];
  }
  const { inbox, version } = bindingOf(known, given);
  const cursor = known === undefined || isFinished(known) ? head.last : known.cursor;
  const groupByKey = keys === undefined ? known?.groupByKey === true : isGrouped;
  saveSubscription(table, head, { queue, inbox, version, periods, cursor, groupByKey });
  changed(table, topic, head);
  return undefined;
}

/**
 * Picks the newer of two references to the queue's inbox. Concurrent subscribes may reach the topic's shard and the
 * queue's shard in different orders.
 */
function bindingOf(known: Subscription | undefined, given: Binding): Binding {
  if (known === undefined || given.version > known.version) return given;
  // A command to remove the finished subscription's inbox may be in flight, and would delete the record of which events
  // the queue has received. So bind to an id that no inbox has. The leader must then reopen the inbox before it
  // delivers, which raises the inbox's version and turns that removal into a no-op.
  return isFinished(known) ? { inbox: NEVER, version: known.version } : known;
}

/**
 * Ends a subscription: at once with `dropsBacklog`, and otherwise after the topic's current events have been delivered.
 *
 * @returns whether the queue was subscribed
 */
export function unsubscribe(table: TopicTable, { topic, queue }: SubscriptionKey, dropsBacklog: boolean): boolean {
  const head = table.find(topic);
  const known = head && findSubscription(table, head, queue);
  if (head === undefined || known === undefined || isFinished(known)) return false;
  saveSubscription(table, head, { ...known, periods: dropsBacklog ? [] : endedAt(known.periods, head.last) });
  changed(table, topic, head);
  return true;
}

/** Records that the queues have all their events up to these positions, so that the topic may drop them. */
export function advance(
  table: TopicTable,
  topic: string,
  cursors: readonly { readonly queue: string; readonly through: number }[],
): void {
  const head = table.find(topic);
  if (head === undefined) return;
  for (const { queue, through } of cursors) {
    const known = findSubscription(table, head, queue);
    const cursor = Math.min(through, head.last);
    if (known !== undefined && cursor > known.cursor) saveSubscription(table, head, { ...known, cursor });
  }
  changed(table, topic, head);
}

/** Forgets a subscription, if `isOver` holds for it. */
export function forget(
  table: TopicTable,
  { topic, queue }: SubscriptionKey,
  isOver: (known: Subscription) => boolean,
): void {
  const head = table.find(topic);
  const known = head && findSubscription(table, head, queue);
  if (head === undefined || known === undefined || !isOver(known)) return;
  table.tables.subscriptions.delete(head.serial, queue);
  changed(table, topic, head);
}

/**
 * The events that a queue must get next.
 *
 * @param sent the position up to which the caller knows that the queue has its events
 * @returns undefined if all of the topic's events have been examined. Otherwise `next` is the last position examined
 */
export function nextDelivery(
  table: TopicTable,
  head: TopicHead,
  { periods, cursor }: Subscription,
  sent: number,
): { events: StoredEvent[]; next: number } | undefined {
  const done = Math.max(sent, cursor);
  const period = periods.find(({ through }) => through > done);
  if (period === undefined || done >= head.last) return undefined;
  const span = { after: Math.max(done, period.after), through: Math.min(period.through, head.last) };
  const matches = (key: string): boolean => matchesKey(period.keys, key);
  return scan(table, head, { ...span, matches, limit: limits.maxPublishMessages });
}

function endedAt(periods: readonly Period[], position: number): Period[] {
  return periods.map((period) => ({ ...period, through: Math.min(period.through, position) }));
}

/**
 * Stores the subscription without the filter periods that its cursor has passed. A finished subscription gets the score
 * `NEVER`, so that the topic retains no event for it.
 */
function saveSubscription(table: TopicTable, { serial }: TopicHead, subscription: Subscription): void {
  const { queue, inbox, version, cursor, groupByKey } = subscription;
  const periods = subscription.periods.filter(({ after, through }) => through > Math.max(cursor, after));
  const score = Math.max(cursor, periods[0]?.after ?? NEVER);
  const head = { inbox, version, periods, groupByKey };
  table.tables.subscriptions.put({ scope: serial, id: queue, list: "all", score, head });
}

function changed(table: TopicTable, topic: string, head: TopicHead): void {
  saveTopic(table, topic, head);
  table.touched.add(topic);
}

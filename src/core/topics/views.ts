import { DEFAULT_TOPIC_SETTINGS, NEVER, type SubscriptionView, type TopicView } from "./fields.ts";
import { backlogAfter, lowestCursor, settingsOf } from "./retention.ts";
import { isFinished, subscriptionsOf } from "./subscriptions.ts";
import type { TopicHead, TopicTable } from "./table.ts";

/** An unknown topic appears empty. */
export function viewTopic(
  table: TopicTable,
  topic: string,
  head: TopicHead | undefined = table.find(topic),
): TopicView {
  if (head === undefined) {
    const backlog = { events: 0, bytes: 0, oldestAtMs: undefined };
    return { topic, settings: DEFAULT_TOPIC_SETTINGS, events: 0, bytes: 0, published: 0, subscriptions: 0, backlog };
  }
  const { published, dropped, serial } = head;
  return {
    topic,
    settings: settingsOf(head),
    events: published.events - dropped.events,
    bytes: published.bytes - dropped.bytes,
    published: published.events,
    subscriptions: table.tables.subscriptions.count({ scope: serial, list: "all", maxScore: NEVER - 1 }),
    backlog: backlogAfter(table, head, lowestCursor(table, head)),
  };
}

/** By queue. */
export function viewSubscriptions(table: TopicTable, topic: string): SubscriptionView[] {
  const head = table.find(topic);
  if (head === undefined) return [];
  return subscriptionsOf(table, head)
    .filter((subscription) => !isFinished(subscription))
    .map(({ queue, periods, cursor }) => ({
      queue,
      keys: periods.at(-1)?.keys ?? [],
      isEnding: periods.at(-1)?.through !== NEVER,
      backlog: backlogAfter(table, head, cursor),
    }))
    .sort((a, b) => (a.queue < b.queue ? -1 : 1));
}

export interface TopicListing {
  readonly prefix: string;
  readonly after: string;
  readonly limit: number;
  /** Leaves out the topics without a subscription, which are often far more. */
  readonly isSubscribed: boolean;
  /** The largest come first. Otherwise the order is that of the names' code units. */
  readonly isBySize: boolean;
}

export function listTopics(table: TopicTable, listing: TopicListing): TopicView[] {
  const { prefix, after, isSubscribed } = listing;
  const found = table.tables.topics
    .range({ scope: 0, list: isSubscribed ? "subscribed" : undefined }, { limit: Infinity })
    .filter(({ id }) => id > after && id.startsWith(prefix))
    .map(({ id, head }) => ({ topic: id, bytes: head.published.bytes - head.dropped.bytes, head }));
  return firstListed(found, listing).map(({ topic, head }) => viewTopic(table, topic, head));
}

/** Sorts the topics in place, and returns those that the listing has room for. */
export function firstListed<Item extends Pick<TopicView, "topic" | "bytes">>(
  topics: Item[],
  { limit, isBySize }: TopicListing,
): Item[] {
  return topics.sort((a, b) => (isBySize && b.bytes - a.bytes) || (a.topic < b.topic ? -1 : 1)).slice(0, limit);
}

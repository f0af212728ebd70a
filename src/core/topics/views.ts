import { ChurnMap } from "../kernel/churn.ts";
import { DEFAULT_TOPIC_SETTINGS, NEVER, type SubscriptionView, type TopicView } from "./fields.ts";
import { backlogAfter, lowestCursor, settingsOf } from "./retention.ts";
import { isFinished, subscriptionsOf } from "./subscriptions.ts";
import { keptBytes, type TopicHead, type TopicTable } from "./table.ts";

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
    bytes: keptBytes(head),
    published: published.events,
    subscriptions: table.tables.subscriptions.count({ scope: serial, list: "all", maxScore: NEVER - 1 }),
    backlog: backlogAfter(table, head, lowestCursor(table, head)),
  };
}

/** Sorted by the queue's name. */
export function viewSubscriptions(table: TopicTable, topic: string): SubscriptionView[] {
  const head = table.find(topic);
  if (head === undefined) return [];
  return subscriptionsOf(table, head)
    .filter((subscription) => !isFinished(subscription))
    .map(({ queue, periods, cursor, groupByKey }) => ({
      queue,
      keys: periods.at(-1)?.keys ?? [],
      groupByKey,
      isEnding: periods.at(-1)?.through !== NEVER,
      backlog: backlogAfter(table, head, cursor),
    }))
    .sort((a, b) => (a.queue < b.queue ? -1 : 1));
}

export interface TopicListing {
  readonly prefix: string;
  readonly after: string;
  readonly limit: number;
  /** Leaves out the topics without a subscription, which are often the large majority. */
  readonly isSubscribed: boolean;
  /** If true, the largest topics come first. Otherwise topics are sorted by name, in code-unit order. */
  readonly isBySize: boolean;
}

type Listed = Pick<TopicView, "topic" | "bytes">;

/** Scans all topics, but sorts only the candidates for the first `limit` results. */
export function listTopics(table: TopicTable, listing: TopicListing): TopicView[] {
  const { prefix, after, limit, isSubscribed } = listing;
  let found: Listed[] = [];
  let last: Listed | undefined;
  const sizes = isSubscribed
    ? readSizes(table, "subscribed")
    : (table.sizes ??= new ChurnMap(readSizes(table))).entries();
  for (const [topic, bytes] of sizes) {
    if (topic <= after || !topic.startsWith(prefix)) continue;
    const listed = { topic, bytes };
    if (last !== undefined && compare(listed, last, listing) > 0) continue;
    if (found.push(listed) < 2 * limit) continue;
    found = firstListed(found, listing);
    last = found.at(-1);
  }
  return firstListed(found, listing).map(({ topic }) => viewTopic(table, topic));
}

/** Sorts the topics in place, and returns those that the listing has room for. */
export function firstListed<Item extends Listed>(topics: Item[], listing: TopicListing): Item[] {
  return topics.sort((a, b) => compare(a, b, listing)).slice(0, listing.limit);
}

function compare(a: Listed, b: Listed, { isBySize }: TopicListing): number {
  return (isBySize && b.bytes - a.bytes) || (a.topic < b.topic ? -1 : 1);
}

function readSizes({ tables }: TopicTable, list?: "subscribed"): [topic: string, bytes: number][] {
  const rows = tables.topics.range({ scope: 0, list }, { limit: Infinity });
  return rows.map(({ id, head }) => [id, keptBytes(head)]);
}

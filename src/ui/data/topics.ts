import type { Caller } from "../../library/client/caller.ts";
import type { Output } from "../../library/client/operations.ts";
import { HISTORY_READ } from "./feed.ts";
import { PAGE_ROWS } from "./items/scanners.ts";
import type { View } from "./live.ts";
import { whyNotGranted } from "./rights.ts";

export type TopicStats = Output<"topics.stats">;
export type TopicEvent = Output<"topics.read">["events"][number];

export interface EventPage {
  readonly events: readonly TopicEvent[];
  /** The `after` cursor of the next page, or undefined if this page reaches the topic's end. */
  readonly next: string | undefined;
  readonly hasGap: boolean;
}

interface EventQuery {
  readonly topic: string;
  /** Keys and prefixes, separated by commas. An empty text matches all events. */
  readonly keys: string;
  readonly after: string | undefined;
}

/**
 * Explains why topics are unavailable, without sending a request. The node would refuse that request at every poll, and
 * count each refusal.
 *
 * @param topic without it, a grant for any topic is enough
 * @returns undefined if the cluster can have topics, and the token may see them
 */
export function whyNoTopics({ hasQueuesInRedis, token }: View, topic?: string): string | undefined {
  if (hasQueuesInRedis) return "Topics need the embedded queue store, and this cluster keeps its queues in Redis.";
  return whyNotGranted(token, "topics", topic);
}

/**
 * Reads until a page is full, oldest first. One reply may not fill it, because a node limits the events and bytes that
 * it examines.
 */
export async function* findEvents(caller: Caller, { topic, keys, after }: EventQuery): AsyncIterable<EventPage> {
  const key =
    keys
      .trim()
      .replace(/\s*,\s*/g, ",")
      .replace(/,$/, "") || "*";
  let page: EventPage = { events: [], next: after, hasGap: false };
  do {
    const start = page.next === undefined ? "start" : Number(page.next);
    const limit = PAGE_ROWS - page.events.length;
    const { events, next, more, gap } = await caller.call(
      "topics.read",
      { topic, key, after: start, limit },
      HISTORY_READ,
    );
    page = { events: [...page.events, ...events], next: more ? String(next) : undefined, hasGap: page.hasGap || gap };
    yield page;
  } while (page.next !== undefined && page.events.length < PAGE_ROWS);
}

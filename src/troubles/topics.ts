import type { Output } from "../library/client/operations.ts";
import { bytes, duration, percent, plural } from "../api/text/figures.ts";
import { NO_OBSTACLES, type Obstacles, refusalsOf } from "./obstacles.ts";
import { OLD_BACKLOG_MS, sentences, type Trouble } from "./trouble.ts";

export type Topic = Omit<Output<"topics.stats">, "subscriptions">;

export interface TopicFacts {
  readonly obstacles: Obstacles;
  /** The subscribed queue that is furthest behind. */
  readonly slowest?: { readonly queue: string; readonly isFull: boolean } | undefined;
}

/** The alert `MufakatTopicNearLimit` uses the same fraction. */
const NEARLY_FULL = 0.8;
/** A topic refuses nothing while its backlog is younger than this (rule E3). */
const DELIVERY_MS = 1_000;
/** About what a topic stores beyond the data and keys, for a request and for each event. */
const OVERHEAD_BYTES = { request: 100, event: 4 };

/**
 * Looks at the subscriptions' backlog and not at the topic's size. A topic drops old events to make room, unless a
 * subscription still needs them.
 */
export function topicTroubles(
  topic: Topic,
  { obstacles, slowest }: TopicFacts = { obstacles: NO_OBSTACLES },
): Trouble[] {
  const { topic: name, backlog_events: events, backlog_bytes: used, backlog_age_ms: oldestMs } = topic;
  if (oldestMs < DELIVERY_MS) return [];
  const fill = used / topic.max_bytes;
  const cause = slowest && `Queue ${slowest.queue} is ${slowest.isFull ? "full" : "furthest behind"}.`;
  const found = (kind: Trouble["kind"], weight: number, ...parts: string[]): Trouble[] => [
    { kind, subsystem: "topics", name, weight, detail: sentences(...parts, cause) },
  ];
  const share = `A subscription's backlog takes ${percent(fill)} of the limit.`;
  const room = topic.max_bytes - used;
  if (used / events > room) return found("full", fill, "Publishes are refused.", share);
  const [refusal] = refusalsOf(obstacles, "topics", name);
  if (refusal && refusal.bytes + OVERHEAD_BYTES.request + OVERHEAD_BYTES.event * refusal.items > room)
    return found("full", fill, `A publish of ${bytes(refusal.bytes)} was refused.`, share);
  if (fill > NEARLY_FULL) return found("nearly_full", fill, share);
  if (oldestMs < OLD_BACKLOG_MS) return [];
  const held = `The topic holds ${plural(events, "event")} for a subscription, the oldest for ${duration(oldestMs)}.`;
  return found("backlog", oldestMs, held);
}

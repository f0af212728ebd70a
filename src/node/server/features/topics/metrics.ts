import { ageMs } from "../../../../core/queue/views.ts";
import type { TopicView } from "../../../../core/topics/fields.ts";
import type { TopicTable } from "../../../../core/topics/table.ts";
import { listTopics } from "../../../../core/topics/views.ts";
import { labels, type SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";

/** What this node has served since it started. */
export interface TopicCounters {
  published: number;
  read: number;
  gaps: number;
}

interface MetricSources {
  readonly shards: readonly HostedShard[];
  readonly counters: TopicCounters;
  readonly waitingReads: () => number;
  readonly wallMs: () => number;
  /** The most topics that get their own metric series. */
  readonly limit: number;
}

const fillOf = ({ backlog, settings }: TopicView): number => backlog.bytes / settings.maxBytes;

/** Only a shard's leader reports its topics, as with queues. */
export function topicMetrics({ shards, counters, waitingReads, wallMs, limit }: MetricSources): SubsystemMetrics {
  return {
    text(page, mayShow) {
      const tables = shards.filter((shard) => shard.leads()).map((shard) => shard.machine.topics);
      const sum = (read: (table: TopicTable) => number): number =>
        tables.reduce((total, table) => total + read(table), 0);
      page.addAll([
        [
          "mufakat_topics",
          "gauge",
          "Topics in the shards that this node leads.",
          sum((table) => table.tables.topics.size),
        ],
        [
          "mufakat_topics_bytes",
          "gauge",
          "Bytes of the events that those topics keep.",
          sum((table) => table.tables.batches.bytes),
        ],
        [
          "mufakat_topic_events_published_total",
          "counter",
          "Events whose publish this node has confirmed.",
          counters.published,
        ],
        ["mufakat_topic_events_read_total", "counter", "Events that this node has sent to listeners.", counters.read],
        ["mufakat_topic_gaps_total", "counter", "Replies that told a listener of a gap.", counters.gaps],
        ["mufakat_topic_waiting_reads", "gauge", "Reads that wait for an event on this node.", waitingReads()],
      ]);
      const listing = { prefix: "", after: "", limit: Infinity, isSubscribed: true, isBySize: false };
      const fullest = (limit === 0 ? [] : tables.flatMap((table) => listTopics(table, listing)))
        .sort((a, b) => fillOf(b) - fillOf(a))
        .slice(0, limit)
        .filter(({ topic }) => mayShow(topic, "topics"));
      const add = (name: string, help: string, read: (view: TopicView) => number): void =>
        page.add(
          name,
          "gauge",
          help,
          fullest.map((view) => [labels({ topic: view.topic }), read(view)]),
        );
      add(
        "mufakat_topic_backlog_events",
        "Events that the topic holds for its slowest subscription.",
        ({ backlog }) => backlog.events,
      );
      add(
        "mufakat_topic_backlog_age_seconds",
        "Age of the oldest of those events, or 0.",
        ({ backlog }) => (ageMs(backlog.oldestAtMs, wallMs()) ?? 0) / 1000,
      );
      add(
        "mufakat_topic_fill_ratio",
        "The fraction of `max_bytes` that those events take. Near 1, the topic refuses publishes.",
        fillOf,
      );
    },
  };
}

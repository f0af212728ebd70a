import { listTopics } from "../../../api/topics.ts";
import type { Output } from "../../../library/client/operations.ts";
import type { CliContext } from "../../context.ts";
import { allPages } from "../../support/cluster/cluster-client.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { fieldFlag } from "../../support/definition/flags.ts";
import { shortDuration, tableText } from "../../support/streams/output.ts";
import { columns } from "../queue/inspect.ts";
import { callTopics, topicParameter } from "./requests.ts";

type Statistics = Output<"topics.stats">;
type Backlog = Pick<Statistics, "backlog_events" | "backlog_bytes" | "backlog_age_ms">;

const PAGE = 500;
const BACKLOG_HEAD = ["backlog", "backlog bytes", "oldest"];

export const statsCommand = clientCommand({
  brief: "Show a topic's size, settings and subscriptions",
  details: [
    "A queue's backlog is the events that the topic holds for it. The topic refuses publishes when a backlog reaches " +
      "its max bytes. An unknown topic appears empty.",
  ],
  args: [topicParameter],
  async run(context, topic) {
    const statistics = await callTopics(context, "topics.stats", { topic });
    context.print(statistics, () => statisticsText(context, statistics));
  },
});

export const topicLsCommand = clientCommand({
  brief: "List topics",
  details: ["The backlog is that of the subscribed queue that is furthest behind."],
  flags: { prefix: fieldFlag(listTopics, "prefix", "List only names with this prefix", "PREFIX") },
  async run(context) {
    const { prefix } = context.flags;
    const pages = await allPages((after = "") => callTopics(context, "topics.list", { prefix, after, limit: PAGE }));
    const topics = pages.flatMap((page) => page.topics);
    context.print({ topics }, () => topicsText(context, topics));
  },
});

export function settingRows({
  retention_ms,
  max_bytes,
  dedupe_window_ms: windowMs,
}: Omit<Output<"topics.configure">, "topic">): Record<string, string | number> {
  const window = windowMs !== undefined && { dedupe_window: shortDuration(windowMs) };
  return { retention: shortDuration(retention_ms), max_bytes, ...window };
}

function statisticsText(context: CliContext, statistics: Statistics): string {
  const { topic, events, bytes, published, subscriptions } = statistics;
  const figures = columns({ topic, events, bytes, published, ...settingRows(statistics) });
  if (subscriptions.length === 0) return `${figures}\nno queue is subscribed\n`;
  const rows = subscriptions.map((each) => [
    each.queue,
    each.keys.join(),
    ...backlogCells(each),
    [each.group_by_key === true && "grouped by key", each.ending && "ending"].filter(Boolean).join(", "),
  ]);
  return `${figures}\n${tableText(context, ["queue", "keys", ...BACKLOG_HEAD, ""], rows)}`;
}

function topicsText(context: CliContext, topics: Output<"topics.list">["topics"]): string {
  if (topics.length === 0) return "found no topic\n";
  const rows = topics.map((each) => [
    each.topic,
    ...[each.events, each.bytes, each.subscription_count].map(String),
    ...backlogCells(each),
  ]);
  return tableText(context, ["topic", "events", "bytes", "queues", ...BACKLOG_HEAD], rows);
}

function backlogCells({ backlog_events: events, backlog_bytes: bytes, backlog_age_ms: ageMs }: Backlog): string[] {
  return [String(events), String(bytes), events === 0 ? "" : shortDuration(ageMs)];
}

import type { VNode } from "preact";
import { limits } from "../../core/kernel/limits.ts";
import type { Output } from "../../library/client/operations.ts";
import { topicTroubles } from "../../troubles/topics.ts";
import { HISTORY_READ } from "../data/feed.ts";
import { useInterval, useView } from "../data/hooks.ts";
import { TICK_MS } from "../data/live.ts";
import { linkTo, type Place } from "../data/place.ts";
import { useSlowReading } from "../data/scan.ts";
import { whyNoTopics } from "../data/topics.ts";
import { bytes, count, duration, exact, searchedName } from "../format.ts";
import { TroubleBadges } from "../parts/troubles.tsx";
import { Card, Loaded, Name, Notice } from "../parts/layout.tsx";
import { type Column, Search, Switch, Table, usePaging } from "../parts/table.tsx";

const COLUMNS: readonly Column<Output<"topics.list">["topics"][number]>[] = [
  [
    "Topic",
    (row) => (
      <>
        <a href={linkTo({ page: "topics", name: row.topic })}>
          <Name text={row.topic} />
        </a>{" "}
        <TroubleBadges troubles={topicTroubles(row)} />
      </>
    ),
  ],
  ["Kept events", ({ events }) => count(events), "end"],
  ["Size", (row) => bytes(row.bytes), "end"],
  ["Retention", (row) => exact(row.retention_ms), "end"],
  ["Subscriptions", (row) => count(row.subscription_count), "end"],
  ["Backlog", (row) => count(row.backlog_events), "end"],
  ["Oldest", (row) => duration(row.backlog_age_ms || undefined), "end"],
];

export function TopicsPage({ place }: { place: Place }): VNode {
  const reason = whyNoTopics(useView());
  return reason === undefined ? <TopicList place={place} /> : <Notice tone="plain">{reason}</Notice>;
}

function TopicList({ place }: { place: Place }): VNode {
  const subscribed = place.state === "subscribed";
  const prefix = searchedName(place.q);
  const { after, buttons } = usePaging("topics");
  const input = { prefix, after, subscribed, limit: limits.overviewRows };
  const reading = useSlowReading((caller) => caller.call("topics.list", input, HISTORY_READ), {
    subject: input,
    revision: useInterval(TICK_MS),
  });
  const empty =
    prefix || subscribed || after
      ? "No topic matches."
      : "There are no topics now. Try: mufakat topic publish news '{}'";
  const tools = (
    <>
      <Switch place={place} state="subscribed">
        With subscriptions
      </Switch>
      <Search label="Name starts with" place={place} />
    </>
  );
  return (
    <Card title="Topics by name" note="The backlog is that of the subscription that is furthest behind" tools={tools}>
      <Loaded from={reading}>
        {({ topics }) => <Table rows={topics} columns={COLUMNS} keyOf={({ topic }) => topic} empty={empty} />}
      </Loaded>
      {buttons(reading.value?.next)}
    </Card>
  );
}

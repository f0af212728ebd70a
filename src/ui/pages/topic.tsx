import type { VNode } from "preact";
import { inspectTopic } from "../../troubles/check.ts";
import { POLL } from "../data/feed.ts";
import { useLastValue, usePointed, useReading, useView } from "../data/hooks.ts";
import { TICK_MS } from "../data/live.ts";
import type { Place } from "../data/place.ts";
import { isGranted } from "../data/rights.ts";
import { useScan } from "../data/scan.ts";
import { findEvents, type TopicEvent, type TopicStats, whyNoTopics } from "../data/topics.ts";
import { bytes, clockTime, count, duration, exact, percent, plural, searchedName } from "../format.ts";
import { Action } from "../parts/actions.tsx";
import { Breadcrumbs } from "../parts/breadcrumbs.tsx";
import { Troubles } from "../parts/troubles.tsx";
import { Badge, Card, Empty, Loaded, Name, Notice, Payload, ReadFailure, Stats } from "../parts/layout.tsx";
import { QueueLimits, TopicLimits } from "../parts/limits.tsx";
import { QueueLink } from "../parts/sqs.tsx";
import { type Column, Few, Search, Table, usePaging } from "../parts/table.tsx";

type Subscription = TopicStats["subscriptions"][number];

const EVENT_COLUMNS: readonly Column<TopicEvent>[] = [
  ["Key", ({ key }) => (key === undefined ? "–" : <Name text={key} />)],
  ["Data", ({ data }) => <Payload text={data.text} />],
  ["Published", (event) => clockTime(event.published_at_ms), "end"],
  ["Position", ({ position }) => position, "end"],
];

export function TopicPage({ queue: topic, place }: { queue: string; place: Place }): VNode {
  const reason = whyNoTopics(useView(), topic);
  return (
    <>
      <Breadcrumbs page="topics" queue={topic}>
        {reason === undefined && <TopicLimits name={topic} />}
      </Breadcrumbs>
      {reason === undefined ? <Topic topic={topic} place={place} /> : <Notice tone="plain">{reason}</Notice>}
    </>
  );
}

function Topic({ topic, place }: { topic: string; place: Place }): VNode {
  const { caller } = useView();
  const reading = useReading(() => caller.call("topics.stats", { topic }, POLL), [topic]);
  const stats = useLastValue(reading);
  return (
    <>
      <ReadFailure error={reading.error} hasFigures={stats !== undefined} />
      {stats && (
        <>
          <Troubles
            of={["topics", topic]}
            inspect={async (deps) => inspectTopic(deps, await deps.call("topics.stats", { topic }))}
          />
          <Stats
            items={[
              ["Kept events", count(stats.events), `of ${count(stats.published)} published`],
              ["Size", bytes(stats.bytes), `of at most ${bytes(stats.max_bytes)}`],
              ["Backlog", percent(stats.backlog_bytes / stats.max_bytes), "of the size limit"],
              ["Retention", exact(stats.retention_ms), `the dedupe window is ${exact(stats.dedupe_window_ms)}`],
            ]}
          />
          <Subscriptions stats={stats} />
          <Events stats={stats} place={place} />
        </>
      )}
    </>
  );
}

function Subscriptions({ stats: { topic, subscriptions } }: { stats: TopicStats }): VNode {
  const { token } = useView();
  const columns: Column<Subscription>[] = [
    [
      "Queue",
      ({ queue, ending, group_by_key: isGrouped }) => (
        <>
          {isGranted(token, "queues", queue) ? <QueueLink queue={queue} /> : <Name text={queue} />}{" "}
          {isGrouped && <Badge>Grouped by key</Badge>} {ending && <Badge tone="warn">Ending</Badge>}
        </>
      ),
    ],
    ["Keys", ({ keys }) => <Few items={keys} show={(key) => <Name text={key} />} />],
    ["Backlog", (row) => count(row.backlog_events), "end"],
    ["Size", (row) => bytes(row.backlog_bytes), "end"],
    ["Oldest", (row) => duration(row.backlog_age_ms || undefined), "end"],
    ["Actions", (row) => <Repairs topic={topic} subscription={row} />, "end"],
  ];
  return (
    <Card
      title="Subscriptions"
      note="A backlog stays while its queue is full or unreachable, so look at the queue first"
    >
      <Table rows={subscriptions} columns={columns} keyOf={({ queue }) => queue} empty="No queue is subscribed." />
    </Card>
  );
}

function Repairs({ topic, subscription }: { topic: string; subscription: Subscription }): VNode {
  const { queue, ending, backlog_events: backlog } = subscription;
  const shared = { subject: `${topic} → ${queue}`, needsGrant: ["queues", queue], isDestructive: true } as const;
  return (
    <>
      {subscription.backlog_age_ms > TICK_MS && <QueueLimits name={queue} label="Change queue limits" />}
      {!ending && (
        <Action
          {...shared}
          label="Unsubscribe"
          needs="writer"
          consequence="The queue gets no event that is published from now on. It still gets its backlog, which stays in the topic until then."
          run={async (caller) => {
            await caller.call("topics.unsubscribe", { topic, queue });
            return "Unsubscribed the queue.";
          }}
        />
      )}
      <Action
        {...shared}
        label="Drop backlog"
        confirmLabel={ending ? "Drop backlog" : "Drop and unsubscribe"}
        needs="operator"
        consequence={`The queue never gets its backlog (now ${plural(backlog, "event")}), and its subscription ends. It gets later events only if you subscribe it again.`}
        run={async (caller) => {
          await caller.call("topics.unsubscribe", { topic, queue, drop_backlog: true });
          return "Dropped the backlog, and ended the subscription.";
        }}
      />
    </>
  );
}

function Events({ stats: { topic, events: kept, published }, place }: { stats: TopicStats; place: Place }): VNode {
  const keys = searchedName(place.q);
  const { after, buttons } = usePaging("events");
  const [isPointed, pointerHandlers] = usePointed();
  const query = { topic, keys, after };
  const scan = useScan((caller) => findEvents(caller, query), {
    subject: query,
    // Refresh only the unfiltered first page. A filter may scan the whole topic. A later page's events may have
    // expired, and the node would count each read of them as a listener that has missed events.
    revision: keys === "" && after === undefined ? `${published} ${kept}` : undefined,
    isHeld: isPointed,
  });
  const empty = keys
    ? "No kept event has such a key."
    : after
      ? "No later event is kept."
      : "The topic keeps no event.";
  const search = <Search label="Key, or prefix*" place={place} />;
  return (
    <Card title="Kept events" note="Oldest first" tools={search}>
      {after !== undefined && scan.value?.hasGap && (
        <Notice tone="warn">The topic no longer has all events between the previous page and this one.</Notice>
      )}
      <div {...pointerHandlers}>
        <Loaded from={scan}>
          {({ events }) =>
            events.length === 0 && scan.isRunning ? (
              <Empty>Searching…</Empty>
            ) : (
              <Table rows={events} columns={EVENT_COLUMNS} keyOf={({ position }) => position} empty={empty} />
            )
          }
        </Loaded>
      </div>
      {buttons(scan.isRunning ? undefined : scan.value?.next)}
    </Card>
  );
}

/** The cards of a queue's page that show how it is served: its workers, settings and schedules. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Output } from "../../library/client/operations.ts";
import { limits } from "../../core/kernel/limits.ts";
import { POLL } from "../data/feed.ts";
import { useInterval, useReading, useView } from "../data/hooks.ts";
import { clockTime, count, exact, plural } from "../format.ts";
import { Badge, Card, ClientName, type Fact, Facts, Loaded, Name, Payload } from "./layout.tsx";
import { readQueueLimits } from "./limits.tsx";
import { QueueLink } from "./sqs.tsx";
import { type Column, Table } from "./table.tsx";

type Worker = Output<"queues.workers">["workers"][number];
type Schedule = Output<"schedules.list">["schedules"][number];

const FIRST_WORKERS = 6;
const SHOWN_SOURCES = 10;
/** A worker is marked as silent after this long without a report. A healthy one reports every `workerReportMs`. */
const SILENT_MS = 1.25 * limits.workerReportMs;
/** Settings and schedules are polled slowly, because settings rarely change and a schedule's data can be large. */
const SLOW_POLL_MS = 5_000;

const WORKER_COLUMNS: readonly Column<Worker>[] = [
  [
    "Worker",
    ({ name, stopping, last_seen_ms: ageMs }) => (
      <>
        <ClientName text={name} /> {stopping && <Badge>Stopping</Badge>}{" "}
        {ageMs > SILENT_MS && <Badge tone="warn">Silent</Badge>}
      </>
    ),
  ],
  ["Holds", (worker) => `${count(worker.in_flight)} of ${count(worker.capacity)}`, "end"],
  ["Last seen", ({ last_seen_ms: ageMs }) => `${Math.floor(ageMs / 1000)} s ago`, "end"],
];

/** @param receivers the number of requests that wait for a message, including those of clients that are not listed */
export function Workers({ queue, receivers }: { queue: string; receivers: number | undefined }): VNode {
  const { caller } = useView();
  const [shown, setShown] = useState(FIRST_WORKERS);
  const reading = useReading(() => caller.call("queues.workers", { queue }, POLL), [queue]);
  const empty = receivers
    ? `No named worker, but ${plural(receivers, "request")} waiting for a message. Plain receives give no name.`
    : "No worker has reported lately. Plain receives are not listed.";
  return (
    <Card title="Workers" note="The messages that each holds, running or prefetched" isHalf>
      <Loaded from={reading}>
        {(reply) => (
          <>
            <Table
              rows={reply.workers.slice(0, shown)}
              columns={WORKER_COLUMNS}
              keyOf={({ subscription }) => subscription}
              empty={empty}
            />
            {reply.workers.length > shown ? (
              <div class="row pager">
                <button onClick={() => setShown(4 * shown)}>{count(reply.workers.length - shown)} more…</button>
              </div>
            ) : (
              reply.truncated && <p class="muted">The queue has more workers than are listed.</p>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

/** The queues whose dead letters move to this queue. Only an SQS queue can have such sources. */
export function useSources(queue: string, isSqs: boolean): readonly string[] {
  const { caller } = useView();
  const read = async () => (isSqs ? caller.call("queues.settings", { queue, include: "sources" }, POLL) : undefined);
  return useReading(read, [queue, isSqs], useInterval(SLOW_POLL_MS)).value?.source_queues ?? [];
}

export function Settings({ queue, sources }: { queue: string; sources: readonly string[] }): VNode {
  const { caller } = useView();
  const reading = useReading(() => readQueueLimits(caller, queue), [queue], useInterval(SLOW_POLL_MS));
  return (
    <Card title="Settings" note="Change the limits above, and the rest with mufakat queue settings" isHalf>
      <Loaded from={reading}>
        {([settings, figures]) => (
          <Facts
            items={[
              ...describeSettings(settings),
              describeBounds(figures),
              ...deadLetterLinks(settings.dead_letter_queue, sources),
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function describeSettings(settings: Output<"queues.settings">): Fact[] {
  const { max_deliveries: deliveries, max_in_flight: inFlight, rate_limit: rate, expires_ms: expiresMs } = settings;
  const firstDelayMs = Math.min(settings.backoff_ms, settings.max_backoff_ms);
  return [
    ["Visibility timeout", exact(settings.visibility_ms)],
    ["Dead letter after", deliveries === 0 ? "Never" : plural(deliveries, "failure")],
    [
      "Retry delay",
      firstDelayMs === 0 ? "None" : `${exact(firstDelayMs)}, doubling up to ${exact(settings.max_backoff_ms)}`,
    ],
    ["Messages in flight", inFlight === 0 ? "No limit" : `At most ${count(inFlight)}`],
    ["Rate limit", rate === 0 ? "No limit" : `${count(rate)} per ${exact(settings.rate_interval_ms)}`],
    ["Messages expire", describeExpiry(expiresMs, settings.retention_ms ?? 0)],
    ["Dedupe window", settings.dedupe_window_ms === 0 ? "None" : exact(settings.dedupe_window_ms)],
  ];
}

function describeBounds({ max_messages: messages = 0, max_bytes: bytes = 0 }: Output<"queues.stats">): Fact {
  const bounds = [messages > 0 && plural(messages, "message"), bytes > 0 && plural(bytes, "byte")].filter(Boolean);
  return ["Full at", bounds.length === 0 ? "No limit" : bounds.join(" or ")];
}

/** Describes whichever comes first: expiry, which dead-letters a message, or SQS retention, which drops it. */
function describeExpiry(expiresMs: number, retentionMs: number): string {
  if (retentionMs > 0 && (expiresMs === 0 || retentionMs < expiresMs)) return `Dropped after ${exact(retentionMs)}`;
  return expiresMs === 0 ? "Never" : `After ${exact(expiresMs)}`;
}

function deadLetterLinks(target: string | undefined, sources: readonly string[]): Fact[] {
  const facts: Fact[] = [];
  if (target !== undefined) facts.push(["Dead-letter queue", <QueueLink queue={target} />]);
  if (sources.length === 0) return facts;
  const links = (
    <>
      {sources.slice(0, SHOWN_SOURCES).map((source) => (
        <div key={source}>
          <QueueLink queue={source} />
        </div>
      ))}
      {sources.length > SHOWN_SOURCES && `and ${count(sources.length - SHOWN_SOURCES)} more`}
    </>
  );
  return [...facts, ["Holds the dead letters of", links]];
}

const SCHEDULE_COLUMNS: readonly Column<Schedule>[] = [
  ["Schedule", ({ schedule }) => <Name text={schedule} />],
  [
    "Fires",
    ({ cron, zone, every_ms: everyMs, overlap }) => (
      <>
        {everyMs === undefined ? <Name text={`${cron} (${zone})`} /> : `Every ${exact(everyMs)}`}
        {overlap === "skip" && <p class="muted">unless its last message waits or runs</p>}
      </>
    ),
  ],
  ["Data", ({ data }) => <Payload text={data.text} />],
  [
    "Last tick",
    ({ fired_at_ms: atMs, skipped = 0 }) => (
      <>
        {clockTime(atMs)}
        {skipped > 0 && (
          <p>
            <Badge tone="warn">{count(skipped)} skipped</Badge>
          </p>
        )}
      </>
    ),
    "end",
  ],
  ["Next tick", (schedule) => clockTime(schedule.next_at_ms), "end"],
];

export function Schedules({ queue }: { queue: string }): VNode {
  const { caller } = useView();
  const reading = useReading(() => caller.call("schedules.list", { queue }, POLL), [queue], useInterval(SLOW_POLL_MS));
  if (reading.value?.schedules.length === 0) return <Card title="Schedules" note="This queue has none" />;
  return (
    <Card title="Schedules" note="Ticks are shown in this browser's time zone">
      <Loaded from={reading}>
        {({ schedules }) => <Table rows={schedules} columns={SCHEDULE_COLUMNS} keyOf={({ schedule }) => schedule} />}
      </Loaded>
    </Card>
  );
}

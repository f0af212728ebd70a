/** The cards of a job queue's page that show how it is served: its workers, limits and schedulers. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Output } from "../../library/client/operations.ts";
import { useInterval, useReading, useView } from "../data/hooks.ts";
import { listSchedulers, type Scheduler } from "../data/items/schedulers.ts";
import type { JobQueue } from "../../troubles/jobs.ts";
import { bytes, clockTime, count, duration, exact, plural, shortName } from "../format.ts";
import { Action } from "./actions.tsx";
import { Badge, Card, ClientName, Facts, Loaded, Name, Payload, when } from "./layout.tsx";
import { type Column, Table, usePaging } from "./table.tsx";

type Stats = Output<"jobs.stats">;

const FIRST_WORKERS = 6;
const SLOW_POLL_MS = 5_000;

export function JobQueueBadges({ queue }: { queue: JobQueue | undefined }): VNode {
  return (
    <>
      {queue?.paused && <Badge tone="warn">Paused</Badge>} {queue?.no_worker && <Badge tone="warn">No worker</Badge>}{" "}
      {queue?.full && <Badge tone="warn">Full</Badge>}
    </>
  );
}

export function JobWorkers({ stats: { workers, worker_count: total } }: { stats: Stats }): VNode {
  const [shown, setShown] = useState(FIRST_WORKERS);
  const rows = workers.slice(0, shown).map((worker, at) => ({ ...worker, at }));
  const columns: Column<(typeof rows)[number]>[] = [
    ["Worker", ({ name }) => (name ? <ClientName text={name} /> : <span class="muted">Unnamed</span>)],
    ["Process", ({ client }) => (client ? <ClientName text={client} /> : "–")],
  ];
  return (
    <Card
      title="Workers"
      note={`${plural(total, "worker")}. One that has crashed stays listed for up to a minute.`}
      isHalf
    >
      <Table rows={rows} columns={columns} keyOf={({ at }) => at} empty="No worker takes jobs from this queue." />
      {workers.length > shown && (
        <div class="row pager">
          <button onClick={() => setShown(4 * shown)}>{count(workers.length - shown)} more…</button>
        </div>
      )}
    </Card>
  );
}

export function JobLimits({ stats }: { stats: Stats }): VNode {
  const { concurrency, rate_limit: rate, rate_limited_ms: limitedMs, max_bytes: maxBytes } = stats;
  return (
    <Card title="Limits" note="For all workers together. A worker's own concurrency and limiter are not shown." isHalf>
      <Facts
        items={[
          ["Active jobs", concurrency === undefined ? "No limit" : `At most ${count(concurrency)}`],
          ["Rate limit", rate === undefined ? "No limit" : `${count(rate.max)} per ${exact(rate.duration_ms)}`],
          ["Rate-limited", limitedMs > 0 && <Badge tone="warn">For another {duration(limitedMs)}</Badge>],
          ["Size", bytes(stats.bytes)],
          ["Full at", maxBytes === 0 ? "No limit" : bytes(maxBytes)],
        ]}
      />
    </Card>
  );
}

export function Schedulers({ queue }: { queue: string }): VNode {
  const { caller } = useView();
  const { after, buttons } = usePaging("schedulers");
  const reading = useReading(() => listSchedulers(caller, queue, after), [queue, after], useInterval(SLOW_POLL_MS));
  if (reading.value?.total === 0) return <Card title="Schedulers" note="This queue has none" />;
  return (
    <Card title="Schedulers" note="Times are shown in this browser's time zone">
      <Loaded from={reading}>
        {({ schedulers }) => (
          <Table rows={schedulers} columns={schedulerColumns(queue)} keyOf={({ scheduler }) => scheduler} />
        )}
      </Loaded>
      {buttons(reading.value?.next)}
    </Card>
  );
}

function schedulerColumns(queue: string): Column<Scheduler>[] {
  const remove = ({ scheduler }: Scheduler): VNode => (
    <Action
      label="Remove"
      subject={`The scheduler ${scheduler} of ${queue}`}
      needs="writer"
      isDestructive
      consequence="It adds no further job, until an application sets it again. Its next job is removed if it is still delayed."
      run={async (caller) => {
        await caller.call("jobs.removeScheduler", { queue, scheduler });
        return `Removed the scheduler ${shortName(scheduler, 100)}.`;
      }}
    />
  );
  return [
    ["Scheduler", ({ scheduler }) => <Name text={scheduler} />],
    [
      "Runs",
      ({ cron, zone, every_ms: everyMs, end_at_ms: endMs }) => (
        <>
          {cron === undefined ? `Every ${exact(everyMs)}` : <Name text={zone ? `${cron} (${zone})` : cron} />}
          {endMs !== undefined && <p class="muted">until {clockTime(endMs)}</p>}
        </>
      ),
    ],
    ["Job", ({ name, data }) => <Payload text={`${name} ${data.text}`} />],
    ["Jobs added", ({ iterations, limit }) => count(iterations) + (limit ? ` of ${count(limit)}` : ""), "end"],
    ["Next job", ({ hasEnded, next_at_ms: atMs }) => (hasEnded ? <Badge>Ended</Badge> : when(atMs)), "end"],
    ["Actions", remove, "end"],
  ];
}

import type { VNode } from "preact";
import { unlessGone } from "../../core/kernel/thrown.ts";
import type { Output } from "../../library/client/operations.ts";
import { HISTORY_READ } from "../data/feed.ts";
import { useInterval } from "../data/hooks.ts";
import { type Job, JOB_STATES, percentOf } from "../data/items/jobs.ts";
import { isReasonInTrace, tracesByAttempt } from "../data/items/traces.ts";
import { TICK_MS } from "../data/live.ts";
import { linkTo } from "../data/place.ts";
import { useSlowReading } from "../data/scan.ts";
import { count, duration } from "../format.ts";
import { Breadcrumbs } from "../parts/breadcrumbs.tsx";
import { Code, Json } from "../parts/code.tsx";
import { Flow } from "../parts/flow.tsx";
import { StateBadge } from "../parts/items/rows.tsx";
import { JobActions } from "../parts/job-actions.tsx";
import { Card, Empty, type Fact, Facts, Loaded, Name, when } from "../parts/layout.tsx";
import { usePaging } from "../parts/table.tsx";

const LOG_ROWS = 1_000;

export function JobPage({ queue: name, id }: { queue: string; id: string }): VNode {
  const reading = useSlowReading(
    async (caller) => {
      const found = await caller.call("jobs.get", { queue: name, id }, HISTORY_READ).catch(unlessGone);
      return found === undefined || "removed" in found ? null : found;
    },
    { subject: [name, id], revision: useInterval(TICK_MS) },
  );
  const found = reading.value;
  const queue = found?.queue ?? name;
  return (
    <>
      <Breadcrumbs
        page="jobs"
        queue={queue}
        item={`${found?.name ?? ""} #${id}`.trim()}
        badges={found && <StateBadge {...JOB_STATES[found.state]} />}
      >
        {found && <JobActions queue={queue} job={found} />}
      </Breadcrumbs>
      <Loaded from={reading}>
        {(job) =>
          job === null ? (
            <Empty>The queue has no such job. It may have been removed, by hand or by the queue's retention.</Empty>
          ) : (
            <JobCards queue={queue} job={job} />
          )
        }
      </Loaded>
    </>
  );
}

function JobCards({ queue, job }: { queue: string; job: Job }): VNode {
  const { id, result, progress } = job;
  return (
    <>
      <Failures job={job} />
      <div class="stack half">
        <Card title="Data">
          <Json text={job.data.text} />
        </Card>
        {result && (
          <Card title="Result">
            <Json text={result.text} />
          </Card>
        )}
        {progress && percentOf(job) === undefined && (
          <Card title="Progress">
            <Json text={progress.text} />
          </Card>
        )}
        <Logs queue={queue} id={id} />
      </div>
      <div class="stack half">
        <Card title="Details">
          <Facts items={factsOf(job)} />
        </Card>
        <Card title="Options" note="With BullMQ's names, and durations in ms">
          <Json text={job.options.text} />
        </Card>
      </div>
      <Flow current={{ queue, id }} />
    </>
  );
}

function Failures({ job }: { job: Job }): VNode | null {
  const { state, reason } = job;
  const traces = tracesByAttempt(job);
  if (reason === undefined && traces.length === 0) return null;
  return (
    <Card title={state === "failed" ? "Error" : "Earlier failures"}>
      {reason !== undefined && !isReasonInTrace(job) && <Code text={reason} />}
      {traces.map(({ title, text }, at) => (
        <details key={traces.length - at} class="trace" open={at === 0}>
          <summary>{title}</summary>
          <Code text={text} />
        </details>
      ))}
    </Card>
  );
}

function factsOf(job: Job): Fact[] {
  const { started_at_ms: startedMs, finished_at_ms: finishedMs, parent } = job;
  const name = (text: string | undefined): VNode | undefined => (text === undefined ? undefined : <Name text={text} />);
  const percent = percentOf(job);
  return [
    ["Added", when(job.added_at_ms)],
    ["Due", when(job.due_at_ms)],
    ["Last started", when(startedMs)],
    ["Finished", when(finishedMs)],
    ["Ran for", startedMs !== undefined && finishedMs !== undefined && duration(Math.max(0, finishedMs - startedMs))],
    [
      "Progress",
      percent !== undefined && (
        <>
          <progress aria-label="Progress" max={100} value={percent} /> {count(percent)}%
        </>
      ),
    ],
    ["Attempts", `${count(job.attempts_made)} of ${count(Math.max(job.attempts, job.attempts_made))}`],
    ["Stalls", job.stalls > 0 && count(job.stalls)],
    ["Priority", job.priority > 0 && count(job.priority)],
    ["Worker", name(job.worker)],
    ["Group", name(job.group)],
    ["Scheduler", name(job.scheduler)],
    ["Deduplication id", name(job.deduplication_id)],
    [
      "Parent",
      parent && <a href={linkTo({ page: "jobs", name: parent.queue, id: parent.id })}>{name(`#${parent.id}`)}</a>,
    ],
  ];
}

function Logs({ queue, id }: { queue: string; id: string }): VNode {
  const { after, buttons } = usePaging("logs");
  const reading = useSlowReading(
    (caller): Promise<Output<"jobs.logs">> =>
      caller.call("jobs.logs", { queue, id, after, limit: LOG_ROWS }, HISTORY_READ),
    { subject: [queue, id, after], revision: useInterval(TICK_MS) },
  );
  if (reading.value?.total === 0) return <Card title="Logs" note="The job has logged nothing" />;
  return (
    <Card title="Logs" note={reading.value ? `${count(reading.value.total)} in all, the oldest first` : ""}>
      <Loaded from={reading}>{({ rows }) => <Code text={rows.join("\n")} />}</Loaded>
      {buttons(reading.value?.next)}
    </Card>
  );
}

import type { VNode } from "preact";
import { inspectJobQueue } from "../../troubles/check.ts";
import { POLL } from "../data/feed.ts";
import { useLastValue, useReading, useView } from "../data/hooks.ts";
import { jobSource } from "../data/items/jobs.ts";
import type { Place } from "../data/place.ts";
import { Action } from "../parts/actions.tsx";
import { Breadcrumbs } from "../parts/breadcrumbs.tsx";
import { Troubles } from "../parts/troubles.tsx";
import { ItemBrowser } from "../parts/items/browser.tsx";
import { JobLimits, JobQueueBadges, JobWorkers, Schedulers } from "../parts/job-setup.tsx";
import { Empty, ReadFailure } from "../parts/layout.tsx";
import { EndRateLimit, JobPaceLimits, JobSizeLimit } from "../parts/limits.tsx";
import { QueueHistory } from "../pictures/queue-history.tsx";

/** A shorter wait is over before the user could end it. */
const LONG_RATE_LIMIT_MS = 5_000;

export function JobQueuePage({ queue: name, place }: { queue: string; place: Place }): VNode {
  const { caller } = useView();
  const reading = useReading(() => caller.call("jobs.stats", { queue: name }, POLL), [name]);
  const stats = useLastValue(reading);
  const queue = stats?.queue ?? name;
  return (
    <>
      <Breadcrumbs page="jobs" queue={queue} badges={<JobQueueBadges queue={stats} />}>
        {stats?.exists && (
          <>
            <Pause queue={queue} isPaused={stats.paused} />
            <JobPaceLimits stats={stats} />
            <JobSizeLimit name={queue} />
            {stats.rate_limited_ms > LONG_RATE_LIMIT_MS && <EndRateLimit queue={queue} />}
          </>
        )}
      </Breadcrumbs>
      <ReadFailure error={reading.error} hasFigures={stats !== undefined} />
      {stats?.exists === false && <Empty>There is no job queue of this name.</Empty>}
      {stats?.exists && (
        <>
          <Troubles
            of={["jobs", queue]}
            inspect={async (deps) => inspectJobQueue(deps, await deps.call("jobs.stats", { queue }))}
          />
          <QueueHistory page="jobs" queue={queue} />
          <ItemBrowser source={jobSource(stats)} place={place} />
          <JobWorkers stats={stats} />
          <JobLimits stats={stats} />
          <Schedulers queue={queue} />
        </>
      )}
    </>
  );
}

function Pause({ queue, isPaused }: { queue: string; isPaused: boolean }): VNode {
  return (
    <Action
      label={isPaused ? "Resume" : "Pause"}
      subject={queue}
      needs="operator"
      consequence={
        isPaused ? "Workers start jobs again." : "No further job starts. Active jobs go on, and new jobs are accepted."
      }
      run={async (caller) => {
        await caller.call(isPaused ? "jobs.resume" : "jobs.pause", { queue });
        return isPaused ? "The queue is resumed." : "The queue is paused.";
      }}
    />
  );
}

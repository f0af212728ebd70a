import type { VNode } from "preact";
import { jobQueueConcerns } from "../data/attention.ts";
import { POLL } from "../data/feed.ts";
import { useLastValue, useReading, useView } from "../data/hooks.ts";
import { jobSource } from "../data/items/jobs.ts";
import type { Place } from "../data/place.ts";
import { Action } from "../parts/actions.tsx";
import { Breadcrumbs } from "../parts/breadcrumbs.tsx";
import { QueueConcerns } from "../parts/concerns.tsx";
import { ItemBrowser } from "../parts/items/browser.tsx";
import { JobLimits, JobQueueBadges, JobWorkers, Schedulers } from "../parts/job-setup.tsx";
import { Empty, ReadFailure } from "../parts/layout.tsx";
import { QueueHistory } from "../pictures/queue-history.tsx";

export function JobQueuePage({ queue: name, place }: { queue: string; place: Place }): VNode {
  const { caller } = useView();
  const reading = useReading(() => caller.call("jobs.stats", { queue: name }, POLL), [name]);
  const stats = useLastValue(reading);
  const queue = stats?.queue ?? name;
  return (
    <>
      <Breadcrumbs page="jobs" queue={queue} badges={<JobQueueBadges queue={stats} />}>
        {stats?.exists && <Pause queue={queue} isPaused={stats.paused} />}
      </Breadcrumbs>
      <ReadFailure error={reading.error} hasFigures={stats !== undefined} />
      {stats?.exists === false && <Empty>There is no job queue of this name.</Empty>}
      {stats?.exists && (
        <>
          <QueueConcerns concerns={[...jobQueueConcerns(stats)]} />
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

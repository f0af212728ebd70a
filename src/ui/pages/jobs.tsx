import type { VNode } from "preact";
import { limits } from "../../core/kernel/limits.ts";
import type { JobQueue } from "../../troubles/jobs.ts";
import { listJobQueues, MAX_LISTED } from "../../troubles/listings.ts";
import { callOf } from "../data/checks.ts";
import { useInterval, useView } from "../data/hooks.ts";
import { TICK_MS } from "../data/live.ts";
import { linkTo, type Place } from "../data/place.ts";
import { useSlowReading } from "../data/scan.ts";
import { count, duration, searchedName } from "../format.ts";
import { JobQueueBadges } from "../parts/job-setup.tsx";
import { Badge, Card, Loaded, Name, Notice } from "../parts/layout.tsx";
import { type Column, Search, Table, usePaging } from "../parts/table.tsx";

const COLUMNS: readonly Column<JobQueue>[] = [
  [
    "Queue",
    (row) => (
      <>
        <a href={linkTo({ page: "jobs", name: row.queue })}>
          <Name text={row.queue} />
        </a>{" "}
        <JobQueueBadges queue={row} />
      </>
    ),
  ],
  ["Waiting", ({ waiting }) => count(waiting), "end"],
  ["Oldest", (queue) => duration(queue.oldest_waiting_ms || undefined), "end"],
  ["Active", ({ active }) => count(active), "end"],
  ["Delayed", ({ delayed }) => count(delayed), "end"],
  ["Waiting for children", (queue) => count(queue.waiting_children), "end"],
  ["Completed", ({ completed }) => count(completed), "end"],
  ["Failed", ({ failed }) => (failed > 0 ? <Badge tone="bad">{count(failed)}</Badge> : "0"), "end"],
];

export function JobsPage({ place }: { place: Place }): VNode {
  if (!useView().hasQueuesInRedis) return <JobQueueList place={place} />;
  return (
    <Notice tone="plain">
      This cluster keeps its queues in Redis, so it has no jobs: use BullMQ directly with Redis.
    </Notice>
  );
}

/**
 * Reads all job queues and filters them in the browser. The node can only match a prefix, and most names start with
 * `bull:`.
 */
function JobQueueList({ place }: { place: Place }): VNode {
  const { after, buttons } = usePaging("queues");
  const listing = useSlowReading((caller, rest) => listJobQueues(rest.byPage(callOf(caller))), {
    subject: "jobs",
    revision: useInterval(TICK_MS),
  });
  const wanted = searchedName(place.q).toLowerCase();
  const later = (listing.value?.rows ?? []).filter(
    ({ queue }) => queue > (after ?? "") && queue.toLowerCase().includes(wanted),
  );
  const shown = later.slice(0, limits.overviewRows);
  const empty = wanted
    ? "No job queue has such a name."
    : "There are no job queues yet. Try: mufakat jobs add mail '{}'";
  return (
    <Card
      title="Job queues"
      note="Choose a queue to search and repair its jobs"
      tools={<Search label="Find a queue" place={place} />}
    >
      <Loaded from={listing}>
        {() => <Table rows={shown} columns={COLUMNS} keyOf={({ queue }) => queue} empty={empty} />}
      </Loaded>
      {listing.value?.isTruncated && (
        <Notice tone="warn">Only the first {count(MAX_LISTED)} job queues by name are listed and searched.</Notice>
      )}
      {buttons(later.length > shown.length ? shown.at(-1)?.queue : undefined)}
    </Card>
  );
}

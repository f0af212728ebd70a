import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Output } from "../../library/client/operations.ts";
import { limits } from "../../core/kernel/limits.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import { clockTime, count, duration, linkTo, visible } from "../format.ts";
import { Badge, Card, Loaded, Name, Payload } from "../parts/layout.tsx";
import { type Column, Search, Table, usePaging } from "../parts/table.tsx";

const QUEUE_COLUMNS: readonly Column<Output<"jobs.list">["queues"][number]>[] = [
  [
    "Queue",
    ({ queue, paused, no_worker }) => (
      <>
        <a href={linkTo("jobs", queue)}>
          <Name text={queue} />
        </a>{" "}
        {paused && <Badge tone="warn">Paused</Badge>}
        {no_worker && <Badge tone="warn">No worker</Badge>}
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

const FAILURE_COLUMNS: readonly Column<Output<"jobs.failures">["failures"][number]>[] = [
  ["Job", ({ id }) => <Name text={id} />],
  ["Name", ({ name }) => <Name text={name} />],
  ["Failed", (job) => clockTime(job.failed_at_ms)],
  ["Attempts", ({ attempts }) => count(attempts), "end"],
  ["Reason", ({ reason }) => <Payload text={reason} />],
];

/** @param name the job queue whose failures are shown too */
export function JobsPage({ name }: { name?: string | null }): VNode {
  const { caller } = useView();
  const [prefix, setPrefix] = useState("");
  const { after, buttons } = usePaging(prefix);
  const reading = useReading(
    () => caller.call("jobs.list", { prefix, after, limit: limits.overviewRows }, POLL),
    [prefix, after],
  );
  return (
    <>
      {name && <Failures queue={name} />}
      <Card
        title="Job queues"
        note="The jobs that each queue keeps. Choose a queue to see its latest failures."
        tools={<Search label="Name starts with" value={prefix} onChange={setPrefix} />}
      >
        <Loaded from={reading}>
          {({ queues }) => (
            <Table
              rows={queues}
              columns={QUEUE_COLUMNS}
              keyOf={({ queue }) => queue}
              empty={
                prefix ? "No job queue has such a name." : "There are no job queues. BullMQ applications create them."
              }
            />
          )}
        </Loaded>
        {buttons(reading.value?.next)}
      </Card>
    </>
  );
}

function Failures({ queue }: { queue: string }): VNode {
  const { caller } = useView();
  const reading = useReading(() => caller.call("jobs.failures", { queue }, POLL), [queue]);
  return (
    <Card title={`Latest failures of ${visible(queue)}`} note="Use bull-board to see a job's data, or to retry it.">
      <Loaded from={reading}>
        {({ failures }) => (
          <Table rows={failures} columns={FAILURE_COLUMNS} keyOf={({ id }) => id} empty="It keeps no failed job." />
        )}
      </Loaded>
    </Card>
  );
}

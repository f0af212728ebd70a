import type { VNode } from "preact";
import { isFull } from "../../core/kernel/full-queue.ts";
import { limits } from "../../core/kernel/limits.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import type { Place } from "../data/place.ts";
import { type RatedQueue, useQueueHistory } from "../data/queue-history.ts";
import { count, duration, rate, searchedName } from "../format.ts";
import { Badge, Card, Loaded } from "../parts/layout.tsx";
import { PushBadge } from "../parts/push.tsx";
import { QueueLink, SqsBadge } from "../parts/sqs.tsx";
import { type Column, Search, Table, usePaging } from "../parts/table.tsx";
import { QueueFigures } from "../pictures/queue-figures.tsx";

const COLUMNS: readonly Column<RatedQueue>[] = [
  [
    "Queue",
    (each) => (
      <>
        <QueueLink queue={each.queue} /> <SqsBadge fifo={each.fifo} /> <PushBadge state={each.push} />{" "}
        {each.paused && <Badge tone="warn">Paused</Badge>} {isFull(each) && <Badge tone="warn">Full</Badge>}
      </>
    ),
  ],
  ["Published", ({ rates }) => rate(rates?.published), "end"],
  ["Acknowledged", ({ rates }) => rate(rates?.acked), "end"],
  ["Ready", ({ ready }) => count(ready), "end"],
  ["Oldest", (queue) => duration(queue.oldest_ready_ms), "end"],
  ["In flight", (queue) => count(queue.in_flight), "end"],
  [
    "Dead letters",
    ({ dead, dead_letter_queue: target }) => {
      if (dead > 0) return <Badge tone="bad">{count(dead)}</Badge>;
      return target === undefined ? (
        "0"
      ) : (
        <>
          in <QueueLink queue={target} />
        </>
      );
    },
    "end",
  ],
];

export function QueuesPage({ place }: { place: Place }): VNode {
  const { caller, token } = useView();
  const prefix = searchedName(place.q);
  const { after, buttons } = usePaging("queues");
  const isPart = Boolean(prefix || after || token?.allow);
  const reading = useReading(async () => {
    if (isPart)
      return {
        ...(await caller.call("queues.list", { prefix, after, limit: limits.overviewRows }, POLL)),
        atMs: Date.now(),
      };
    const page = await caller.call("queues.overview", {}, POLL);
    return { ...page, atMs: Date.now() - page.age_ms };
  }, [prefix, after]);
  const isAll = !isPart && reading.value?.next === undefined;
  const until = isAll ? undefined : reading.value?.queues.at(-1)?.queue;
  const history = useQueueHistory(reading, { prefix, after, until });
  return (
    <>
      <QueueFigures history={history} scope={isAll ? "in all queues" : "in the queues listed below"} />
      <Card title="Queues by name" tools={<Search label="Name starts with" place={place} />}>
        <Loaded from={reading}>
          {() => (
            <Table
              rows={history.queues ?? []}
              columns={COLUMNS}
              keyOf={({ queue }) => queue}
              empty={prefix ? "No queue has such a name." : "There are no queues yet. Try: mufakat bench queue"}
            />
          )}
        </Loaded>
        {buttons(reading.value?.next)}
      </Card>
    </>
  );
}

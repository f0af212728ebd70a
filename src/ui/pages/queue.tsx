import type { VNode } from "preact";
import { isFull } from "../../core/kernel/full-queue.ts";
import { inspectQueue } from "../../troubles/check.ts";
import { POLL } from "../data/feed.ts";
import { type Reading, useLastValue, useReading, useView } from "../data/hooks.ts";
import { type Planner, planRedrive } from "../data/items/bulk.ts";
import { messageSource } from "../data/items/messages.ts";
import type { Place } from "../data/place.ts";
import { type Queue, type QueueSample, useQueueHistory } from "../data/queue-history.ts";
import { amount, count, plural, rate } from "../format.ts";
import { Action } from "../parts/actions.tsx";
import { Breadcrumbs } from "../parts/breadcrumbs.tsx";
import { Troubles } from "../parts/troubles.tsx";
import { ItemBrowser } from "../parts/items/browser.tsx";
import { Badge, Notice, ReadFailure } from "../parts/layout.tsx";
import { QueueLimits } from "../parts/limits.tsx";
import { Publish } from "../parts/publish.tsx";
import { Push } from "../parts/push.tsx";
import { Schedules, Settings, useSources, Workers } from "../parts/queue-setup.tsx";
import { QueueLink, SqsBadge } from "../parts/sqs.tsx";
import { Plot } from "../pictures/chart.tsx";
import { FLOWS, LEVELS } from "../pictures/queue-figures.tsx";
import { QueueHistory } from "../pictures/queue-history.tsx";

export function QueuePage({ queue, place }: { queue: string; place: Place }): VNode {
  const { caller } = useView();
  const reading = useReading(
    async () => ({ queues: [await caller.call("queues.stats", { queue }, POLL)], atMs: Date.now() }),
    [queue],
  );
  const figures = useLastValue(reading)?.queues[0];
  const sources = useSources(queue, figures?.fifo !== undefined);
  const target = figures?.dead_letter_queue;
  const moved = useMessageCount(target);
  const badges = (
    <>
      <SqsBadge fifo={figures?.fifo} /> {figures?.paused && <Badge tone="warn">Paused</Badge>}{" "}
      {figures !== undefined && isFull(figures) && <Badge tone="warn">Full</Badge>}
    </>
  );
  return (
    <>
      <Breadcrumbs page="queues" queue={queue} badges={badges}>
        {figures && <Controls figures={figures} hasSources={sources.length > 0} moved={moved} />}
      </Breadcrumbs>
      <ReadFailure error={reading.error} hasFigures={figures !== undefined} />
      {figures && (
        <>
          <Troubles
            of={["queues", queue]}
            inspect={async (deps) => inspectQueue(deps, await deps.call("queues.stats", { queue }), sources.length > 0)}
          />
          {target !== undefined && (
            <Notice tone={moved ? "warn" : "plain"}>
              Dead letters move to <QueueLink queue={target} />
              {moved === undefined ? "." : `, which holds ${plural(moved, "message")} from all its sources.`}
            </Notice>
          )}
          <Push queue={queue} />
          <QueueHistory page="queues" queue={queue} live={<LivePlots queue={queue} reading={reading} />} />
          <ItemBrowser source={messageSource(figures)} place={place} />
          <Workers queue={queue} receivers={figures.receivers} />
          <Settings queue={queue} sources={sources} />
          <Schedules queue={queue} />
        </>
      )}
    </>
  );
}

function LivePlots({ queue, reading }: { queue: string; reading: Reading<QueueSample> }): VNode {
  const { points } = useQueueHistory(reading, { prefix: queue, until: queue });
  return (
    <>
      <figure>
        <figcaption>Messages per second</figcaption>
        <Plot points={points} series={FLOWS} format={rate} />
      </figure>
      <figure>
        <figcaption>Backlog</figcaption>
        <Plot points={points} series={LEVELS} format={amount} />
      </figure>
    </>
  );
}

/** The number of live messages in a queue, or undefined if the token may not see that queue. */
function useMessageCount(queue: string | undefined): number | undefined {
  const { caller } = useView();
  // Use a listing, which simply omits a forbidden queue. A direct read would be refused and audited at every poll.
  const read = async () =>
    queue === undefined ? undefined : caller.call("queues.list", { prefix: queue, limit: 1 }, POLL);
  const found = useReading(read, [queue]).value?.queues.find((each) => each.queue === queue);
  return found && found.ready + found.delayed + found.in_flight;
}

interface ControlProps {
  readonly figures: Queue;
  readonly hasSources: boolean;
  /** The number of messages in this queue's dead-letter queue. */
  readonly moved: number | undefined;
}

/** @returns the most messages that a redrive can move, and a description of the redrive's effect */
function describeRedrive({ figures, hasSources, moved }: ControlProps): [most: number, consequence: string] {
  const { dead, ready, dead_letter_queue: target } = figures;
  if (target !== undefined)
    return [moved ?? 0, `The dead letters of this queue move back from ${target}. Those of other queues stay there.`];
  if (dead > 0 || !hasSources) return [dead, "The dead letters become ready, oldest first, and are delivered again."];
  return [ready, "The messages move back to the queues that they came from. Those without such a queue stay."];
}

function Controls(props: ControlProps): VNode {
  const { queue, paused, ready, delayed, dead } = props.figures;
  const [most, consequence] = describeRedrive(props);
  const plan: Planner = async function* (caller) {
    // Read fresh counts. Those on the page may be a second old, or much older while the view is frozen.
    const figures = await caller.call("queues.stats", { queue }, POLL);
    yield* planRedrive(queue, describeRedrive({ ...props, figures })[0]);
  };
  const purge = (label: string, part: "live" | "dead", what: string): VNode => (
    <Action
      label={label}
      subject={queue}
      needs="operator"
      isDestructive
      consequence={`This permanently deletes ${what}.`}
      run={async (caller) =>
        `Purged ${plural((await caller.call("queues.purge", { queue, part })).purged, "message")}.`
      }
    />
  );
  return (
    <>
      <Publish queue={queue} />
      <Action
        label={paused ? "Resume" : "Pause"}
        subject={queue}
        needs="writer"
        consequence={
          paused ? "Workers receive messages again." : "Workers receive no more messages. Publishing continues."
        }
        run={async (caller) =>
          `The queue is ${(await caller.call(paused ? "queues.resume" : "queues.pause", { queue })).status}.`
        }
      />
      <QueueLimits name={queue} />
      {most > 0 && (
        <Action
          label="Redrive dead letters"
          verb="Redrive"
          pastTense="Redrove"
          noun="message"
          subject={queue}
          needs="writer"
          consequence={consequence}
          plan={plan}
        />
      )}
      {dead > 0 && purge("Purge dead letters", "dead", `all dead letters (now ${count(dead)})`)}
      {purge("Purge", "live", `all ready and delayed messages (now ${count(ready + delayed)})`)}
    </>
  );
}

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { isFull } from "../../core/kernel/full-queue.ts";
import type { Output } from "../../library/client/operations.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import { type Queue, useQueueHistory } from "../data/queue-history.ts";
import { clockTime, count, duration, plural, visible } from "../format.ts";
import { Action, hasRole } from "../parts/actions.tsx";
import { Badge, Card, Loaded, Notice, Payload } from "../parts/layout.tsx";
import { Publish } from "../parts/publish.tsx";
import { Push } from "../parts/push.tsx";
import { Schedules, Settings, useSources, Workers } from "../parts/queue-setup.tsx";
import { SqsBadge } from "../parts/sqs.tsx";
import { type Column, Table, usePaging } from "../parts/table.tsx";
import { QueueFigures, STATES } from "../pictures/queue-figures.tsx";

type Message = Output<"queues.browse">["messages"][number];
type State = Output<"queues.browse">["state"];

const PAGE = 10;

export function QueuePage({ name: queue }: { name: string }): VNode {
  const { caller, token } = useView();
  const reading = useReading(
    async () => ({ queues: [await caller.call("queues.stats", { queue }, POLL)], atMs: Date.now() }),
    [queue],
  );
  const history = useQueueHistory(reading, { prefix: queue, until: queue });
  const figures = reading.value?.queues[0];
  const sources = useSources(queue, figures?.fifo !== undefined);
  const deadLetters = useDeadLetterQueue(figures?.dead_letter_queue);
  return (
    <>
      <div class="row spread">
        <h2>
          <a href="#queues">All queues</a> / <bdi>{visible(queue)}</bdi> <SqsBadge fifo={figures?.fifo} />{" "}
          {figures?.paused && <Badge tone="warn">Paused</Badge>}
          {figures !== undefined && isFull(figures) && <Badge tone="warn">Full</Badge>}
        </h2>
        {figures && <Controls figures={figures} hasSources={sources.length > 0} />}
      </div>
      {!hasRole(token, "writer") && (
        <Notice tone="plain">Your token may only read. Publishing and pausing need one with the role writer.</Notice>
      )}
      {reading.error && <Notice tone="bad">{visible(reading.error)}</Notice>}
      <QueueFigures history={history} scope="in this queue" deadLetters={deadLetters} />
      <Push queue={queue} />
      <Workers queue={queue} receivers={figures?.receivers} />
      <Settings queue={queue} sources={sources} />
      <Schedules queue={queue} />
      <Messages queue={queue} figures={figures} />
    </>
  );
}

/** The number of messages in a dead-letter queue, and a note that names it. */
function useDeadLetterQueue(queue: string | undefined): [value: string, note: string] | undefined {
  const { caller } = useView();
  // A listing omits a queue that the token may not see. A refused read would be audited at every poll.
  const read = async () =>
    queue === undefined ? undefined : caller.call("queues.list", { prefix: queue, limit: 1 }, POLL);
  const found = useReading(read, [queue]).value?.queues.find((each) => each.queue === queue);
  if (queue === undefined) return undefined;
  return [count(found && found.ready + found.delayed + found.in_flight), `in ${visible(queue)}, from all its sources`];
}

/** @returns undefined if a redrive would find nothing */
function describeRedrive({ dead, ready, dead_letter_queue: target }: Queue, hasSources: boolean): string | undefined {
  if (target !== undefined)
    return `Up to 1,000 dead letters of this queue move back from ${target}, and are delivered again.`;
  if (dead > 0) return "The dead letters become ready, oldest first, and are delivered again.";
  return hasSources && ready > 0
    ? "Up to 1,000 messages move back to the queues that they came from. Those without such a queue stay."
    : undefined;
}

function Controls({ figures, hasSources }: { figures: Queue; hasSources: boolean }): VNode {
  const { queue, paused, ready, delayed, dead } = figures;
  const redrive = describeRedrive(figures, hasSources);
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
    <div class="row">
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
      {redrive !== undefined && (
        <Action
          label="Redrive dead letters"
          subject={queue}
          needs="writer"
          consequence={redrive}
          run={async (caller) =>
            `Redrove ${plural((await caller.call("queues.redrive", { queue })).redriven, "message")}.`
          }
        />
      )}
      {dead > 0 && purge("Purge dead letters", "dead", `all dead letters (now ${count(dead)})`)}
      {purge("Purge", "live", `all ready and delayed messages (now ${count(ready + delayed)})`)}
    </div>
  );
}

function Messages({ queue, figures }: { queue: string; figures: Queue | undefined }): VNode {
  const { caller } = useView();
  const [state, setState] = useState<State>("ready");
  const { after, buttons } = usePaging(state);
  // Bodies can be large, so a list without countdowns is read again only when its counters move.
  const revisions: Partial<Record<State, string>> = {
    ready: `${figures?.ready} ${figures?.published} ${figures?.delivered}`,
    dead: `${figures?.dead} ${figures?.dead_lettered}`,
  };
  const reading = useReading(
    () => caller.call("queues.browse", { queue, state, after, limit: PAGE }, POLL),
    [queue, state, after],
    revisions[state],
  );
  const target = figures?.dead_letter_queue;
  const tabs = STATES.map(([each, label]) => (
    <button key={each} aria-pressed={each === state} onClick={() => setState(each)}>
      {label}
    </button>
  ));
  return (
    <Card title="Messages" note="Browsing does not deliver them" tools={<div class="tabs">{tabs}</div>}>
      <Loaded from={reading}>
        {({ messages }) => (
          <Table
            rows={messages}
            columns={columnsOf(
              queue,
              state,
              messages.some(({ reason }) => reason !== undefined),
            )}
            keyOf={({ id }) => id}
            empty={
              state === "dead" && target !== undefined
                ? `Dead letters move to ${visible(target)}.`
                : "No message is in this state."
            }
          />
        )}
      </Loaded>
      {buttons(reading.value?.next)}
    </Card>
  );
}

function columnsOf(queue: string, state: State, hasReasons: boolean): Column<Message>[] {
  const actions = ({ id }: Message): VNode => (
    <>
      {state === "dead" && (
        <Action
          label="Redrive"
          subject={`Message ${id} of ${queue}`}
          needs="writer"
          consequence="The message becomes ready and is delivered again."
          run={async (caller) => `Redrove message ${(await caller.call("queues.redriveMessage", { queue, id })).id}.`}
        />
      )}{" "}
      <Action
        label="Drop"
        subject={`Message ${id} of ${queue}`}
        needs="operator"
        isDestructive
        consequence="This permanently deletes the message."
        run={async (caller) => `Dropped message ${(await caller.call("queues.drop", { queue, id })).id}.`}
      />
    </>
  );
  const columns: (Column<Message> | false)[] = [
    ["Id", ({ id }) => id],
    ["Data", ({ data }) => <Payload text={data.text} />],
    (state === "dead" || hasReasons) && [
      "Reason",
      ({ dead_reason: cause, reason }) => (
        <>
          <Payload text={reason ?? ""} />
          <p class="muted">{cause === "expired" ? "Expired" : "Failed"}</p>
        </>
      ),
    ],
    ["Published", (message) => clockTime(message.published_at_ms), "end"],
    ["Attempts", ({ attempt }) => count(attempt), "end"],
    (state === "delayed" || state === "in_flight") && [
      state === "delayed" ? "Ready in" : "Times out in",
      (message) => duration(message.due_in_ms),
      "end",
    ],
    state !== "in_flight" && ["Actions", actions, "end"],
  ];
  return columns.filter((column) => column !== false);
}

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Output } from "../../client/operations.ts";
import { POLL } from "../data/feed.ts";
import { useReading, useView } from "../data/hooks.ts";
import { type Queue, useQueueHistory } from "../data/queue-history.ts";
import { clockTime, count, duration, plural, visible } from "../format.ts";
import { Action, hasRole } from "../parts/actions.tsx";
import { Badge, Card, Loaded, Notice, Payload } from "../parts/layout.tsx";
import { Publish } from "../parts/publish.tsx";
import { Schedules, Settings, Workers } from "../parts/queue-setup.tsx";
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
  return (
    <>
      <div class="row spread">
        <h2>
          <a href="#queues">All queues</a> / <bdi>{visible(queue)}</bdi>{" "}
          {figures?.paused && <Badge tone="warn">Paused</Badge>}
        </h2>
        {figures && <Controls {...figures} />}
      </div>
      {!hasRole(token, "writer") && (
        <Notice tone="plain">Your token may only read. Publishing and pausing need one with the role writer.</Notice>
      )}
      {reading.error && <Notice tone="bad">{visible(reading.error)}</Notice>}
      <QueueFigures history={history} scope="in this queue" />
      <Workers queue={queue} receivers={figures?.receivers} />
      <Settings queue={queue} />
      <Schedules queue={queue} />
      <Messages queue={queue} figures={figures} />
    </>
  );
}

function Controls({ queue, paused, ready, delayed, dead }: Queue): VNode {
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
      {dead > 0 && (
        <Action
          label="Redrive dead letters"
          subject={queue}
          needs="writer"
          consequence="The dead letters become ready, oldest first, and are delivered again."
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
            columns={columnsOf(queue, state)}
            keyOf={({ id }) => id}
            empty="No message is in this state."
          />
        )}
      </Loaded>
      {buttons(reading.value?.next)}
    </Card>
  );
}

function columnsOf(queue: string, state: State): Column<Message>[] {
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
    state === "dead" && [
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

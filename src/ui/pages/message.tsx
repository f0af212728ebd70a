import type { VNode } from "preact";
import { HISTORY_READ } from "../data/feed.ts";
import { useInterval, useView } from "../data/hooks.ts";
import { type Message, MESSAGE_STATES, messageVerbs, reasonOf, repairVerbs, unwrap } from "../data/items/messages.ts";
import { TICK_MS } from "../data/live.ts";
import { linkTo } from "../data/place.ts";
import { isGranted } from "../data/rights.ts";
import { useSlowReading } from "../data/scan.ts";
import { count, duration } from "../format.ts";
import { Breadcrumbs } from "../parts/breadcrumbs.tsx";
import { Code, Json } from "../parts/code.tsx";
import { StateBadge } from "../parts/items/rows.tsx";
import { ItemActions } from "../parts/items/verbs.tsx";
import { Card, Empty, Facts, Loaded, Name, when } from "../parts/layout.tsx";

export function MessagePage({ queue, id }: { queue: string; id: string }): VNode {
  const reading = useSlowReading(
    async (caller): Promise<Message | null> => {
      // Only a search's reply says when a message became a dead letter.
      return (await caller.call("queues.search", { queue, id }, HISTORY_READ)).messages[0] ?? null;
    },
    { subject: [queue, id], revision: useInterval(TICK_MS) },
  );
  const found = reading.value;
  const verbs = [...(useView().hasQueuesInRedis ? [] : repairVerbs(queue)), ...messageVerbs(queue)];
  return (
    <>
      <Breadcrumbs
        page="queues"
        queue={queue}
        item={id}
        badges={found && <StateBadge {...MESSAGE_STATES[found.state]} />}
      >
        {found && <ItemActions source={{ queue, noun: "message", verbs }} item={found} />}
      </Breadcrumbs>
      <Loaded from={reading}>
        {(message) =>
          message === null ? (
            <Empty>The queue has no such message. It may have been acknowledged or dropped.</Empty>
          ) : (
            <MessageCards message={message} />
          )
        }
      </Loaded>
    </>
  );
}

function MessageCards({ message }: { message: Message }): VNode {
  const { state, group, due_in_ms: dueMs } = message;
  const reason = reasonOf(message);
  const { data, attributes } = unwrap(message);
  return (
    <>
      {reason !== undefined && (
        <Card title={state === "dead" ? "Error" : "Last failure"}>
          <Code text={reason} />
        </Card>
      )}
      <Card title="Data" isHalf>
        <Json text={data} />
      </Card>
      <Card title="Details" isHalf>
        <Facts
          items={[
            ["Published", when(message.published_at_ms)],
            ["Dead letter since", when(message.dead_at_ms)],
            ["Ready in", state === "delayed" && duration(dueMs)],
            ["Times out in", state === "in_flight" && duration(dueMs)],
            ["Deliveries", count(message.attempt)],
            ["Failures", count(message.failures)],
            ["Priority", count(message.priority)],
            ["Group", group !== undefined && <Name text={group} />],
            ["From topic", message.topic !== undefined && <TopicLink topic={message.topic} />],
            ["Key", message.key !== undefined && <Name text={message.key} />],
          ]}
        />
      </Card>
      {attributes !== undefined && (
        <Card
          title="SQS attributes"
          note="If it was moved from another queue, they say from which, and after how many receives"
        >
          <Json text={attributes} />
        </Card>
      )}
    </>
  );
}

function TopicLink({ topic }: { topic: string }): VNode {
  const name = <Name text={topic} />;
  return isGranted(useView().token, "topics", topic) ? (
    <a href={linkTo({ page: "topics", name: topic })}>{name}</a>
  ) : (
    name
  );
}

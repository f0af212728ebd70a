import { configureTopic } from "../../../api/topics.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { checkQueueName, createFlag } from "../../support/cluster/unknown-queues.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { numberFlag, switchFlag } from "../../support/definition/flags.ts";
import { plain } from "../../support/streams/output.ts";
import { columns } from "../queue/inspect.ts";
import { queueParameter } from "../queue/queue-flags.ts";
import { settingRows } from "./inspect.ts";
import { callTopics, keysFlag, topicParameter } from "./requests.ts";

export const subscribeCommand = clientCommand({
  brief: "Subscribe a queue to a topic",
  details: ["Each later event whose key matches enters the queue once, as a message. A repeat replaces the options."],
  args: [topicParameter, queueParameter],
  flags: {
    keys: keysFlag,
    groupByKey: switchFlag("Deliver the events of one key one at a time, in order; a .fifo queue always does"),
    create: createFlag,
  },
  async run(context, topic, queue) {
    const { keys, groupByKey, create } = context.flags;
    await checkQueueName(context, queue, { expects: "new", create });
    // A node of 0.7.0 would refuse `group_by_key` even if it is false.
    const input = { topic, queue, keys: keys?.split(","), group_by_key: groupByKey || undefined };
    const result = await callTopics(context, "topics.subscribe", input, once());
    const filter = keys === undefined ? "" : ` with the keys ${keys}`;
    context.print(result, plain`${queue} is subscribed to ${topic}${filter}\n`);
  },
});

export const unsubscribeCommand = clientCommand({
  brief: "End a queue's subscription",
  details: ["The queue still gets the events that were published so far. Fails if it is not subscribed."],
  args: [topicParameter, queueParameter],
  flags: { dropBacklog: switchFlag("Drop the events that the queue has not received; needs the role operator") },
  async run(context, topic, queue) {
    const input = { topic, queue, drop_backlog: context.flags.dropBacklog };
    const result = await callTopics(context, "topics.unsubscribe", input, once());
    context.print(result, plain`${queue} is unsubscribed from ${topic}\n`);
  },
});

export const configureCommand = clientCommand({
  brief: "Show or change a topic's settings",
  details: [
    "Only the settings given as flags are changed. No setting drops an event that a subscribed queue has not received.",
  ],
  args: [topicParameter],
  flags: {
    retention: numberFlag(configureTopic, "retention", "Seconds to keep an event for listeners", "SECONDS"),
    maxBytes: numberFlag(configureTopic, "max_bytes", "Maximum bytes of events to keep", "N"),
    dedupeWindow: numberFlag(configureTopic, "dedupe_window", "Seconds to remember dedupe ids", "SECONDS"),
  },
  async run(context, topic) {
    const { retention, maxBytes, dedupeWindow } = context.flags;
    const changes = { topic, retention, max_bytes: maxBytes, dedupe_window: dedupeWindow };
    const settings =
      (retention ?? maxBytes ?? dedupeWindow) === undefined
        ? await callTopics(context, "topics.stats", { topic })
        : await callTopics(context, "topics.configure", changes, once());
    const { retention_ms, max_bytes, dedupe_window_ms } = settings;
    context.print({ topic, retention_ms, max_bytes, dedupe_window_ms }, columns(settingRows(settings)));
  },
});

/** A topic with settings, events and subscriptions, which one version stores and another must serve (rules E1–E4). */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { eventually } from "../eventually.ts";
import { releasedPart } from "./clients.ts";

/** Describes the stored topic. It is plain JSON, so that a recording can hold it. */
export interface SampleTopic {
  /** The topic's name, with which the names of its queues begin. */
  readonly name: string;
  /** The topic's events, as the version that stored them has answered. */
  readonly events: readonly { readonly position: number }[];
}

const SETTINGS = { retentionMs: 86_400_000, maxBytes: 3_000_000 };
const EVENTS = [
  { key: "paid", data: "first" },
  { key: "refund.card", data: "second" },
  { data: "without a key" },
  { key: "paid", data: "large ".repeat(5_000) },
];
/** This event follows a change of the filter of `full`, and the end of the subscription of `ending`. */
const LAST_EVENT = { key: "shipped", data: "last" };

/** `full` and `ending` have room for one message, so the topic keeps a backlog for them. */
function queuesOf(client: Cluster, name: string) {
  const [current, full, ending] = ["current", "full", "ending"].map((part) => client.queue<string>(`${name}-${part}`));
  return { current: current!, full: full!, ending: ending! };
}

export async function storeTopic(client: Cluster, name: string): Promise<SampleTopic> {
  const topic = client.topic(name);
  const { current, full, ending } = queuesOf(client, name);
  await topic.configure(SETTINGS);
  for (const queue of [full, ending]) await queue.configure({ maxMessages: 1 });
  await topic.subscribe(current.name, { keys: ["refund.*", "shipped"] });
  await topic.subscribe(full.name, { keys: ["paid"] });
  await topic.subscribe(ending.name);
  await topic.publishBatch(EVENTS);
  await topic.subscribe(full.name, { keys: ["shipped"] });
  await topic.unsubscribe(ending.name);
  await topic.publish(LAST_EVENT.data, { key: LAST_EVENT.key });
  const sample = { name, events: await eventsOf(client, name) };
  expect(sample.events).toMatchObject([...EVENTS, LAST_EVENT]);
  await eventually(() => expectTopic(client, sample).then(() => true), { what: `the deliveries of ${name}` });
  return sample;
}

async function eventsOf(client: Cluster, topic: string): Promise<SampleTopic["events"]> {
  const { events } = await client.call("topics.read", { topic, after: "start" });
  return releasedPart(events) as SampleTopic["events"];
}

async function waitingIn(client: Cluster, queue: string): Promise<unknown[]> {
  const { messages } = await client.call("queues.browse", { queue });
  return messages.map(({ data }) => data.toJSON());
}

/** Checks the settings, the events, the subscriptions and what their queues have got. It changes nothing. */
export async function expectTopic(client: Cluster, { name, events }: SampleTopic): Promise<void> {
  const { current, full, ending } = queuesOf(client, name);
  expect(await eventsOf(client, name)).toMatchObject(events);
  const { subscriptions, ...stats } = await client.topic(name).stats();
  expect(stats).toMatchObject({ ...SETTINGS, events: events.length, published: events.length });
  expect(Object.fromEntries(subscriptions.map((each) => [each.queue, each]))).toMatchObject({
    [current.name]: { keys: ["refund.*", "shipped"], ending: false, backlogEvents: 0 },
    [full.name]: { keys: ["shipped"], ending: false },
    [ending.name]: { ending: true },
  });
  expect(await waitingIn(client, current.name)).toEqual(["second", "last"]);
  for (const queue of [full, ending]) expect(await waitingIn(client, queue.name)).toEqual(["first"]);
}

/**
 * Publishes one more event, and makes room for the backlogs. Each queue must end with its events, once and in order.
 *
 * @param isRestored whether the cluster comes from a backup, and so must tell a listener of a gap
 */
export async function finishTopic(client: Cluster, { name, events }: SampleTopic, isRestored: boolean): Promise<void> {
  const topic = client.topic(name);
  const { current, full, ending } = queuesOf(client, name);
  await topic.publish("new", { key: "shipped" });
  const heard: unknown[] = [];
  const listener = await topic.listen((data) => void heard.push(data), {
    after: events.at(-1)!.position,
    onGap: () => void heard.push("a gap"),
    onError: (error) => void heard.push(error),
  });
  await eventually(() => heard.includes("new"), { what: `the new event of ${name}` });
  await listener.close();
  expect(heard).toEqual(isRestored ? ["a gap", "new"] : ["new"]);

  for (const queue of [full, ending]) await queue.configure({ maxMessages: 0 });
  const isDelivered = async () => {
    const { subscriptions, backlogEvents } = await topic.stats();
    return subscriptions.length === 2 && backlogEvents === 0;
  };
  await eventually(isDelivered, { intervalMs: 100, what: `the backlogs of ${name}` });
  expect(await waitingIn(client, current.name)).toEqual(["second", "last", "new"]);
  expect(await waitingIn(client, full.name)).toEqual(["first", EVENTS[3]!.data, "last", "new"]);
  expect(await waitingIn(client, ending.name)).toEqual(EVENTS.map(({ data }) => data));
}

import { limits } from "./api/limits.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { MufakatError } from "./errors.ts";
import type { Input, Output } from "./operations.ts";
import { type OptionReaders, readOptions, requestOptions, refuseOptions } from "./options.ts";
import { type Fields, fieldsOf, nameOrGiven } from "./queue.ts";
import { eventInput, seconds, split } from "./queue/messages.ts";
import { type Destination, Publisher } from "./queue/publisher.ts";
import { SharedReads } from "./shared-reads.ts";
import { type EventHandler, listen, type Listener, type ListenOptions } from "./topic/listener.ts";
import {
  keepAsGiven,
  readForHandle,
  readFunction,
  readHook,
  readList,
  readNumber,
  readObject,
  readSwitch,
  readText,
  refuseGenerator,
  wrongValue,
} from "./values.ts";

export interface BatchEvent<Data> {
  readonly data: Data;
  /** What the filters of listeners and subscriptions match. It must not contain `*` or a comma. */
  readonly key?: string | undefined;
}

export interface TopicSettings {
  /** How long the topic keeps an event for listeners. Defaults to five minutes. */
  readonly retentionMs: number;
  /** How many bytes of events it keeps. Defaults to 64 MiB. */
  readonly maxBytes: number;
}

type StatsReply = Output<"topics.stats">;
type SubscriptionReply = StatsReply["subscriptions"][number];
export type TopicStats = Fields<Omit<StatsReply, "topic" | "subscriptions">> & {
  readonly subscriptions: readonly (Fields<SubscriptionReply> & { readonly queue: string })[];
};

export interface Topic<Data = unknown> {
  readonly name: string;

  /**
   * Publishes an event, and resolves once it is on a majority's disks. One client's events keep the order of their
   * calls.
   *
   * @example
   * ```ts
   * const { position } = await cluster.topic("orders").publish({ id: 42 }, { key: "paid" });
   * console.log(position);
   * ```
   */
  publish(data: Data, options?: RequestOptions & Pick<BatchEvent<Data>, "key">): Promise<{ readonly position: number }>;

  /**
   * Publishes events in their order. Up to 1,000 events and 1 MB are published together or not at all.
   *
   * @example
   * ```ts
   * await cluster.topic("orders").publishBatch([{ data: { id: 42 }, key: "paid" }, { data: { id: 43 } }]);
   * ```
   */
  publishBatch(events: readonly BatchEvent<Data>[], options?: RequestOptions): Promise<{ readonly position: number }[]>;

  /**
   * Calls the handler for each event, one at a time and in the order that all listeners see. Once this resolves, the
   * handler gets every later event once. The listener stops at a gap unless it has `onGap`, and at an error of the
   * handler unless it has `onError`.
   *
   * @example
   * ```ts
   * const listener = await cluster.topic("orders").listen((order, { key }) => console.log(key, order), {
   *   keys: ["paid"],
   *   onGap: () => console.log("reloading all orders"),
   *   onError: (error) => console.error(error),
   * });
   * await listener.close();
   * ```
   */
  listen(handler: EventHandler<Data>, options?: ListenOptions): Promise<Listener>;

  /**
   * Makes each later event whose key matches enter the queue once, as a message. A repeat only changes the keys.
   *
   * @example
   * ```ts
   * await cluster.topic("orders").subscribe("billing", { keys: ["paid", "refund.*"] });
   * ```
   */
  subscribe(queue: string, options?: RequestOptions & Pick<ListenOptions, "keys">): Promise<void>;

  /**
   * Ends a subscription, and returns whether it existed. The queue still gets the events that were published so far,
   * unless an operator sets `dropBacklog`.
   *
   * @example
   * ```ts
   * await cluster.topic("orders").unsubscribe("billing");
   * ```
   */
  unsubscribe(
    queue: string,
    options?: RequestOptions & { readonly dropBacklog?: boolean | undefined },
  ): Promise<boolean>;

  /**
   * Changes the given settings, and returns all of them.
   *
   * @example
   * ```ts
   * await cluster.topic("orders").configure({ retentionMs: 3_600_000 });
   * ```
   */
  configure(settings: Partial<TopicSettings>, options?: RequestOptions): Promise<TopicSettings>;

  /**
   * Returns what the topic keeps, and how far each subscribed queue is behind.
   *
   * @example
   * ```ts
   * const { events, subscriptions } = await cluster.topic("orders").stats();
   * console.log(events, subscriptions.length);
   * ```
   */
  stats(options?: RequestOptions): Promise<TopicStats>;
}

export interface TopicMethods {
  /**
   * Returns a handle on a topic, without a request. A topic exists from its first use, and vanishes when it is unused.
   *
   * @example
   * ```ts
   * const orders = cluster.topic<{ id: number }>("orders");
   * await orders.publish({ id: 7 });
   * ```
   */
  topic<Data = unknown>(name: string): Topic<Data>;
}

type EventInput = Input<"topics.publishBatch">["events"][number];
type EventDestination = Destination<BatchEvent<unknown>, EventInput, { position: number }>;

/** What the handles of one client share. */
interface Shared {
  readonly caller: Caller;
  readonly publisher: Publisher<BatchEvent<unknown>, EventInput, { position: number }>;
  readonly reads: SharedReads<"topics.read">;
}

/** All events of a topic count as one ordering group, so a later event cannot overtake the retry of an earlier one. */
const ONE_GROUP = [""];

const publishOptions = { ...requestOptions, key: readText };
const batchEvent = { data: keepAsGiven, key: readText };
const subscribeOptions = { ...requestOptions, keys: readKeys };
const unsubscribeOptions = { ...requestOptions, dropBacklog: readSwitch };
const settingReaders: OptionReaders<TopicSettings> = { retentionMs: readNumber, maxBytes: readNumber };
const listenOptions: OptionReaders<ListenOptions> = {
  ...subscribeOptions,
  after: readAfter,
  onGap: readHook,
  onError: readHook,
};

export function topicMethods(caller: Caller): TopicMethods {
  const shared = {
    caller,
    publisher: new Publisher(caller, destinationOf(caller)),
    reads: new SharedReads(caller, "topics.read"),
  };
  return {
    topic(name, extra?: unknown) {
      refuseOptions("topic", extra);
      return topicOf(shared, name);
    },
  };
}

function destinationOf(caller: Caller): EventDestination {
  return {
    kind: "topic",
    split: (events) =>
      split(
        events.map((event) => eventInput(caller, event)),
        ({ key = "" }) => key,
      ),
    groupsOf: () => ONE_GROUP,
    async send(topic, events, options) {
      const { positions } = await caller.call("topics.publishBatch", { topic, events }, options);
      return positions.map((position) => ({ position }));
    },
  };
}

function topicOf<Data>({ caller, publisher, reads }: Shared, givenName: string): Topic<Data> {
  const topic = readForHandle(readText, givenName, "The topic's name");
  const checked = (method: string, options?: RequestOptions, next?: unknown) =>
    readOptions(`topic.${method}`, options, requestOptions, next);
  return {
    name: nameOrGiven(topic, givenName),
    async publish(data, given, next?: unknown) {
      const options = readOptions("topic.publish", given, publishOptions, next);
      return (await publisher.publish(topic(), [{ data, key: options.key }], options))[0] as { position: number };
    },
    publishBatch: async (events, options, next?: unknown) =>
      publisher.publish(topic(), readList(events, "events").map(readEvent), checked("publishBatch", options, next)),
    async listen(handler, given) {
      refuseGenerator(readFunction(handler, "The handler"), "The handler");
      const { keys, after, ...options } = readOptions("topic.listen", given, listenOptions);
      const start = after as number | "start" | undefined;
      return listen(caller, reads, { ...options, topic: topic(), handler, after: start, key: keys?.join() });
    },
    async subscribe(queue, given, next?: unknown) {
      const options = readOptions("topic.subscribe", given, subscribeOptions, next);
      const input = { topic: topic(), queue: readText(queue, "The queue's name"), keys: options.keys };
      await caller.call("topics.subscribe", input, options);
    },
    async unsubscribe(queue, given, next?: unknown) {
      const options = readOptions("topic.unsubscribe", given, unsubscribeOptions, next);
      const input = { topic: topic(), queue: readText(queue, "The queue's name"), drop_backlog: options.dropBacklog };
      return caller.call("topics.unsubscribe", input, options).then(
        () => true,
        (error: MufakatError) => (error.code === "not_found" ? false : Promise.reject(error)),
      );
    },
    async configure(given, options) {
      const settings = readOptions("topic.configure", readObject(given, "The settings"), settingReaders);
      const { retentionMs, maxBytes } = settings as Partial<TopicSettings>;
      const retention = seconds("retentionMs", retentionMs, limits.minTopicRetentionMs, limits.maxTopicRetentionMs);
      const input = { topic: topic(), retention, max_bytes: maxBytes };
      const reply = await caller.call("topics.configure", input, checked("configure", options));
      return { retentionMs: reply.retention_ms, maxBytes: reply.max_bytes };
    },
    async stats(options) {
      const reply = await caller.call("topics.stats", { topic: topic() }, checked("stats", options));
      const { topic: _, subscriptions, ...figures } = reply;
      return {
        ...fieldsOf(figures),
        subscriptions: subscriptions.map((each) => ({ queue: each.queue, ...fieldsOf(each) })),
      };
    },
  };
}

function readEvent(event: unknown): BatchEvent<unknown> {
  const name = "An event of publishBatch";
  return readOptions(name, readObject(event, name) as unknown as BatchEvent<unknown>, batchEvent);
}

/** A single key needs no list. An empty list would match nothing, which is never meant. */
function readKeys(value: unknown, name: string): string[] {
  const keys = (typeof value === "string" ? [value] : readList(value, name)).map((key) => readText(key, name));
  if (keys.length > 0 && !keys.some((key) => key.includes(","))) return keys;
  throw new MufakatError("bad_request", `${name} must be a list of at least one key, without commas.`);
}

/** A position often arrives as text, such as a `Last-Event-ID` header. An empty header stands for none. */
function readAfter(value: unknown, name: string): number | "start" | undefined {
  if (value === "start" || value === "") return value || undefined;
  const position = typeof value === "string" && /^\d+$/.test(value) ? Number(value) : value;
  if (Number.isSafeInteger(position) && (position as number) >= 0) return position as number;
  throw wrongValue(name, 'the position of an event, or "start"', value);
}

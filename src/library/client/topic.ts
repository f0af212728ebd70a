import { limits } from "./api/limits.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import type { MufakatError } from "./errors.ts";
import type { Input, Output } from "./operations.ts";
import { type OptionReaders, readOptions, requestOptions, refuseOptions } from "./options.ts";
import { type Fields, fieldsOf, nameOrGiven } from "./queue.ts";
import { eventInput, type EventOptions, eventOptions, seconds, split } from "./queue/messages.ts";
import { type Destination, Publisher } from "./queue/publisher.ts";
import { SharedReads } from "./shared-reads.ts";
import { type EventHandler, listen, type Listener, type ListenOptions } from "./topic/listener.ts";
import { readKeys, readPosition } from "./topic/options.ts";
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
} from "./values.ts";

export interface BatchEvent<Data> extends EventOptions {
  readonly data: Data;
}

export interface PublishedEvent {
  readonly position: number;
  /** The topic already knew the `dedupeId`, and `position` is the original event's. */
  readonly duplicate: boolean;
}

export interface SubscribeOptions extends RequestOptions, Pick<ListenOptions, "keys"> {
  /**
   * Makes each event's key the group of its message, so that the events of one key are handled one at a time, in order.
   * An event without a key has the topic's name as its group.
   */
  readonly groupByKey?: boolean | undefined;
}

export interface TopicSettings {
  /** How long the topic keeps an event for listeners. Defaults to five minutes. */
  readonly retentionMs: number;
  /** How many bytes of events it keeps. Defaults to 64 MiB. */
  readonly maxBytes: number;
  /** How long it remembers a dedupe id. Defaults to five minutes. */
  readonly dedupeWindowMs: number;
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
  publish(data: Data, options?: RequestOptions & EventOptions): Promise<PublishedEvent>;

  /**
   * Publishes events in their order. Up to 1,000 events and 1 MB are published together or not at all.
   *
   * @example
   * ```ts
   * await cluster.topic("orders").publishBatch([{ data: { id: 42 }, key: "paid" }, { data: { id: 43 } }]);
   * ```
   */
  publishBatch(events: readonly BatchEvent<Data>[], options?: RequestOptions): Promise<PublishedEvent[]>;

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
   * Makes each later event whose key matches enter the queue once, as a message. A repeat only replaces the options.
   *
   * @example
   * ```ts
   * await cluster.topic("orders").subscribe("billing", { keys: ["paid", "refund.*"] });
   * ```
   */
  subscribe(queue: string, options?: SubscribeOptions): Promise<void>;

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
type EventDestination = Destination<BatchEvent<unknown>, EventInput, PublishedEvent>;

/** What the handles of one client share. */
interface Shared {
  readonly caller: Caller;
  readonly publisher: Publisher<BatchEvent<unknown>, EventInput, PublishedEvent>;
  readonly reads: SharedReads<"topics.read">;
}

/** All events of a topic count as one ordering group, so a later event cannot overtake the retry of an earlier one. */
const ONE_GROUP = [""];

const publishOptions = { ...requestOptions, ...eventOptions };
const batchEvent = { data: keepAsGiven, ...eventOptions };
const subscribeOptions = { ...requestOptions, keys: readKeys, groupByKey: readSwitch };
const unsubscribeOptions = { ...requestOptions, dropBacklog: readSwitch };
const settingReaders: OptionReaders<TopicSettings> = {
  retentionMs: readNumber,
  maxBytes: readNumber,
  dedupeWindowMs: readNumber,
};
const listenOptions: OptionReaders<ListenOptions> = {
  ...requestOptions,
  keys: readKeys,
  after: readPosition,
  onGap: readHook,
  onError: readHook,
};

export function topicMethods(caller: Caller): TopicMethods {
  const shared = {
    caller,
    publisher: new Publisher(caller, topicDestination(caller)),
    reads: new SharedReads(caller, "topics.read"),
  };
  return {
    topic(name, extra?: unknown) {
      refuseOptions("topic", extra);
      return topicOf(shared, name);
    },
  };
}

export function topicDestination(caller: Caller): EventDestination {
  return {
    kind: "topic",
    split: (events) =>
      split(
        events.map((event) => eventInput(caller, event.data, event)),
        ({ key = "", dedupe_id: id = "" }) => key + id,
      ),
    groupsOf: () => ONE_GROUP,
    async send(topic, events, options) {
      const { positions, duplicates } = await caller.call("topics.publishBatch", { topic, events }, options);
      const known = new Set(duplicates);
      return positions.map((position, at) => ({ position, duplicate: known.has(at) }));
    },
  };
}

export function topicPublishing<Data>(
  publisher: Shared["publisher"],
  topic: () => string,
): Pick<Topic<Data>, "publish" | "publishBatch"> {
  return {
    async publish(data, given, next?: unknown) {
      const options = readOptions("topic.publish", given, publishOptions, next);
      const { key, dedupeId } = options;
      return (await publisher.publish(topic(), [{ data, key, dedupeId }], options))[0] as PublishedEvent;
    },
    publishBatch: async (events, options, next?: unknown) =>
      publisher.publish(topic(), readList(events, "events").map(readEvent), checked("publishBatch", options, next)),
  };
}

function checked(method: string, options?: RequestOptions, next?: unknown): RequestOptions {
  return readOptions(`topic.${method}`, options, requestOptions, next);
}

function topicOf<Data>({ caller, publisher, reads }: Shared, givenName: string): Topic<Data> {
  const topic = readForHandle(readText, givenName, "The topic's name");
  return {
    name: nameOrGiven(topic, givenName),
    ...topicPublishing(publisher, topic),
    async listen(handler, given) {
      refuseGenerator(readFunction(handler, "The handler"), "The handler");
      const { keys, after, ...options } = readOptions("topic.listen", given, listenOptions);
      const start = after as number | "start" | undefined;
      return listen(caller, reads, { ...options, topic: topic(), handler, after: start, key: keys?.join() });
    },
    async subscribe(queue, given, next?: unknown) {
      const options = readOptions("topic.subscribe", given, subscribeOptions, next);
      const input = { topic: topic(), queue: readText(queue, "The queue's name"), keys: options.keys };
      // A node of 0.7.0 would refuse the field even if it is false.
      await caller.call("topics.subscribe", { ...input, group_by_key: options.groupByKey || undefined }, options);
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
      const { retentionMs, maxBytes, dedupeWindowMs } = settings as Partial<TopicSettings>;
      const retention = seconds("retentionMs", retentionMs, limits.minTopicRetentionMs, limits.maxTopicRetentionMs);
      const window = seconds("dedupeWindowMs", dedupeWindowMs, 0, limits.maxDedupeWindowMs);
      const input = { topic: topic(), retention, max_bytes: maxBytes, dedupe_window: window };
      const reply = await caller.call("topics.configure", input, checked("configure", options));
      return {
        retentionMs: reply.retention_ms,
        maxBytes: reply.max_bytes,
        dedupeWindowMs: reply.dedupe_window_ms ?? 0,
      };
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

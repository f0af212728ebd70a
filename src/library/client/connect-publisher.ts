import type { Caller } from "./caller.ts";
import { closingMethods, type Cluster } from "./cluster.ts";
import { type Addresses, type ConnectOptions, connectOptions, prepareClient } from "./connect.ts";
import { httpTransport } from "./http-transport.ts";
import { refuseOptions } from "./options.ts";
import { perRequest } from "./per-request.ts";
import { nameOrGiven, type Queue, queuePublishing } from "./queue.ts";
import { queueDestination } from "./queue/messages.ts";
import { Publisher } from "./queue/publisher.ts";
import { isWorkerd, networkOf } from "./runtime.ts";
import { type Topic, topicDestination, topicPublishing } from "./topic.ts";
import { readForHandle, readText } from "./values.ts";

export type PublisherOptions = Omit<ConnectOptions, "transport" | "WebSocket" | "nearCache">;

type Publishing = "name" | "publish" | "publishBatch";

/** The part of a {@link Cluster} that publishes messages and events. */
export interface PublishingClient extends Pick<Cluster, "close">, AsyncDisposable {
  /** Returns a handle that publishes to a queue. */
  queue<Data = unknown>(name: string): Pick<Queue<Data>, Publishing>;
  /** Returns a handle that publishes to a topic. */
  topic<Data = unknown>(name: string): Pick<Topic<Data>, Publishing>;
}

/**
 * Creates a client like `connect`, which only publishes, and uses HTTP. A bundler then leaves out the rest of the
 * library, which suits an edge function.
 *
 * @example
 * ```ts
 * const publisher = connectPublisher("127.0.0.1:8001", { timeoutMs: 5_000 });
 * await publisher.close();
 * ```
 */
export function connectPublisher(urls?: Addresses, options?: PublisherOptions): PublishingClient;
export function connectPublisher(options: PublisherOptions): PublishingClient;
export function connectPublisher(
  first?: Addresses | PublisherOptions,
  second?: PublisherOptions,
  next?: unknown,
): PublishingClient {
  const { transport: _transport, WebSocket: _socket, nearCache: _nearCache, ...readers } = connectOptions;
  const { create } = prepareClient("connectPublisher", [first, second, next], readers, (options, clock) =>
    httpTransport({ clock, fetch: networkOf(options).fetch, token: options.token }),
  );
  return isWorkerd ? perRequest(create, publishingOver) : publishingOver(create());
}

function publishingOver(caller: Caller): PublishingClient {
  const messages = new Publisher(caller, queueDestination(caller));
  const events = new Publisher(caller, topicDestination(caller));
  return {
    queue(name, extra?: unknown) {
      refuseOptions("queue", extra);
      const queue = readForHandle(readText, name, "The queue's name");
      return { name: nameOrGiven(queue, name), ...queuePublishing(messages, queue) };
    },
    topic(name, extra?: unknown) {
      refuseOptions("topic", extra);
      const topic = readForHandle(readText, name, "The topic's name");
      return { name: nameOrGiven(topic, name), ...topicPublishing(events, topic) };
    },
    ...closingMethods(caller),
  };
}

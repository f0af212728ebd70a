// The public interface of `mufakat/socket.io`.
import type { Adapter } from "socket.io-adapter";
import { limits } from "../../core/kernel/limits.ts";
import type { Cluster } from "../client/cluster.ts";
import { inRange } from "../client/errors.ts";
import { type OptionReaders, readOptions } from "../client/options.ts";
import { readHook, readNumber, readObject, readText } from "../client/values.ts";
import { checkSocketIo, TopicAdapter } from "./adapter.ts";
import { Channel } from "./channel.ts";
import type { AdapterOptions } from "./options.ts";

export type { AdapterOptions } from "./options.ts";

const DEFAULT_TOPIC = "socket.io";
/** A client takes five seconds to fail over from a hung node, which must not count as an outage. */
const DEFAULT_TIMEOUT_MS = 10_000;

const adapterOptions: OptionReaders<AdapterOptions> = {
  topic: readText,
  timeoutMs: readNumber,
  onGap: readHook,
  onError: readHook,
};

/**
 * Returns an adapter for Socket.IO 4.8, which connects its servers through a topic. Close the server before the client.
 *
 * @example
 * ```ts
 * const io = new Server({ adapter: createAdapter(cluster) });
 * io.to("kitchen").emit("order", { id: 42 });
 * await io.of("/").adapter.close();
 * ```
 */
export function createAdapter(cluster: Cluster, options?: AdapterOptions): (namespace: { server: object }) => Adapter {
  readObject(cluster, "The cluster");
  checkSocketIo();
  const given = readOptions("createAdapter", options, adapterOptions);
  const timeoutMs = inRange("timeoutMs", given.timeoutMs ?? DEFAULT_TIMEOUT_MS, 1, limits.maxRetryMs);
  const settings = { ...given, topic: given.topic ?? DEFAULT_TOPIC, timeoutMs };
  const channels = new WeakMap<object, Channel>();
  // Socket.IO calls this with `new`, which an arrow function does not allow.
  return function (namespace) {
    const known = channels.get(namespace.server);
    const channel = known === undefined || known.isClosed ? new Channel(cluster, settings) : known;
    channels.set(namespace.server, channel);
    return new TopicAdapter(namespace, channel);
  };
}

import type { RedisAddress } from "../../../src/io/redis/address.ts";
import type { RedisTimings } from "../../../src/io/redis/connection.ts";
import type { DeploymentMemory } from "../../../src/io/redis/deployment.ts";
import { randomNonce } from "../../../src/server/random-id.ts";
import { parseRedisUrl } from "../../../src/server/queues/redis/redis-url.ts";
import { RedisParts } from "../../../src/server/queues/redis/redis-parts.ts";
import { RedisQueues } from "../../../src/server/queues/redis/redis-queues.ts";
import type { Logger } from "../../../src/server/running-node.ts";

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

export interface OpenOptions {
  readonly clusterName?: string;
  readonly nodeId?: string;
  readonly log?: Logger;
  readonly timings?: Partial<RedisTimings>;
  /** What the node remembers from before a restart. */
  readonly memory?: DeploymentMemory;
  /** Replaces parts of the parsed URL, or adds some such as `wait`. */
  readonly address?: Partial<RedisAddress>;
}

/** Opens one node's queue backend on the Redis at `url`. */
export async function openRedisQueues(url: string, options: OpenOptions = {}) {
  const address = parseRedisUrl(url);
  if (address === undefined) throw new Error(`invalid Redis URL: ${url}`);
  const parts = new RedisParts({
    clusterName: "test",
    nodeId: "node1",
    log: silent,
    nonce: randomNonce,
    wallMs: () => Date.now(),
    ...options,
    address: { ...address, ...options.address },
  });
  await parts.start().catch(async (error: unknown) => {
    await parts.close();
    throw error;
  });
  return { parts, queues: new RedisQueues(parts), [Symbol.asyncDispose]: () => parts.close() };
}

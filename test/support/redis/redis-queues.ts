import type { Logger } from "../../../src/core/kernel/logger.ts";
import type { RedisAddress } from "../../../src/node/io/redis/address.ts";
import type { RedisTimings } from "../../../src/node/io/redis/connection.ts";
import type { DeploymentMemory } from "../../../src/node/io/redis/deployment.ts";
import { randomNonce } from "../../../src/node/server/plumbing/base/random-id.ts";
import { parseRedisUrl } from "../../../src/node/server/plumbing/redis/redis-url.ts";
import { RedisParts } from "../../../src/node/server/features/queues/redis/redis-parts.ts";
import { RedisQueues } from "../../../src/node/server/features/queues/redis/redis-queues.ts";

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
    address: { ...address, allowsLoss: true, ...options.address },
  });
  await parts.start().catch(async (error: unknown) => {
    await parts.close();
    throw error;
  });
  return { parts, queues: new RedisQueues(parts), [Symbol.asyncDispose]: () => parts.close() };
}

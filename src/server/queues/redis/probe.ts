import { type RedisAddress, RedisConnection } from "../../../io/redis/connection.ts";
import type { RedisUse } from "../../../io/redis/permissions.ts";
import { StartError } from "../../../kernel/start-error.ts";
import type { NodeConfiguration } from "../../configuration.ts";
import type { Logger } from "../../running-node.ts";

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Whether a Redis instance is usable now. */
export interface RedisProbe {
  readonly state: "fit" | "away" | "unfit";
  /** The durability level if it is fit; otherwise the problem. */
  readonly detail: string;
}

/** Probe results for a node's stores. Undefined if that store does not use Redis. */
export interface RedisProbes {
  readonly queues: RedisProbe | undefined;
  readonly cache: RedisProbe | undefined;
}

export async function probeStores({ redis, cache }: NodeConfiguration, clusterName: string): Promise<RedisProbes> {
  const [queues, values] = await Promise.all([
    redis && probeRedis(redis, clusterName, "queues"),
    cache?.behind?.type === "redis" ? probeRedis(cache.behind.address, clusterName, "cached values") : undefined,
  ]);
  return { queues, cache: values };
}

/** Checks everything that a node needs from Redis, and leaves no keys there. */
export async function probeRedis(address: RedisAddress, clusterName: string, keeps: RedisUse): Promise<RedisProbe> {
  const connection = new RedisConnection({ address, name: "check", log: silent, keeps, clusterName });
  try {
    await connection.start();
    const [notice] = connection.notices;
    // A node would run despite a notice, but a preflight check should report it.
    if (notice !== undefined) return { state: "unfit", detail: notice };
    if (connection.refusal !== undefined) return { state: "unfit", detail: connection.refusal };
    if (connection.isUsable) return { state: "fit", detail: connection.durability };
    return { state: "away", detail: connection.reason };
  } catch (error) {
    if (error instanceof StartError) return { state: "unfit", detail: error.message };
    throw error;
  } finally {
    await connection.close();
  }
}

import type { Logger } from "../../../../../core/kernel/logger.ts";
import type { RedisAddress } from "../../../../io/redis/address.ts";
import type { InspectedDirectory } from "../../../../io/disk/data-directory.ts";
import { type DeploymentMemory, NO_DEPLOYMENT } from "../../../../io/redis/deployment.ts";
import { RedisHealth } from "../../../../io/redis/health.ts";
import type { RedisUse } from "../../../../io/redis/permissions.ts";
import { RedisRouter } from "../../../../io/redis/router.ts";
import { StartError } from "../../../../../core/kernel/start-error.ts";
import type { BaseConfiguration } from "../../../plumbing/base/configuration.ts";
import { openRedisAccess } from "../../../plumbing/redis/redis-access.ts";
import { redisView } from "../../../plumbing/redis/redis-health.ts";

const silent: Logger = { debug() {}, info() {}, warn() {}, error() {} };

/** Whether a Redis instance is usable now. */
export interface RedisProbe {
  readonly state: "healthy" | "away" | "unhealthy";
  /** The durability level if it is healthy; otherwise the problem. */
  readonly detail: string;
  /** Only for a Sentinel set or a Cluster. */
  readonly found?: ReturnType<typeof redisView>;
}

/** Probe results for a node's stores. Undefined if that store does not use Redis. */
export interface RedisProbes {
  readonly queues: RedisProbe | undefined;
  readonly cache: RedisProbe | undefined;
}

/** @param log gets the warnings about local files, as opposed to those about Redis */
export async function probeStores(
  configuration: BaseConfiguration,
  clusterName: string,
  directory: InspectedDirectory | undefined,
  log: Logger,
): Promise<RedisProbes> {
  const { redis, cache } = configuration;
  const access = await openRedisAccess(configuration, log, directory);
  const probe = (keeps: RedisUse) => access && probeRedis(access.address, clusterName, keeps, access.memory);
  const [queues, values] = await Promise.all([
    redis && probe("queues"),
    cache?.behind?.type === "redis" ? probe("cached values") : undefined,
  ]);
  return { queues, cache: values };
}

/** Checks everything that a node needs from Redis, and leaves no keys there. */
export async function probeRedis(
  address: RedisAddress,
  clusterName: string,
  keeps: RedisUse,
  remembered: DeploymentMemory = { known: NO_DEPLOYMENT, isReadOnly: true },
): Promise<RedisProbe> {
  // A copy, because the probes of the two stores run at the same time and must not learn from each other.
  const memory = { ...remembered };
  const router = new RedisRouter({ address, memory, name: "check", log: silent, keeps, clusterName });
  try {
    await router.start();
    const health = new RedisHealth(router);
    await health.examineReplicas();
    const report = health.report();
    const { problems, outages, durability } = report;
    const found = address.topology && { found: redisView(report) };
    // A node would run despite some of the problems, but a preflight check should report them.
    if (problems.length > 0) return { state: "unhealthy", detail: problems.join(" "), ...found };
    if (outages.length > 0) return { state: "away", detail: outages.join("; "), ...found };
    return { state: "healthy", detail: durability, ...found };
  } catch (error) {
    if (error instanceof StartError) return { state: "unhealthy", detail: error.message };
    throw error;
  } finally {
    await router.close();
  }
}

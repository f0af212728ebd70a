/** Opens the outside services that a node's settings name. */
import type { Logger } from "../../../core/kernel/logger.ts";
import { systemClock } from "../../io/clocks.ts";
import { RedisHealth } from "../../io/redis/health.ts";
import { openCacheStore } from "../cache/open-store.ts";
import type { NodeConfiguration } from "../configuration.ts";
import { openRedisQueues } from "../queues/redis/redis-queues.ts";
import { randomNonce } from "../random-id.ts";
import { openRedisAccess } from "./redis-access.ts";
import type { OnClose } from "../running-node.ts";
import type { NodeContext } from "../subsystem.ts";
import type { OtlpTracer } from "../telemetry/tracing/otlp-tracer.ts";

/** Loads OpenTelemetry only if tracing is on. */
export async function openTracer(
  { tracesUrl, nodeId }: NodeConfiguration,
  log: Logger,
  onClose: OnClose,
): Promise<OtlpTracer | undefined> {
  if (tracesUrl === undefined) return undefined;
  const otlp = await import("../telemetry/tracing/otlp-tracer.ts");
  const tracer = new otlp.OtlpTracer(tracesUrl, nodeId, log);
  onClose(() => tracer.close());
  return tracer;
}

/** @throws {StartError} if a store is misconfigured */
export async function openStores(
  configuration: NodeConfiguration,
  clusterName: string,
  log: Logger,
  onClose: OnClose,
): Promise<Pick<NodeContext, "queueStore" | "cacheStore" | "redisHealth">> {
  const { nodeId, redis, cache } = configuration;
  const access = await openRedisAccess(configuration, log, false);
  const user = { clusterName, nodeId, log };
  const wallMs = (): number => systemClock.wallMs();
  const queueStore = redis && access && (await openRedisQueues({ ...user, ...access, nonce: randomNonce, wallMs }));
  onClose(() => queueStore?.close());
  const cacheStore = cache?.behind && (await openCacheStore(cache.behind, user, access));
  onClose(() => cacheStore?.close());
  const redisHealth = [queueStore?.router, cacheStore?.router].flatMap((router) =>
    router ? [new RedisHealth(router)] : [],
  );
  for (const health of redisHealth) {
    health.watch();
    onClose(() => health.close());
  }
  return { queueStore, cacheStore, redisHealth };
}

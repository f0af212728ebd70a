import { isStalled } from "../../../../core/queue/push-fields.ts";
import type { Clock } from "../../../../library/client/clock.ts";
import { DEFAULT_METRICS_QUEUES } from "../../plumbing/base/configuration.ts";
import type { ShardSubsystem } from "../../plumbing/shards/open.ts";
import type { QueueSubsystem } from "../queues/open.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { seriesBy, type SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";
import type { Tracer } from "../../plumbing/telemetry/tracing/trace.ts";
import type { Endpoints } from "./endpoints.ts";
import { pushOperations } from "./operations.ts";
import type { PushedShard, PusherDependencies } from "./pusher.ts";
import { Pushers } from "./pushers.ts";

/** What push needs beyond the common context. */
export interface PushContext extends NodeContext {
  /** The dependencies of the pushers. This `clock` sets timers as well as telling the time. */
  readonly push: { readonly endpoints: Endpoints; readonly clock: Clock; readonly tracer?: Tracer | undefined };
}

/** Starts push delivery: the messages of each queue that has a push target are sent to its HTTP endpoint. */
export function openPush(
  context: PushContext,
  { shards }: ShardSubsystem,
  { store, checkingNames }: QueueSubsystem,
): Subsystem {
  const { clock, endpoints, tracer } = context.push;
  const deps: PusherDependencies = {
    clock,
    realTimeMs: () => Date.now() + context.majorityClock.correctionMs,
    endpoints,
    tracer,
    log: context.log,
    use: { requests: 0, bytes: 0 },
    results: { acked: 0, failed: 0, throttled: 0, unanswered: 0, unsent: 0 },
    isStopping: false,
  };
  const pushers = new Pushers(shards, deps);
  return {
    handlers: (register) => pushOperations(checkingNames(register), store, endpoints),
    metrics: pushMetrics(deps, pushers, shards, context.configuration.metricsQueues ?? DEFAULT_METRICS_QUEUES),
    tick: () => pushers.tick(),
    dueAtMs: () => clock.wallMs() + pushers.dueInMs,
    finish: () => pushers.stop(),
    close: () => pushers.close(),
  };
}

/** Only a shard's leader reports its pushes. */
function pushMetrics(
  { clock, use, results }: PusherDependencies,
  pushers: Pushers,
  shards: readonly PushedShard[],
  maxQueues: number,
): SubsystemMetrics {
  return {
    text(page, mayShow) {
      const pushes = shards.flatMap((shard) => (shard.leads() ? shard.machine.queues.pushes() : []));
      // A failed endpoint is probed only when there is a message to send, so an empty queue's stalled state may be
      // outdated and is not reported.
      const stalled = pushes
        .filter(
          ({ queue, health, hasMessages }) => isStalled(health.state) && (hasMessages || pushers.isDelaying(queue)),
        )
        .map(({ queue, health }) => [queue, Math.max(0, clock.wallMs() - health.sinceMs) / 1000] as const)
        .sort((a, b) => b[1] - a[1]);
      const ends = seriesBy("result", Object.entries(results));
      const named = seriesBy("queue", stalled.filter(([queue]) => mayShow(queue)).slice(0, maxQueues));
      page.add("mufakat_pushes", "gauge", "Queues with a push in the shards that this node leads.", pushes.length);
      page.add("mufakat_push_open_requests", "gauge", "Webhook requests that are open or about to be.", use.requests);
      page.add("mufakat_push_requests_total", "counter", "Webhook requests, by how they ended.", ends);
      const stall =
        "How long the webhook has been down or throttled. Only such queues have a series, while messages wait.";
      page.add("mufakat_push_stall_seconds", "gauge", stall, named);
    },
  };
}

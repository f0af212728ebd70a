import { ApiError } from "../../../../api/errors.ts";
import { DEFAULT_METRICS_QUEUES } from "../../plumbing/base/configuration.ts";
import { toQueueError } from "../../plumbing/shards/shard-client.ts";
import type { ShardSubsystem } from "../../plumbing/shards/open.ts";
import type { QueueContext, QueueSubsystem } from "../queues/open.ts";
import { queueApiError } from "../../plumbing/shards/errors.ts";
import type { Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { Forwarder } from "./forwarder.ts";
import { topicMetrics } from "./metrics.ts";
import { eventOperations, topicOperations } from "./operations.ts";
import { TopicReader } from "./reader.ts";
import { TopicShards } from "./topic-shards.ts";

/** Topics, which live in the shards. */
export function openTopics(
  context: QueueContext,
  { shards: hosted }: ShardSubsystem,
  { checkingNames }: QueueSubsystem,
): Subsystem {
  const { clock, engine, group, log, queueStore: redis } = context;
  const wallMs = (): number => clock.wallMs();
  const shards = new TopicShards(hosted, wallMs);
  const reader = new TopicReader(shards, clock);
  const forwarder = new Forwarder({
    shards,
    clock,
    log,
    termOf: (shard) => engine.group(shard.group)?.raft.term ?? 0,
    hasRoom: () => group.refusalOfNewData() === undefined,
  });
  for (const shard of hosted) {
    shard.machine.onChanged("topics", (topic) => {
      reader.changed(topic);
      forwarder.wake(shard, topic);
    });
  }
  const embeddedShards = (): TopicShards => {
    if (redis === undefined) return shards;
    throw new ApiError("bad_request", {
      message: "Topics need the embedded queue store, and this cluster keeps its queues in Redis: use Redis's streams.",
      details: { feature: "topics" },
    });
  };
  const counters = { published: 0, read: 0, gaps: 0 };
  const deps = { shards: embeddedShards, reader, counters, admit: () => group.admit(), wallMs };
  const limit = context.configuration.metricsQueues ?? DEFAULT_METRICS_QUEUES;
  return {
    handlers(register) {
      eventOperations(register, deps);
      topicOperations(checkingNames(register), deps);
    },
    tick: () => forwarder.tick(),
    apiError: (error) => queueApiError(toQueueError(error)),
    metrics: topicMetrics({ shards: hosted, counters, waitingReads: () => reader.waitingCount, wallMs, limit }),
    refuse() {
      reader.close();
      forwarder.close();
    },
    close: () => forwarder.close(),
  };
}

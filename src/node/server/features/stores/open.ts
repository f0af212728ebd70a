import { DEFAULT_METRICS_QUEUES } from "../../plumbing/base/configuration.ts";
import { queueApiError } from "../../plumbing/shards/errors.ts";
import type { ShardSubsystem } from "../../plumbing/shards/open.ts";
import { toQueueError } from "../../plumbing/shards/shard-client.ts";
import { WaitingReader } from "../../plumbing/shards/waiting-reader.ts";
import type { Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { QueueContext } from "../queues/open.ts";
import { EffectForwarder } from "./forwarder.ts";
import { storeMetrics } from "./metrics.ts";
import { readOperations, viewOperations } from "./reads.ts";
import { StoreShards } from "./store-shards.ts";
import { writeOperations } from "./writes.ts";

export interface StoreContext extends QueueContext {
  /** The in-memory cluster removes delivered effects at once, so that its stats are final when it is idle. */
  readonly effectSettleMs?: number;
}

/** Stores, which live in the shards, also if the queues are in Redis. */
export function openStores(context: StoreContext, { storeShards: hosted }: ShardSubsystem): Subsystem {
  const { clock, engine, group, log } = context;
  const shards = new StoreShards(hosted);
  const reader = new WaitingReader(clock);
  const forwarder = new EffectForwarder({
    shards,
    clock,
    log,
    settleMs: context.effectSettleMs,
    termOf: (shard) => engine.group(shard.group)?.raft.term ?? 0,
    hasRoom: () => group.refusalOfNewData() === undefined,
  });
  for (const shard of hosted) {
    shard.machine.onChanged("stores", (store) => {
      reader.changed(store);
      forwarder.wake(shard);
    });
  }
  const counters = { transactions: { committed: 0, duplicate: 0, failed: 0, limit: 0 }, keysRead: 0, gaps: 0 };
  const limit = context.configuration.metricsQueues ?? DEFAULT_METRICS_QUEUES;
  return {
    handlers(register) {
      writeOperations(register, {
        shards,
        hasTargets: context.queueStore === undefined,
        counters,
        refusalOfNewData: () => group.refusalOfNewData(),
        wallMs: () => clock.wallMs(),
      });
      readOperations(register, { shards, reader, counters });
      viewOperations(register, shards);
    },
    tick: () => forwarder.tick(),
    apiError: (error) => queueApiError(toQueueError(error)),
    metrics: storeMetrics({ shards: hosted, counters, waitingReads: () => reader.waitingCount, limit }),
    refuse() {
      reader.close();
      forwarder.close();
    },
    close: () => forwarder.close(),
  };
}

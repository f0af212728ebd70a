import type { Steps } from "../../../core/kernel/steps.ts";
import { openAccess } from "../features/tokens/open.ts";
import { openLastBackup } from "../features/backup/last-backup.ts";
import { type CacheContext, type CacheSubsystem, openCache } from "../features/cache/open.ts";
import { openCluster } from "../features/cluster/open.ts";
import { openReplicaCount } from "../features/cluster/replica-count.ts";
import { openNodeHealth } from "../features/cluster/node-health.ts";
import { openJobs } from "../features/jobs/open.ts";
import { type LedgerContext, type LedgerSubsystem, openLedger } from "../features/ledger/open.ts";
import { openLocks } from "../features/locks/open.ts";
import { openPush, type PushContext } from "../features/push/open.ts";
import { openShards, type ShardSubsystem } from "../plumbing/shards/open.ts";
import { openQueues, type QueueContext } from "../features/queues/open.ts";
import type { QueueStore } from "../features/queues/operations/store.ts";
import { openRateLimits } from "../features/rate-limits/open.ts";
import { openRedisHealth } from "../plumbing/redis/redis-health.ts";
import type { Subsystem } from "../plumbing/subsystem/subsystem.ts";
import { type MonitorContext, type MonitorSubsystem, openMonitor } from "../features/monitor/open.ts";
import { openTimeSeries } from "../features/monitor/time-series/open.ts";
import { openStores, type StoreContext } from "../features/stores/open.ts";
import { openTopics } from "../features/topics/open.ts";

/**
 * The union of what the features need. Each feature sees only its own part, and only the code in `assembly/` sees the
 * whole type.
 */
export type AssemblyContext = CacheContext & LedgerContext & MonitorContext & PushContext & QueueContext & StoreContext;

/** The subsystems that other parts of a node use directly. */
export interface OpenSubsystems {
  readonly queues: { readonly store: QueueStore };
  readonly shards: ShardSubsystem;
  readonly cache: CacheSubsystem;
  readonly ledger: LedgerSubsystem;
  readonly dashboard: MonitorSubsystem;
}

/** The subsystems of a node, real or in memory. */
export class Subsystems {
  /** The subsystems in the order of opening. After a failed start, the list holds those that need closing. */
  readonly all: Subsystem[] = [];

  /** Opens all subsystems. It is a generator, so that loading the shards can yield to the event loop. */
  *open(context: AssemblyContext): Steps<OpenSubsystems> {
    this.add(openCluster(context, (nodeId) => this.beforeRemoval(nodeId)));
    this.add(openReplicaCount(context));
    this.add(openNodeHealth(context));
    this.add(openLocks(context));
    // These subsystems tell the time of day. The cache keeps the node's own clock, whose steps reveal a suspended machine.
    const onMajorityTime = { ...context, clock: context.majorityClock };
    const shards = this.add(yield* openShards(onMajorityTime, context.queueStore === undefined));
    const queues = this.add(openQueues(onMajorityTime, shards));
    this.add(openJobs(onMajorityTime, shards));
    this.add(openTopics(onMajorityTime, shards, queues));
    this.add(openStores(onMajorityTime, shards));
    this.add(openPush(context, shards, queues));
    const cache = this.add(openCache(context));
    this.add(openRateLimits(context, cache.host));
    this.add(openRedisHealth(context));
    const ledger = this.add(openLedger(context));
    this.add(openAccess(context));
    this.add(openLastBackup(onMajorityTime));
    this.add(openTimeSeries(context));
    const dashboard = this.add(openMonitor(onMajorityTime, shards, cache, ledger.service));
    return { queues, shards, cache, ledger, dashboard };
  }

  add<Opened extends Subsystem>(subsystem: Opened): Opened {
    this.all.push(subsystem);
    return subsystem;
  }

  tick(): void {
    for (const subsystem of this.all) subsystem.tick?.();
  }

  async finish(): Promise<void> {
    for (const subsystem of this.all) await subsystem.finish?.();
  }

  async refuse(): Promise<void> {
    for (const subsystem of this.all) await subsystem.refuse?.();
  }

  async leave(): Promise<void> {
    for (const subsystem of this.all) await subsystem.leave?.();
  }

  private async beforeRemoval(nodeId: string): Promise<void> {
    for (const subsystem of this.all) await subsystem.beforeRemoval?.(nodeId);
  }

  close(): void {
    for (const subsystem of this.all.toReversed()) subsystem.close?.();
  }
}

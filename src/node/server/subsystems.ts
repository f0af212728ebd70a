import type { Steps } from "../../core/kernel/steps.ts";
import { openAccess } from "./access/open.ts";
import { openLastBackup } from "./backup/last-backup.ts";
import { type CacheContext, type CacheSubsystem, openCache } from "./cache/open.ts";
import { openCluster } from "./cluster/open.ts";
import { openReplicaCount } from "./cluster/replica-count.ts";
import { openNodeHealth } from "./cluster/node-health.ts";
import { openJobs } from "./jobs/open.ts";
import { type LedgerContext, type LedgerSubsystem, openLedger } from "./ledger/open.ts";
import { openLocks } from "./locks/open.ts";
import { openPush, type PushContext } from "./push/open.ts";
import { openQueues, type QueueContext } from "./queues/open.ts";
import type { QueueStore } from "./queues/operations/store.ts";
import { openRateLimits } from "./rate-limits/open.ts";
import { openRedisHealth } from "./redis-health.ts";
import type { Subsystem } from "./subsystem.ts";
import { type MonitorContext, type MonitorSubsystem, openMonitor } from "./telemetry/monitor/open.ts";
import { openTimeSeries } from "./telemetry/time-series/open.ts";
import { openTopics } from "./topics/open.ts";

/** Everything that any feature needs. Only the assembly sees it whole. */
export type AssemblyContext = CacheContext & LedgerContext & MonitorContext & PushContext & QueueContext;

/** The subsystems that other parts of a node use directly. */
export interface OpenSubsystems {
  readonly queues: { readonly store: QueueStore };
  readonly cache: CacheSubsystem;
  readonly ledger: LedgerSubsystem;
  readonly dashboard: MonitorSubsystem;
}

/** The subsystems of a node, real or in memory. */
export class Subsystems {
  /** The subsystems in the order of opening. After a failed start, the list holds those that need closing. */
  readonly all: Subsystem[] = [];

  /** Pauses while it loads the queues' shards. */
  *open(context: AssemblyContext): Steps<OpenSubsystems> {
    this.add(openCluster(context, (nodeId) => this.beforeRemoval(nodeId)));
    this.add(openReplicaCount(context, context.queueStore !== undefined));
    this.add(openNodeHealth(context));
    this.add(openLocks(context));
    const queues = this.add(yield* openQueues(context));
    this.add(openJobs(context, queues));
    this.add(openTopics(context, queues));
    this.add(openPush(context, queues.store, queues.shards));
    const cache = this.add(openCache(context));
    this.add(openRateLimits(context, cache.host));
    this.add(openRedisHealth(context));
    const ledger = this.add(openLedger(context));
    this.add(openAccess(context));
    this.add(openLastBackup(context));
    this.add(openTimeSeries(context));
    const dashboard = this.add(openMonitor(context, cache, ledger.service));
    return { queues, cache, ledger, dashboard };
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

import type { CacheSubsystem } from "../cache/open.ts";
import type { NodeStatistics } from "../../plumbing/groups/control-group.ts";
import type { LedgerService } from "../ledger/ledger-service.ts";
import type { ShardSubsystem } from "../../plumbing/shards/open.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { HttpStatistics } from "../../plumbing/telemetry/http-statistics.ts";
import type { SeriesFiles } from "./time-series/series-files.ts";
import { Monitor } from "./monitor.ts";
import { monitorOperations } from "./operations.ts";

/** What the dashboard's figures need beyond the common context. */
export interface MonitorContext extends NodeContext {
  /** The counters that the dashboard shows. */
  readonly counters?: { readonly http: HttpStatistics; readonly statistics: () => NodeStatistics };
  /** Opens the files that keep the history of one kind of queue. */
  readonly openSeriesFiles?: (kind: string) => SeriesFiles;
}

export interface MonitorSubsystem extends Subsystem {
  /** Undefined if the node has no counters. */
  readonly monitor: Monitor | undefined;
}

/** The figures and overviews that the dashboard reads. */
export function openMonitor(
  context: MonitorContext,
  { shards }: ShardSubsystem,
  cache: CacheSubsystem,
  ledger: LedgerService | undefined,
): MonitorSubsystem {
  const { counters, group, clock } = context;
  const { nodeId, published } = context.configuration;
  const monitor =
    counters && new Monitor({ ...counters, status: group.status, shards, clock, cache, ledger, published });
  return {
    monitor,
    handlers: (register, run) => monitorOperations(register, run, nodeId, monitor),
    refuse: () => monitor?.recorder.stop(),
    close: () => monitor?.stop(),
  };
}

import type { CacheSubsystem } from "../../cache/open.ts";
import type { LedgerService } from "../../ledger/ledger-service.ts";
import type { NodeContext, Subsystem } from "../../subsystem.ts";
import { Monitor } from "./monitor.ts";
import { monitorOperations } from "./operations.ts";

export interface MonitorSubsystem extends Subsystem {
  /** Undefined if the node has no counters. */
  readonly monitor: Monitor | undefined;
}

/** The figures and overviews that the dashboard reads. */
export function openMonitor(
  context: NodeContext,
  cache: CacheSubsystem,
  ledger: LedgerService | undefined,
): MonitorSubsystem {
  const { counters, group } = context;
  const { nodeId, published } = context.configuration;
  const monitor = counters && new Monitor({ ...counters, status: group.status, cache, ledger, published });
  return {
    monitor,
    handlers: (register, run) => monitorOperations(register, run, nodeId, monitor),
    refuse: () => monitor?.recorder.stop(),
    close: () => monitor?.stop(),
  };
}

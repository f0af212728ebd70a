import type { ControlGroup } from "../../plumbing/groups/control-group.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";
import { lockOperations } from "./operations.ts";

/** Locks, semaphores, sessions and fences. Their state is in the control group. */
export function openLocks({ group, configuration }: NodeContext): Subsystem {
  return {
    handlers: (register) => lockOperations(register, group, configuration),
    metrics: lockMetrics(group, () => group.observerCount),
  };
}

export function lockMetrics(group: Pick<ControlGroup, "state">, observers: () => number): SubsystemMetrics {
  return {
    figures() {
      const { locks, semaphores, holds, waiters, sessions, fences } = group.state.locks.counts;
      return [
        ["mufakat_locks", "gauge", "Locks held or waited for.", locks],
        ["mufakat_semaphores", "gauge", "Semaphores held or waited for.", semaphores],
        ["mufakat_locks_held", "gauge", "Lock and semaphore holds, counting each reader of a shared lock.", holds],
        ["mufakat_lock_waiters", "gauge", "Waiters queued for locks and semaphores.", waiters],
        ["mufakat_lock_observers", "gauge", "Requests to this node that wait for a lock to change.", observers()],
        ["mufakat_sessions", "gauge", "Open sessions.", sessions],
        ["mufakat_fences", "gauge", "Resources with a fence.", fences],
      ];
    },
  };
}

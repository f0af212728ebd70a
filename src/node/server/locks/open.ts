import type { NodeContext, Subsystem } from "../subsystem.ts";
import { lockMetrics } from "./metrics.ts";
import { lockOperations } from "./operations.ts";

/** Locks, semaphores, sessions and fences. Their state is in the control group. */
export function openLocks({ group }: NodeContext): Subsystem {
  return {
    handlers: (register) => lockOperations(register, group),
    metrics: lockMetrics(group, () => group.observerCount),
  };
}

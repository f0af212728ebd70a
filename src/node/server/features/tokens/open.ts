import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import { accessMetrics } from "./metrics.ts";
import { tokenOperations } from "./operations.ts";

/**
 * The interval between checks for tokens that are no longer valid. It bounds how long a wait or a connection outlives
 * its token.
 */
const TICK_MS = 100;

/** Opens the handlers and metrics for bearer tokens. */
export function openAccess(context: NodeContext): Subsystem {
  const { gate } = context;
  return {
    handlers: (register) => tokenOperations(register, gate?.store),
    metrics: gate && accessMetrics(gate),
    tick: gate && (() => gate.tick()),
    tickMs: TICK_MS,
  };
}

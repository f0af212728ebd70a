import { capability, supports } from "../kernel/feature-level.ts";
import { commandsOf } from "../machine/commands.ts";
import { limitReached } from "../machine/types.ts";
import type { Queue } from "./queue.ts";
import type { TenantContext } from "../tenant/tenant.ts";
import type { ShardRefusal } from "../tenant/results.ts";
import type { QueueState } from "./state.ts";

/** Declares a command of the queues. List it in `commands.ts`. Durations are integer ms of lease time. */
export const command = commandsOf<TenantContext<QueueState>>();

/** Runs `change` on the named queue, which is created if it does not exist. */
export function changeQueue<const Result>(
  state: QueueState,
  name: string,
  change: (queue: Queue) => Result,
): Result | ShardRefusal {
  const queue = state.queues.findOrAdd(name);
  if (queue === undefined) return limitReached("maxQueues");
  state.touched.add(queue);
  return change(queue);
}

/** Whether a command that would change nothing in a new queue can end at once, without creating that queue. */
export function isAbsent(state: QueueState, name: string): boolean {
  return state.queues.find(name) === undefined && supports(state.featureLevel, capability.noIdleCreation);
}

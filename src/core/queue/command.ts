import { capability, supports } from "../kernel/feature-level.ts";
import { type Command, commandsOf } from "../machine/commands.ts";
import { limitReached } from "../machine/types.ts";
import type { Queue } from "./queue.ts";
import type { QueueOperation } from "./records.ts";
import type { ShardRefusal } from "./results.ts";
import type { QueueState } from "./state.ts";

export interface QueueContext {
  state: QueueState;
  operation: QueueOperation;
  result: ShardRefusal;
}

export type Declared<Value extends object, Result> = Command<QueueContext, Value, Result>;

/** Declares a command of a shard. List it in `commands.ts`. Durations are integer ms of lease time. */
export const command = commandsOf<QueueContext>();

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

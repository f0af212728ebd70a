import { unreachable } from "../kernel/assert.ts";
import { forgetId } from "./dedupe.ts";
import { deadLetter, makeReady } from "./messages.ts";
import type { Queue } from "./queue.ts";
import { expireReceiver } from "./receive.ts";
import { timeOut } from "./settle.ts";
import type { QueueDue, QueueState } from "./state.ts";
import { expireSubscription } from "./subscribe.ts";

/** Handles an item whose deadline has passed: see `MachineRules.expire`. */
export function expire(state: QueueState, due: QueueDue, budget: number): number {
  switch (due.kind) {
    case "message":
      timeOut(state, due);
      break;
    case "queue":
      return 1 + expireQueue(state, due, budget);
    case "receiver":
      expireReceiver(state, due);
      break;
    case "dedupe":
      forgetId(state, due);
      break;
    case "subscription":
      expireSubscription(state, due);
      break;
    default:
      unreachable(due);
  }
  return 1;
}

/** Makes due messages ready and dead-letters expired ones. @returns the number of messages moved */
function expireQueue(state: QueueState, queue: Queue, budget: number): number {
  state.touched.add(queue);
  let ended = 0;
  for (; ended < budget; ended++) {
    const delayed = queue.delayed.peek();
    if (delayed === undefined || delayed.deadlineMs > state.nowMs) break;
    queue.delayed.remove(delayed);
    makeReady(state, delayed, false);
  }
  for (; ended < budget; ended++) {
    const message = queue.expiries.peek()?.message;
    if (message === undefined || message.expiresAtMs > state.nowMs) break;
    deadLetter(state, message, "expired");
  }
  return ended;
}

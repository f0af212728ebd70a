import type { Queue } from "./queue.ts";
import type { Message, Subscriber } from "./records.ts";
import { isLastAttempt } from "./settings.ts";
import type { QueueState } from "./state.ts";

/*
 * A message that kills its worker's process makes every other message of that worker time out with it. The queue cannot
 * tell which one is to blame, so it delivers each of them alone, as far as `maxDeliveries` allows (rule U5).
 * lua/endings.lua and lua/subscribe.lua do the same in Redis.
 */

/** Whether this delivery's timeout makes the message a *suspect*: one that may have crashed its worker. */
export function becomesSuspect(state: QueueState, { isSuspect, subscriber, failures, queue }: Message): boolean {
  if (isSuspect || !holdsSeveral(subscriber)) return false;
  const isLast = isLastAttempt(queue.settings, failures);
  if (!state.rules.countsEveryTimeout) return isLast || failures > 0;
  // A single timeout is usually an ordinary crash, which should not make a worker run its messages one by one. But if
  // only one delivery is left, that is the only chance to deliver the message alone.
  return !isLast && (failures > 0 || isLastAttempt(queue.settings, failures + 1));
}

/**
 * Whether the worker must wait, so that a suspect runs alone: either the worker holds a suspect, or the next message is
 * a suspect and the worker holds other messages.
 */
export function isHeldBack(queue: Queue, subscriber: Subscriber | undefined): boolean {
  if (!holdsSeveral(subscriber)) return false;
  const { first, size } = subscriber.subscription.deliveries;
  if (first === undefined) return false;
  // `first` is checked only if it is the sole delivery, because replicas may order several deliveries differently.
  return (size === 1 && first.isSuspect) || queue.ready.isSuspectNext;
}

/**
 * Whether the worker must send a new request to get the next message, because that is a suspect. A request that has
 * waited may belong to a dead or frozen worker. The suspect would time out there, and be blamed wrongly.
 */
export function needsNewRequest(queue: Queue, subscriber: Subscriber | undefined): boolean {
  return holdsSeveral(subscriber) && queue.ready.isSuspectNext;
}

function holdsSeveral(subscriber: Subscriber | undefined): subscriber is Subscriber {
  return (subscriber?.subscription.report?.capacity ?? 1) > 1;
}

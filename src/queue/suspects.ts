import type { Queue } from "./queue.ts";
import type { Message, Subscriber } from "./records.ts";

/*
 * A message that kills its worker's process makes every other message of that worker time out with it. The queue cannot
 * tell which one is to blame, so it delivers each of them alone before a timeout may dead-letter it (rule U5).
 * lua/endings.lua and lua/subscribe.lua do the same in Redis.
 */

/** Whether the message is in flight to a worker that may hold others beside it. */
export function isInCompany(message: Message): boolean {
  return !message.isSuspect && holdsSeveral(message.subscriber);
}

/** Whether a suspect keeps the worker from the next ready message: the worker holds one, or is too busy to take one. */
export function isHeldBack(queue: Queue, subscriber: Subscriber | undefined): boolean {
  if (!holdsSeveral(subscriber)) return false;
  const { first, size } = subscriber.subscription.deliveries;
  if (first === undefined) return false;
  // The order of several deliveries may differ between replicas.
  return (size === 1 && first.isSuspect) || queue.ready.isSuspectNext;
}

/**
 * Whether the worker must ask again for the next ready message. A request that has waited may be that of a dead or
 * frozen worker, where a suspect would time out alone and take the blame.
 */
export function needsNewRequest(queue: Queue, subscriber: Subscriber | undefined): boolean {
  return holdsSeveral(subscriber) && queue.ready.isSuspectNext;
}

function holdsSeveral(subscriber: Subscriber | undefined): subscriber is Subscriber {
  return (subscriber?.subscription.report?.capacity ?? 1) > 1;
}

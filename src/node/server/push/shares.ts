import { nodeLimits } from "../../limits.ts";

/** Requests that are open or about to be, and the bytes of their bodies. */
export interface Use {
  requests: number;
  bytes: number;
}

/** How many of a push's slots may go to retries that are likely to hang. New messages get the others. */
export function slotsForRetries(concurrency: number): number {
  return Math.max(2, Math.floor(0.7 * concurrency));
}

/**
 * How many more requests a queue may open. It may hold no more than the node has left, so slow endpoints always leave
 * room for the other queues (Choudhury & Hahne, "Dynamic queue length thresholds", 1998).
 */
export function roomFor(queue: Use, node: Use): number {
  if (queue.bytes >= nodeLimits.maxPushBytes - node.bytes) return 0;
  return Math.max(0, Math.ceil((nodeLimits.maxPushRequests - node.requests - queue.requests) / 2));
}

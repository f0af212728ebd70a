import { nodeLimits } from "../../../limits.ts";

/** Requests that are open or about to be, and the bytes of their bodies. */
export interface Use {
  requests: number;
  bytes: number;
}

/**
 * How many more requests a queue may open. A queue may use no more of the node's quota than remains free, so slow
 * endpoints always leave room for the other queues (Choudhury & Hahne, "Dynamic queue length thresholds", 1998).
 */
export function roomFor(queue: Use, node: Use): number {
  if (queue.bytes >= nodeLimits.maxPushBytes - node.bytes) return 0;
  return Math.max(0, Math.ceil((nodeLimits.maxPushRequests - node.requests - queue.requests) / 2));
}

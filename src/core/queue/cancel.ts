import { assert } from "../kernel/assert.ts";
import { CANCELLED } from "../machine/types.ts";
import { finishReceiver } from "./receive.ts";
import type { QueueIngress, Receiver } from "./records.ts";
import { giveBackOne } from "./settle.ts";
import type { QueueState } from "./state.ts";

// Cleans up after a consumer that disconnected or a node that restarted (rule L7).

export function cancelWait(state: QueueState, receiver: Receiver): void {
  finishReceiver(state, receiver, CANCELLED);
}

/** Requeues the messages of a cancelled receive that are still in flight. */
export function revokeGrant(state: QueueState, ingress: QueueIngress, sequence: number): void {
  const batch = ingress.granted.get(sequence);
  assert(batch !== undefined, "a revoked receive must have deliveries");
  // Sort by number, because a snapshot does not keep the order of delivery.
  const inFlight = batch.messages.filter((message) => message.batch === batch);
  for (const message of inFlight.sort((a, b) => a.number - b.number)) giveBackOne(state, message);
}

/**
 * Cancels the waiting receives of a node that has restarted. Messages already delivered through that node may have
 * reached consumers, so they stay in flight.
 */
export function retire(state: QueueState, ingress: QueueIngress): void {
  // Sort by sequence (rules R7, R8). A running replica has the receivers in arrival order, and a restored replica has
  // them by queue. The replicas would otherwise emit outcomes in different orders, and their state hashes would differ.
  const waiting = [...ingress.waiting].sort(([a], [b]) => a - b);
  for (const [, receiver] of waiting) cancelWait(state, receiver);
  for (const batch of ingress.granted.values()) {
    for (const message of batch.messages) if (message.batch === batch) message.batch = undefined;
  }
  ingress.granted.clear();
}

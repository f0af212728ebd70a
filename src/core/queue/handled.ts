/*
 * The ack of a delivery in a store's transaction (rule S3).
 *
 * A worker or a webhook's pusher settles every delivery when its handler ends, and until then the message takes a slot
 * and holds up its group. So such a delivery stays in flight, and is only flagged as *handled*. However it then ends,
 * the message is removed (`requeue`, `settleOne`, `timeOut`). The caller of a plain receive expects the transaction to
 * be its ack, so that delivery ends at once.
 */
import { changes } from "../tenant/transitions.ts";
import type { DeliveryId } from "./fields.ts";
import { acknowledge } from "./messages.ts";
import { delivered } from "./settle.ts";
import type { QueueState } from "./state.ts";

/** @returns why a transaction cannot ack the delivery, or undefined if it can */
export function checkUnhandled(
  state: QueueState,
  queue: string,
  receipt: DeliveryId,
): "stale_attempt" | "unknown_receipt" | undefined {
  const message = delivered(state, queue, receipt);
  if (typeof message === "string") return message;
  return message.isHandled ? "stale_attempt" : undefined;
}

/** Does nothing if the delivery has ended. */
export function ackInTransaction(state: QueueState, queue: string, receipt: DeliveryId): void {
  const message = delivered(state, queue, receipt);
  if (typeof message === "string" || message.isHandled) return;
  const isSettledLater = message.subscriber !== undefined || message.queue.pushed?.has(message.number) === true;
  if (!isSettledLater) return acknowledge(state, message);
  state.transitions.note(changes.handled, message.number);
  message.isHandled = true;
}

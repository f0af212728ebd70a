import { backOffMs } from "./back-off.ts";
import type { DeliveryId, QueueCommand, QueueResult } from "./commands.ts";
import { deadLetter, removeAcked, requeue } from "./messages.ts";
import type { Message } from "./records.ts";
import type { QueueState } from "./state.ts";
import { changes } from "./transitions.ts";
import type { Settlement, SettlementResult } from "./types.ts";

/** Settles each receipt independently. */
export function settle(state: QueueState, command: Extract<QueueCommand, { type: "settle" }>): QueueResult {
  const { queue, receipts, settlement } = command;
  return { type: "settled", ends: receipts.map((receipt) => settleOne(state, queue, receipt, settlement)) };
}

/** Requeues deliveries that never reached a consumer, without counting a failure. */
export function giveBack(state: QueueState, queue: string, receipts: readonly DeliveryId[]): void {
  for (const receipt of receipts) {
    const message = delivered(state, queue, receipt);
    if (typeof message !== "string") giveBackOne(state, message);
  }
}

export function giveBackOne(state: QueueState, message: Message): void {
  const { queue } = message;
  state.touched.add(queue);
  queue.counters.returned += 1;
  requeue(state, message, 0);
}

/** Fails a delivery whose visibility timeout has expired. */
export function timeOut(state: QueueState, message: Message): void {
  const { queue } = message;
  state.touched.add(queue);
  queue.counters.timedOut += 1;
  fail(state, message, 0);
}

export function settleOne(
  state: QueueState,
  name: string,
  receipt: DeliveryId,
  settlement: Settlement,
): SettlementResult {
  const message = delivered(state, name, receipt);
  if (typeof message === "string") return message;
  const { queue } = message;
  state.touched.add(queue);
  switch (settlement.type) {
    case "ack":
      queue.counters.acked += 1;
      removeAcked(state, message);
      return "done";
    case "nack":
      queue.counters.nacked += 1;
      message.reason = settlement.reason ?? message.reason;
      return fail(state, message, settlement.delayMs);
    case "extend":
      state.transitions.note(changes.extended, message.number, settlement.visibilityMs);
      state.deadlines.schedule(message, state.nowMs + settlement.visibilityMs);
      return "done";
  }
}

/**
 * Returns the message if the receipt's attempt is still in flight (rule U1).
 *
 * ↯ A slow consumer's message is redelivered, and its late ack takes the message from the second consumer.
 */
export function delivered(
  state: QueueState,
  queue: string,
  receipt: DeliveryId,
): Message | "stale_attempt" | "unknown_receipt" {
  const message = state.inFlight.get(receipt.message);
  if (message === undefined) return receipt.message <= state.messageCounter ? "stale_attempt" : "unknown_receipt";
  if (message.queue.key !== queue || receipt.attempt > message.attempt) return "unknown_receipt";
  return message.attempt === receipt.attempt && message.nonce === receipt.nonce ? message : "stale_attempt";
}

/** Requeues or dead-letters a failed delivery. @param delayMs undefined selects the queue's back-off */
function fail(state: QueueState, message: Message, delayMs: number | undefined): SettlementResult {
  const { settings } = message.queue;
  message.failures += 1;
  if (settings.maxDeliveries > 0 && message.failures >= settings.maxDeliveries) {
    deadLetter(state, message, "deliveries");
    return "dead";
  }
  requeue(state, message, delayMs ?? backOffMs(settings, message.failures, message.number, message.attempt));
  return message.state === "dead" ? "dead" : "done";
}

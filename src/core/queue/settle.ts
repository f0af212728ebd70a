import { limits } from "../kernel/limits.ts";
import { type Field, list, name, optional, text, upTo } from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import { backOffMs } from "./back-off.ts";
import { command } from "./command.ts";
import { type DeliveryId, deliveryId, visibility } from "./fields.ts";
import { acknowledge, deadLetter, isMoving, requeue } from "./messages.ts";
import type { Message } from "./records.ts";
import { done } from "../tenant/results.ts";
import { settled } from "./results.ts";
import { isLastAttempt } from "./settings.ts";
import type { QueueState } from "./state.ts";
import { becomesSuspect } from "./suspects.ts";
import { changes } from "../tenant/transitions.ts";
import type { Settlement, SettlementResult } from "./types.ts";
import { introduced } from "../migrate/introduced.ts";

export const someReceipts = list(deliveryId, 1, limits.maxReceiveMessages);
const nackDelay = optional(upTo(limits.maxDelayMs));
const nackReason = text(0, limits.maxReasonBytes);

const anySettlement: Field<Settlement> = union([
  variant({ type: "ack", code: 0, fields: {} }),
  variant({ type: "nack", code: 1, fields: { delayMs: nackDelay }, when: (nack) => !hasReason(nack) }),
  variant({ type: "extend", code: 2, fields: { visibilityMs: visibility } }),
  variant({
    type: "nack",
    code: 3,
    since: introduced.queueCorrections,
    fields: { delayMs: nackDelay, reason: nackReason },
  }),
  variant({ type: "deadLetter", code: 4, since: introduced.failureControl, fields: { reason: nackReason } }),
]);

/**
 * Requeues deliveries without counting a failure. The result is `settled` only if one of the messages has expired
 * meanwhile.
 */
export const giveBack = command({
  type: "giveBack",
  code: 3,
  keyed: false,
  reserved: true,
  fields: { queue: name, receipts: someReceipts },
  result: [done, settled],
  execute(state, { queue, receipts }) {
    const ends = receipts.map((receipt) => {
      const message = delivered(state, queue, receipt);
      return typeof message === "string" ? message : giveBackOne(state, message);
    });
    return state.rules.reportsFailures && ends.includes("dead") ? { type: "settled", ends } : { type: "done" };
  },
});

const fields = { queue: name, receipts: someReceipts, settlement: anySettlement };

/** Settles each receipt independently. */
export const settle = command({
  type: "settle",
  code: 4,
  keyed: true,
  reserved: true,
  fields,
  levelOf: ({ settlement }) => (settlement.type === "deadLetter" ? introduced.failureControl : 0),
  result: settled,
  // The fingerprint ignores the reason. Fingerprints are stored, so that cannot change.
  fingerprint: (hash, request) => hash.value({ ...request, settlement: { ...request.settlement, reason: undefined } }),
  execute: (state, { queue, receipts, settlement }) => ({
    type: "settled",
    ends: receipts.map((receipt) => settleOne(state, queue, receipt, settlement)),
  }),
});

export const settleCommands = [giveBack, settle];

export function hasReason(settlement: object): boolean {
  return "reason" in settlement && settlement.reason !== undefined;
}

export function giveBackOne(state: QueueState, message: Message, delayMs: number = 0): SettlementResult {
  const { queue } = message;
  state.touched.add(queue);
  queue.counters.returned += 1;
  requeue(state, message, delayMs);
  return message.state === "dead" ? "dead" : "done";
}

/** Fails a delivery whose visibility timeout has expired. */
export function timeOut(state: QueueState, message: Message): void {
  if (message.isHandled) return acknowledge(state, message);
  const { queue } = message;
  // The leader reports a webhook's timeout itself. So a visibility timeout means that the leader which sent the request
  // is gone, and does not count as a failure of the message (rule U8).
  if (queue.pushed?.has(message.number) === true) return void giveBackOne(state, message);
  state.touched.add(queue);
  queue.counters.timedOut += 1;
  if (becomesSuspect(state, message)) {
    state.transitions.note(changes.suspected, message.number);
    message.isSuspect = true;
    // A message on its last attempt becomes a suspect only before the rule `countsEveryTimeout`. The timeout then does
    // not count as a failure, so that the message is delivered once more, alone.
    if (isLastAttempt(queue.settings, message.failures)) return requeue(state, message, 0);
  }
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
  queue.attendedAtMs = state.nowMs;
  if (settlement.type === "ack" || (message.isHandled && settlement.type !== "extend")) {
    acknowledge(state, message);
    return "done";
  }
  switch (settlement.type) {
    case "nack":
      queue.counters.nacked += 1;
      message.reason = settlement.reason ?? message.reason;
      // The worker lived to send a nack, so this message did not crash it.
      message.isSuspect = false;
      return fail(state, message, settlement.delayMs);
    case "deadLetter":
      queue.counters.nacked += 1;
      message.reason = settlement.reason;
      message.failures += 1;
      deadLetter(state, message, "deliveries");
      return "dead";
    case "extend":
      state.transitions.note(changes.extended, message.number, settlement.visibilityMs);
      state.deadlines.schedule(message, state.nowMs + settlement.visibilityMs);
      return "done";
  }
}

/**
 * Returns the message if the receipt's attempt is still in flight (rule U1). Otherwise a slow consumer's late ack
 * would remove a message that has been redelivered to another.
 */
export function delivered(
  state: QueueState,
  queue: string,
  receipt: DeliveryId,
): Message | "stale_attempt" | "unknown_receipt" {
  const message = state.inFlight.get(receipt.message);
  if (message === undefined) return receipt.message <= state.messageCounter ? "stale_attempt" : "unknown_receipt";
  if (message.queue.key !== queue || receipt.attempt > message.attempt) return "unknown_receipt";
  if (isMoving(message)) return "stale_attempt";
  return message.attempt === receipt.attempt && message.nonce === receipt.nonce ? message : "stale_attempt";
}

/** Requeues or dead-letters a failed delivery. @param delayMs undefined selects the queue's back-off */
function fail(state: QueueState, message: Message, delayMs: number | undefined): SettlementResult {
  const { settings } = message.queue;
  const isLast = isLastAttempt(settings, message.failures);
  message.failures += 1;
  if (isLast) {
    deadLetter(state, message, "deliveries");
    return "dead";
  }
  if (message.isWithSqs) {
    // Taking the next message number puts the message behind all existing messages and ahead of all future ones (rule
    // U10).
    message.place = ++state.messageCounter;
    state.transitions.note(changes.released, message.number, message.place);
  }
  requeue(state, message, delayMs ?? backOffMs(settings, message.failures, message.number, message.attempt));
  return message.state === "dead" ? "dead" : "done";
}

import { limits } from "../kernel/limits.ts";
import { withAttributes } from "./message-attributes.ts";
import { between, flag, name, optional, upTo, type Values } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import { bytesOf } from "./bodies.ts";
import { command } from "./command.ts";
import { nonce as nonceField, visibility } from "./fields.ts";
import { assignDelivery, deliver, takeFollower, takeNext } from "./messages.ts";
import type { Queue } from "./queue.ts";
import { allowance, countDelivery } from "./rate-limit.ts";
import { DeliveryBatch, type Message, type QueueOperation, Receiver, type Subscriber } from "./records.ts";
import type { ShardRefusal } from "../tenant/results.ts";
import { type QueueResult, received, type Received, type TakenMessage } from "./results.ts";
import { isRetry, retryOrder } from "./retries.ts";
import { DEFAULT_SETTINGS, isLastAttempt } from "./settings.ts";
import { noteFirstReceive } from "./sqs.ts";
import type { QueueState } from "./state.ts";
import { isHeldBack, needsNewRequest } from "./suspects.ts";
import { changes } from "../tenant/transitions.ts";
import type { QueueSettings } from "./queue-settings.ts";
import { introduced } from "../migrate/introduced.ts";

/** The fields that a receive and a subscribe share. */
export const receiveFields = {
  /** How long to wait for a message. With 0, the request returns at once. */
  waitMs: upTo(limits.maxWaitMs),
  /** Undefined selects the queue's setting. */
  visibilityMs: optional(visibility),
  /** Random. The nonces of the deliveries are derived from it. */
  nonce: nonceField,
};

const fields = { queue: name, max: between(1, limits.maxReceiveMessages), ...receiveFields };

/** Receives messages. It takes no idempotency key, because only receipts identify its deliveries. */
export const receive = command({
  type: "receive",
  code: 2,
  keyed: false,
  fields,
  result: received,
  execute: (state, request, operation) => executeReceive(state, request, operation, { takesRuns: false, isSqs: false }),
});

/** A receive that may take several messages of one group: see `runs.ts`. */
export const receiveRuns = command({
  type: "receiveRuns",
  code: 22,
  since: introduced.sqs,
  keyed: false,
  fields,
  result: received,
  execute: (state, request, operation) => executeReceive(state, request, operation, { takesRuns: true, isSqs: false }),
});

/** A receive whose messages go behind the waiting ones if their deliveries fail (rule U10). */
export const receiveSqs = command({
  type: "receiveSqs",
  code: 37,
  since: introduced.sqsReleaseOrder,
  keyed: false,
  fields: { ...fields, takesRuns: flag },
  result: received,
  execute: (state, request, operation) =>
    executeReceive(state, request, operation, { takesRuns: request.takesRuns, isSqs: true }),
});

function executeReceive(
  state: QueueState,
  { queue: key, max, waitMs, visibilityMs, nonce }: Values<typeof fields>,
  operation: QueueOperation,
  { takesRuns, isSqs }: Pick<ReceiveParameters, "takesRuns" | "isSqs">,
): Received | ShardRefusal | undefined {
  const queue = waitMs > 0 ? state.queues.findOrAdd(key) : state.queues.find(key);
  if (queue === undefined) return waitMs > 0 ? limitReached("maxQueues") : emptyResult(visibilityMs, DEFAULT_SETTINGS);
  const parameters = { operation, max, visibilityMs, nonce, subscriber: undefined, takesRuns, isSqs };
  return takeOrWait(state, queue, parameters, waitMs);
}

/** @returns undefined if the operation waits */
export function takeOrWait(
  state: QueueState,
  queue: Queue,
  parameters: ReceiveParameters,
  waitMs: number,
): Received | ShardRefusal | undefined {
  const { operation, max, visibilityMs, nonce, subscriber, takesRuns, isSqs } = parameters;
  state.touched.add(queue);
  queue.attendedAtMs = state.nowMs;
  // Waiting receivers go first, even if their message or rate allowance is due but the log entry that would serve them
  // has not been applied yet.
  const isFirst = firstInLine(queue) === undefined;
  const taken = isFirst ? takeUpTo(state, queue, parameters) : undefined;
  if (taken !== undefined) return taken;
  if (waitMs === 0) return emptyResult(visibilityMs, queue.settings);
  if (state.receivers >= state.limits.maxReceivers) return limitReached("maxReceivers");
  const deadlineMs = state.nowMs + waitMs;
  const serial = state.shard.nextSerial();
  addReceiver(
    state,
    new Receiver(serial, queue, operation, max, visibilityMs, nonce, deadlineMs, subscriber, takesRuns, isSqs),
  );
  return undefined;
}

/** Delivers available messages to waiting receivers, longest waiting first. */
export function serveReceivers(state: QueueState, queue: Queue): void {
  while (queue.receivers.size > 0 && available(state, queue) > 0) {
    const first = firstInLine(queue);
    if (first === undefined) return;
    const taken = needsNewRequest(queue, first.subscriber) ? undefined : takeUpTo(state, queue, first);
    if (taken === undefined) expireReceiver(state, first);
    else finishReceiver(state, first, taken);
  }
}

/**
 * The receiver that has waited longest, skipping workers that must wait so that a message suspected of crashing workers
 * runs alone (`suspects.ts`).
 */
function firstInLine(queue: Queue): Receiver | undefined {
  let receiver = queue.receivers.first;
  while (receiver !== undefined && isHeldBack(queue, receiver.subscriber)) receiver = receiver.next;
  return receiver;
}

/**
 * Answers a waiting receive with no messages. That happens when its wait ends, when its worker resumes under a higher
 * epoch, or when the next message is suspected of crashing workers and so needs a new request.
 */
export function expireReceiver(state: QueueState, receiver: Receiver): void {
  finishReceiver(state, receiver, emptyResult(receiver.visibilityMs, receiver.queue.settings));
}

export function emptyResult(visibilityMs: number | undefined, settings: QueueSettings): Received {
  return { type: "received", visibilityMs: visibilityMs ?? settings.visibilityMs, messages: [] };
}

/** The number of messages that the queue may deliver now (rule U3). */
export function available(state: QueueState, queue: Queue): number {
  return Math.min(queue.ready.size, allowed(state, queue));
}

/** The number of deliveries that the queue's limits allow now. */
function allowed(state: QueueState, queue: Queue): number {
  return queue.paused ? 0 : Math.max(0, Math.min(roomInFlight(state, queue), allowance(state, queue)));
}

/** How many more deliveries `maxInFlight` allows, or 0 if the queue is paused. The result may be negative. */
export function roomInFlight(state: QueueState, queue: Queue): number {
  if (queue.paused) return 0;
  const { maxInFlight } = queue.settings;
  const delivered = queue.inFlight - (queue.move?.messages.length ?? 0);
  return (maxInFlight > 0 ? maxInFlight : state.limits.maxInFlight) - delivered;
}

interface ReceiveParameters {
  readonly operation: QueueOperation;
  readonly max: number;
  readonly visibilityMs: number | undefined;
  readonly nonce: number;
  readonly subscriber: Subscriber | undefined;
  readonly takesRuns: boolean;
  readonly isSqs: boolean;
  /** For webhook delivery: the most retried messages to take. */
  readonly retryRoom?: number;
}

/** @returns undefined if no message is available */
function takeUpTo(state: QueueState, queue: Queue, parameters: ReceiveParameters): Received | undefined {
  let { retryRoom } = parameters;
  const mayTake = (): boolean =>
    available(state, queue) > 0 &&
    queue.ready.sizeFor(retryOrder(retryRoom)) > 0 &&
    !isHeldBack(queue, parameters.subscriber);
  if (!mayTake()) return undefined;
  const { ingress, sequence } = parameters.operation;
  const visibilityMs = parameters.visibilityMs ?? queue.settings.visibilityMs;
  const batch = new DeliveryBatch(ingress, sequence);
  const messages: TakenMessage[] = [];
  let bytes = 0;
  let message: Message | undefined;
  while (messages.length < parameters.max && bytes < state.limits.maxReceiveBytes) {
    message = message && parameters.takesRuns && allowed(state, queue) > 0 ? takeFollower(message) : undefined;
    if (message === undefined && !mayTake()) break;
    message ??= takeNext(queue, retryOrder(retryRoom));
    if (retryRoom !== undefined && isRetry(message)) retryRoom -= 1;
    deliver(state, message, parameters.nonce, visibilityMs, batch);
    assignDelivery(message, parameters.subscriber);
    message.isWithSqs = parameters.isSqs;
    if (parameters.isSqs) noteFirstReceive(state, message);
    countDelivery(state, queue);
    bytes += message.body.length;
    const { number, attempt, failures, nonce, priority, attributes, publishedAtMs } = message;
    const body = bytesOf(message.body);
    const history = state.rules.reportsFailures
      ? { failures, isLastAttempt: isLastAttempt(queue.settings, failures) }
      : undefined;
    const taken = { message: number, attempt, nonce, body, priority, publishedAtMs, history };
    messages.push(withAttributes(taken, attributes));
  }
  state.shard.ingresses.find(ingress)?.granted.set(sequence, batch);
  return { type: "received", visibilityMs, messages };
}

/** Queues a receiver to wait for messages. */
function addReceiver(state: QueueState, receiver: Receiver): void {
  const { queue, operation, deadlineMs, serial } = receiver;
  const { ingress: id, sequence } = operation;
  state.transitions.note(changes.receiverAdded, serial, id, sequence);
  queue.receivers.push(receiver);
  receiver.subscriber?.subscription.receivers.add(receiver);
  state.receivers += 1;
  state.deadlines.schedule(receiver, deadlineMs);
  state.shard.suspend(operation, receiver);
}

/** Removes a waiting receiver and answers its operation. */
export function finishReceiver(state: QueueState, receiver: Receiver, result: QueueResult | ShardRefusal): void {
  const { queue, operation } = receiver;
  state.transitions.note(changes.receiverLeft, receiver.serial);
  queue.receivers.remove(receiver);
  queue.attendedAtMs = state.nowMs;
  receiver.subscriber?.subscription.receivers.delete(receiver);
  state.receivers -= 1;
  state.deadlines.cancel(receiver);
  state.touched.add(queue);
  state.shard.finishWaiting(operation, result);
}

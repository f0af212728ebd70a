import { limitReached } from "../machine/types.ts";
import {
  type DeliveryId,
  endsDeliveries,
  type QueueRefusal,
  type QueueResult,
  type Received,
  type Subscribe,
} from "./commands.ts";
import { emptyResult, expireReceiver, serveReceivers, takeOrWait } from "./receive.ts";
import { type Message, type QueueOperation, Subscription } from "./records.ts";
import { DEFAULT_SETTINGS } from "./settings.ts";
import { delivered, giveBackOne, settleOne } from "./settle.ts";
import type { QueueState } from "./state.ts";
import { changes } from "./transitions.ts";
import type { Settlement } from "./types.ts";

const ACK: Settlement = { type: "ack" };

/** Acks, resumes and delivers in one entry (rule U4). @returns undefined if the operation waits */
export function subscribe(state: QueueState, operation: QueueOperation, command: Subscribe): QueueResult | undefined {
  const ends = command.acks.map((receipt) => settleOne(state, command.queue, receipt, ACK));
  const isAcked = ends.every((end) => end === "done");
  // The worker reads a wait as the confirmation of all its acks.
  let result = resumeAndTake(state, operation, command, isAcked ? command.waitMs : 0);
  if (result === undefined) return undefined;
  if (result.type === "error") {
    // A refusal would claim that the acks and the resume had no effect (rule Q2).
    if (!endsDeliveries(command)) return result;
    result = noMessages(command);
  }
  return isAcked ? result : { ...result, type: "partlyAcked", ends };
}

/** Drops a subscription at its deadline, unless it is in use. */
export function expireSubscription(state: QueueState, subscription: Subscription): void {
  const { deliveries, receivers, queue, id } = subscription;
  if (deliveries.size > 0 || receivers.size > 0) return retain(state, subscription);
  queue.subscriptions.delete(id);
  state.subscriptions -= 1;
  state.touched.add(queue);
}

export function addSubscription(state: QueueState, subscription: Subscription): void {
  subscription.queue.subscriptions.set(subscription.id, subscription);
  state.subscriptions += 1;
}

function resumeAndTake(
  state: QueueState,
  operation: QueueOperation,
  command: Subscribe,
  waitMs: number,
): Received | QueueRefusal | undefined {
  const { epoch, max, visibilityMs, nonce, held } = command;
  if (max === 0 && held === undefined) return noMessages(command);
  const subscription = findOrAdd(state, command);
  if (!(subscription instanceof Subscription)) return subscription;
  state.transitions.note(changes.subscribed, subscription.serial, subscription.id, epoch);
  // ↯ A request arrives after the resume that replaced it. The worker ignores its messages, and they time out.
  if (epoch < subscription.epoch) return noMessages(command);
  if (held !== undefined) resume(state, subscription, epoch, held);
  if (max === 0) return noMessages(command);
  const { queue } = subscription;
  // The acks and the resume may have freed messages. Waiting receivers go first, and this request gets the rest.
  serveReceivers(state, queue);
  return takeOrWait(state, queue, { operation, max, visibilityMs, nonce, subscriber: { subscription, epoch } }, waitMs);
}

function findOrAdd(state: QueueState, command: Subscribe): Subscription | QueueRefusal {
  const queue = state.queues.findOrAdd(command.queue);
  if (queue === undefined) return limitReached("maxQueues");
  const known = queue.subscriptions.get(command.subscription);
  if (known !== undefined) return known;
  if (state.subscriptions >= state.limits.maxRequestClients) return limitReached("maxRequestClients");
  const subscription = new Subscription(state.nextSerial(), queue, command.subscription);
  addSubscription(state, subscription);
  retain(state, subscription);
  state.touched.add(queue);
  return subscription;
}

/**
 * Ends the waits of lower epochs, and returns their deliveries except those in `held`. ↯ A resume also covers its own
 * epoch: a late copy returns messages that the worker has started since.
 */
function resume(state: QueueState, subscription: Subscription, epoch: number, held: readonly DeliveryId[]): void {
  state.transitions.note(changes.resumed, subscription.serial, epoch);
  subscription.epoch = epoch;
  retain(state, subscription);
  const isOlder = ({ subscriber }: Pick<Message, "subscriber">): boolean =>
    subscriber !== undefined && subscriber.epoch < epoch;
  for (const receiver of subscription.receivers) if (isOlder(receiver)) expireReceiver(state, receiver);
  const kept = new Set(held.map((receipt) => delivered(state, subscription.queue.key, receipt)));
  const lost: Message[] = [];
  for (let message = subscription.deliveries.first; message !== undefined; message = message.next) {
    if (isOlder(message) && !kept.has(message)) lost.push(message);
  }
  // Sort by number, because a snapshot does not keep the order of delivery.
  for (const message of lost.sort((a, b) => a.number - b.number)) giveBackOne(state, message);
}

function retain(state: QueueState, subscription: Subscription): void {
  state.deadlines.schedule(subscription, state.nowMs + state.limits.requestClientKeepMs);
}

function noMessages({ visibilityMs }: Subscribe): Received {
  return emptyResult(visibilityMs, DEFAULT_SETTINGS);
}

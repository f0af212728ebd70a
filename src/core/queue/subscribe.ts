import { hashText } from "../kernel/hash-table.ts";
import { limits } from "../kernel/limits.ts";
import { list, name, optional, positive, upTo } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import type { Tagged } from "../machine/variants.ts";
import { command } from "./command.ts";
import { type DeliveryId, deliveryId, workerReport } from "./fields.ts";
import { emptyResult, expireReceiver, receiveFields, serveReceivers, takeOrWait } from "./receive.ts";
import { type PartlyAcked, partlyAcked, type Received, received } from "./results.ts";
import type { ShardRefusal } from "../tenant/results.ts";
import { type Message, type QueueOperation, Subscription } from "./records.ts";
import { DEFAULT_SETTINGS } from "./settings.ts";
import { delivered, giveBackOne, settleOne } from "./settle.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import type { Settlement, WorkerReport } from "./types.ts";
import { introduced } from "../migrate/introduced.ts";

const ACK: Settlement = { type: "ack" };
const receipts = list(deliveryId, 0, limits.maxReceiveMessages);

const fields = {
  queue: name,
  subscription: positive,
  epoch: positive,
  max: upTo(limits.maxReceiveMessages),
  ...receiveFields,
  acks: receipts,
  /**
   * Set if the worker resumes after possibly missing a reply. It lists the deliveries of lower epochs that the worker
   * still holds.
   */
  held: optional(receipts),
};
export type Subscribe = Tagged<"subscribe", typeof fields> & { readonly report?: WorkerReport | undefined };

/** Acks, resumes and receives for a worker, in that order and in one entry (rule U4). */
export const subscribe = command({
  type: "subscribe",
  code: 16,
  since: introduced.subscriptions,
  keyed: false,
  fields,
  when: (request: Omit<Subscribe, "type">) => request.report === undefined,
  result: [received, partlyAcked],
  execute: executeSubscribe,
});

/**
 * A subscribe that also carries the worker's name, capacity and whether it is stopping. A worker sends one every few
 * seconds.
 */
export const subscribeWithReport = command({
  type: "subscribe",
  code: 18,
  since: introduced.namedWorkers,
  keyed: false,
  fields: { ...fields, report: workerReport },
  result: [received, partlyAcked],
  execute: executeSubscribe,
});

function executeSubscribe(
  state: QueueState,
  request: Subscribe,
  operation: QueueOperation,
): Received | PartlyAcked | ShardRefusal | undefined {
  const ends = request.acks.map((receipt) => settleOne(state, request.queue, receipt, ACK));
  const isAcked = ends.every((each) => each === "done");
  // Wait only if all acks succeeded, because the worker assumes that its acks succeeded if the request waits.
  let result = resumeAndTake(state, operation, request, isAcked ? request.waitMs : 0);
  if (result === undefined) return undefined;
  if (result.type === "error") {
    // A refusal would claim that the acks and the resume had no effect (rule Q2).
    if (!endsDeliveries(request)) return result;
    result = noMessages(request);
  }
  return isAcked ? result : { ...result, type: "partlyAcked", ends };
}

/** Whether a subscribe acks or resumes. */
export function endsDeliveries({ acks, held }: Pick<Subscribe, "acks" | "held">): boolean {
  return acks.length > 0 || held !== undefined;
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
  request: Subscribe,
  waitMs: number,
): Received | ShardRefusal | undefined {
  const { epoch, max, visibilityMs, nonce, held, report } = request;
  if (max === 0 && held === undefined && report === undefined) return noMessages(request);
  const subscription = findOrAdd(state, request);
  if (!(subscription instanceof Subscription)) return subscription;
  state.transitions.note(changes.subscribed, subscription.serial, subscription.id, epoch);
  // The worker has resumed under a higher epoch since it sent this request. It would ignore the request's messages, and
  // they would time out.
  if (epoch < subscription.epoch) return noMessages(request);
  if (report !== undefined) keepReport(state, subscription, report);
  if (held !== undefined) resume(state, subscription, epoch, held);
  if (max === 0) return noMessages(request);
  const { queue } = subscription;
  // The acks and the resume may have freed messages. Waiting receivers go first, and this request gets the rest.
  serveReceivers(state, queue);
  const subscriber = { subscription, epoch };
  const parameters = { operation, max, visibilityMs, nonce, subscriber, takesRuns: false, isSqs: false };
  return takeOrWait(state, queue, parameters, waitMs);
}

function findOrAdd(state: QueueState, request: Subscribe): Subscription | ShardRefusal {
  const queue = state.queues.findOrAdd(request.queue);
  if (queue === undefined) return limitReached("maxQueues");
  const known = queue.subscriptions.get(request.subscription);
  if (known !== undefined) return known;
  if (state.subscriptions >= state.limits.maxRequestClients) return limitReached("maxRequestClients");
  const subscription = new Subscription(state.shard.nextSerial(), queue, request.subscription);
  addSubscription(state, subscription);
  retain(state, subscription);
  state.touched.add(queue);
  return subscription;
}

/**
 * Ends the waits of lower epochs, and requeues their deliveries except those in `held`. Deliveries of the resume's own
 * epoch are kept. Otherwise a late duplicate of the resume would requeue messages that the worker has started since.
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

function keepReport(state: QueueState, subscription: Subscription, report: WorkerReport): void {
  state.transitions.note(changes.reported, hashText(report.name), report.capacity, report.isStopping ? 1 : 0);
  subscription.report = report;
  subscription.reportedAtMs = state.nowMs;
  retain(state, subscription);
  // A worker with a capacity of 1 already runs each message alone, so requests that were held back to isolate a suspect
  // message (`suspects.ts`) may now be served.
  state.touched.add(subscription.queue);
}

function retain(state: QueueState, subscription: Subscription): void {
  state.deadlines.schedule(subscription, state.nowMs + state.limits.requestClientKeepMs);
}

function noMessages({ visibilityMs }: Subscribe): Received {
  return emptyResult(visibilityMs, DEFAULT_SETTINGS);
}

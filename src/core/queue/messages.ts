import { assert } from "../kernel/assert.ts";
import { deliveryNonce } from "./back-off.ts";
import { setState } from "./bodies.ts";
import { forgetIdOf, noteAck, noteMove } from "./dedupe.ts";
import type { Queue } from "./queue.ts";
import { type DeliveryBatch, Expiry, Group, isUnpageable, type Message, type Subscriber } from "./records.ts";
import type { RetryOrder } from "./retries.ts";
import { extendRun, leaveRun, waitInOrder, waitsForRun } from "./runs.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import type { DeadReason } from "./types.ts";
import { wallTimeAt } from "./wall-clock.ts";

/*
 * The state transitions of a message. Each keeps all counters consistent. None serves waiting receivers: `afterEntry`
 * does that once per entry.
 */

/**
 * Makes the message deliverable, or queues it in its group.
 *
 * @param fresh whether it is the newest message of its priority
 */
export function makeReady(state: QueueState, message: Message, fresh: boolean): void {
  const { queue } = message;
  setState(message, "ready");
  if (isUnpageable(message)) queue.records.add(message);
  if (!joinGroup(queue, message)) {
    state.transitions.note(changes.waitsInGroup, message.number);
    message.group?.waiting.push(message);
    queue.grouped += 1;
    trackExpiry(message);
    return;
  }
  state.transitions.note(changes.ready, message.number, fresh ? 1 : 0);
  // This must precede `ready.add`, which checks `message.expiry` to decide whether the message must stay in memory.
  trackExpiry(message);
  queue.ready.add(message, fresh);
}

/** @param delayMs more than 0 */
export function makeDelayed(state: QueueState, message: Message, delayMs: number): void {
  setState(message, "delayed");
  message.deadlineMs = state.nowMs + delayMs;
  state.transitions.note(changes.delayed, message.number, message.deadlineMs);
  message.queue.delayed.push(message);
  trackExpiry(message);
}

/** Takes the next ready message. The caller delivers it. */
export function takeNext(queue: Queue, order: RetryOrder): Message {
  const message = queue.ready.shift(order);
  assert(message !== undefined, "a delivery needs a ready message");
  leaveReady(message);
  return message;
}

/**
 * Takes the next message of `last`'s group, if the same SQS receive may have it too (`runs.ts`). The caller delivers
 * it.
 */
export function takeFollower(last: Message): Message | undefined {
  const message = extendRun(last);
  if (message !== undefined) takeOut(last.queue, message);
  return message;
}

/** Call for a message that was shifted from `Queue.ready`. */
export function leaveReady(message: Message): void {
  if (isUnpageable(message)) message.queue.records.remove(message);
  untrackExpiry(message);
}

/**
 * Puts a message in flight. The caller has removed it from the ready messages. @param nonce the receive request's nonce
 */
export function deliver(
  state: QueueState,
  message: Message,
  nonce: number,
  visibilityMs: number,
  batch: DeliveryBatch,
): void {
  const { queue } = message;
  message.attempt += 1;
  message.place = 0;
  message.nonce = deliveryNonce(nonce, message.number);
  setState(message, "in_flight");
  message.batch = batch;
  batch.messages.push(message);
  batch.left += 1;
  state.transitions.note(changes.taken, message.number, message.attempt, message.nonce);
  state.deadlines.schedule(message, state.nowMs + visibilityMs);
  state.inFlight.set(message.number, message);
  queue.inFlight += 1;
  queue.liveBytes -= message.body.length;
  queue.flightBytes += message.body.length;
  queue.counters.delivered += 1;
}

/**
 * Marks a message as in flight while it moves to another queue, without a delivery or a deadline. The caller has
 * already removed it from its list and its group.
 */
export function holdForMove(state: QueueState, message: Message): void {
  setState(message, "in_flight");
  message.deadlineMs = 0;
  state.transitions.note(changes.heldForMove, message.number);
  state.inFlight.set(message.number, message);
  message.queue.inFlight += 1;
  message.queue.flightBytes += message.body.length;
}

/** Whether an in-flight message is being moved to another queue, rather than held by a receiver. */
export function isMoving({ deadlineMs }: Message): boolean {
  return deadlineMs === 0;
}

/**
 * Makes a message ready again after its move to another queue has failed. To keep its group's order, it goes ahead of
 * the group's newer messages that have not been delivered.
 */
export function reinstate(state: QueueState, message: Message): void {
  const { queue, number } = message;
  queue.liveBytes += message.body.length;
  noteMove(state, message, "live");
  makeReady(state, message, false);
  const { group, previous } = message;
  if (group?.head === undefined || group.head === message) return;
  const { head, waiting } = group;
  if (head.state === "ready" && head.number > number) {
    waiting.remove(message);
    queue.ready.remove(head);
    waiting.unshift(head);
    group.head = message;
    queue.ready.add(message, false);
  } else if (previous !== undefined && previous.number > number) {
    waiting.remove(message);
    let later = waiting.first;
    while (later !== undefined && later.number < number) later = later.next;
    waiting.insertBefore(message, later ?? previous);
  }
}

/** Records the subscription, if any, to which a message is in flight. */
export function assignDelivery(message: Message, subscriber: Subscriber | undefined): void {
  message.subscriber = subscriber;
  subscriber?.subscription.deliveries.push(message);
}

/**
 * Returns a message in flight to its queue, or dead-letters it if it has expired meanwhile. If expiry were left to the
 * next clock entry in the log, a waiting receiver would get the expired message first.
 *
 * @param delayMs 0 makes it ready immediately
 */
export function requeue(state: QueueState, message: Message, delayMs: number): void {
  if (message.isHandled) return acknowledge(state, message);
  if (message.expiresAtMs > 0 && message.expiresAtMs <= state.nowMs) {
    deadLetter(state, message, "expired");
    return;
  }
  endDelivery(state, message);
  noteMove(state, message, "live");
  message.queue.liveBytes += message.body.length;
  const { group } = message;
  if (group !== undefined && waitsForRun(state, group, message)) returnToRun(state, group, message);
  else if (delayMs > 0) makeDelayed(state, message, delayMs);
  else makeReady(state, message, false);
}

/**
 * Returns a message to its group's waiting list. No back-off applies, because a delay would break the group's order.
 */
function returnToRun(state: QueueState, group: Group, message: Message): void {
  advanceGroup(state, message);
  setState(message, "ready");
  state.transitions.note(changes.waitsInGroup, message.number);
  waitInOrder(group, message);
  message.queue.records.add(message);
  message.queue.grouped += 1;
  trackExpiry(message);
}

/** Ends a delivery as a success. */
export function acknowledge(state: QueueState, message: Message): void {
  state.touched.add(message.queue);
  message.queue.counters.acked += 1;
  removeAcked(state, message);
}

/** Removes an acked message. */
export function removeAcked(state: QueueState, message: Message): void {
  endDelivery(state, message);
  noteAck(state, message);
  advanceGroup(state, message);
  state.transitions.note(changes.left, message.number);
  subtractFromTotals(state, message);
}

/** Subtracts a removed message from the shard's totals. */
export function subtractFromTotals(state: QueueState, message: Message): void {
  state.messages -= 1;
  state.bytes -= message.body.length;
  state.countHot(-1, -message.queue.bodies.remove(message));
}

/** Moves a ready, delayed or in-flight message to the dead letters. */
export function deadLetter(state: QueueState, message: Message, reason: DeadReason): void {
  const { queue } = message;
  if (message.state === "in_flight") endDelivery(state, message);
  else {
    takeOut(queue, message);
    queue.liveBytes -= message.body.length;
  }
  addDeadLetter(state, message, reason);
}

/** The caller has removed the message from its container, and from that container's count of bytes. */
export function addDeadLetter(state: QueueState, message: Message, reason: DeadReason): void {
  const { queue } = message;
  advanceGroup(state, message);
  noteMove(state, message, "dead");
  setState(message, "dead");
  message.deadReason = reason;
  message.deadAtMs = wallTimeAt(state, state.nowMs);
  message.isSuspect = false;
  message.misses = 0;
  message.place = 0;
  message.redrivenAs = 0;
  message.expiresAtMs = 0;
  state.transitions.note(changes.died, message.number, reason === "expired" ? 1 : 2);
  queue.deadBytes += message.body.length;
  queue.counters.deadLettered += 1;
  queue.dead.push(message);
}

/**
 * Assigns the message to its group. @returns whether the message is deliverable: it is first in its group, or has no
 * group
 */
function joinGroup(queue: Queue, message: Message): boolean {
  const { groupKey } = message;
  if (groupKey === undefined) return true;
  let group = message.group ?? queue.groups.get(groupKey);
  if (group === undefined) queue.groups.set(groupKey, (group = new Group(groupKey)));
  group.admit(message);
  group.head ??= message;
  return group.head === message;
}

/** Detaches the message from its group. If it was first in the group, the next message becomes deliverable. */
export function advanceGroup(state: QueueState, message: Message): void {
  const { group, queue } = message;
  message.group = undefined;
  if (group === undefined || leaveRun(state, group, message) || group.head !== message) return;
  const next = group.waiting.first;
  group.head = next;
  if (next === undefined) {
    queue.groups.delete(group.key);
    return;
  }
  group.waiting.remove(next);
  queue.grouped -= 1;
  state.transitions.note(changes.ready, next.number);
  queue.ready.add(next, false);
}

/** Removes a message from the in-flight bookkeeping. The caller then requeues, dead-letters or drops it. */
export function endDelivery(state: QueueState, message: Message): void {
  const { queue, batch } = message;
  state.deadlines.cancel(message);
  state.inFlight.delete(message.number);
  queue.inFlight -= 1;
  queue.pushed?.delete(message.number);
  queue.pushedRetries?.delete(message.number);
  queue.flightBytes -= message.body.length;
  message.batch = undefined;
  message.subscriber?.subscription.deliveries.remove(message);
  message.subscriber = undefined;
  message.isWithSqs = false;
  if (batch === undefined) return;
  batch.left -= 1;
  if (batch.left === 0) state.shard.ingresses.find(batch.ingress)?.granted.delete(batch.sequence);
}

/** Removes a ready or delayed message from its container. */
export function takeOut(queue: Queue, message: Message): void {
  const { group } = message;
  if (message.state === "ready" && isUnpageable(message)) queue.records.remove(message);
  if (message.state === "delayed") queue.delayed.remove(message);
  else if (group !== undefined && group.head !== message) {
    group.waiting.remove(message);
    queue.grouped -= 1;
  } else queue.ready.remove(message);
  // This must come last: `ready.remove` checks `message.expiry` to update its count of messages that must stay in
  // memory.
  untrackExpiry(message);
}

/** Adds the message to its queue's expiry heap, if it can expire. */
export function trackExpiry(message: Message): void {
  if (message.expiresAtMs === 0 || message.expiry !== undefined) return;
  message.expiry = new Expiry(message);
  message.queue.expiries.push(message.expiry);
}

function untrackExpiry(message: Message): void {
  if (message.expiry === undefined) return;
  message.queue.expiries.remove(message.expiry);
  message.expiry = undefined;
}

/** Updates the counters for a dropped message. The caller has already removed it from its list and its group. */
export function discard(state: QueueState, message: Message): void {
  state.transitions.note(changes.dropped, message.number);
  message.queue.counters.purged += 1;
  forgetIdOf(state, message);
  subtractFromTotals(state, message);
}

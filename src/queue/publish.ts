import { numberAt } from "../kernel/clock-numbers.ts";
import { RESTORE_LEVEL } from "../kernel/feature-level.ts";
import { limitReached } from "../machine/types.ts";
import type { PublishedMessage, QueueCommand, QueueRefusal, QueueResult } from "./commands.ts";
import { publishedUnder, rememberId } from "./dedupe.ts";
import { makeDelayed, makeReady } from "./messages.ts";
import type { Queue } from "./queue.ts";
import { Message } from "./records.ts";
import type { QueueState } from "./state.ts";
import { changes } from "./transitions.ts";
import type { NewMessage } from "./types.ts";

/** Publishes all messages or none. */
export function publish(state: QueueState, command: Extract<QueueCommand, { type: "publish" }>): QueueResult {
  const { messages, wallMs } = command;
  const refusal = checkCapacity(state, messages, state.queues.find(command.queue));
  if (refusal !== undefined) return refusal;
  const queue = state.queues.findOrAdd(command.queue);
  if (queue === undefined) return limitReached("maxQueues");
  state.touched.add(queue);
  return { type: "published", messages: messages.map((message) => publishOne(state, queue, message, wallMs)) };
}

/**
 * Returns a refusal if the messages would exceed a limit.
 *
 * @param queue the queue that may already have their dedupe ids
 */
export function checkCapacity(
  state: QueueState,
  messages: readonly NewMessage[],
  queue?: Queue,
): QueueRefusal | undefined {
  const { limits } = state;
  // ↯ A queue is purged and refilled with the same ids. If they counted twice, it would be full at half the limit.
  const known = state.isCorrected ? queue?.dedupe : undefined;
  let bytes = 0;
  let ids = 0;
  for (const { body, dedupeId } of messages) {
    bytes += body.length;
    if (dedupeId !== undefined && known?.has(dedupeId) !== true) ids += 1;
  }
  if (state.messages + messages.length > limits.maxMessages) return limitReached("maxMessages");
  if (state.bytes + bytes > limits.maxQueuedBytes) return limitReached("maxQueuedBytes");
  if (state.dedupeIds + ids > limits.maxDedupeIds) return limitReached("maxDedupeIds");
  return undefined;
}

function publishOne(state: QueueState, queue: Queue, message: NewMessage, wallMs: number): PublishedMessage {
  const { dedupeId } = message;
  const known = dedupeId === undefined ? undefined : publishedUnder(state, queue, dedupeId);
  if (known !== undefined) {
    queue.counters.duplicates += 1;
    return { message: known, duplicate: true };
  }
  const number = publishNew(state, queue, message, wallMs);
  if (dedupeId !== undefined && queue.settings.dedupeWindowMs > 0) rememberId(state, queue, dedupeId, number);
  return { message: number, duplicate: false };
}

/** @returns the new message's number */
export function publishNew(state: QueueState, queue: Queue, message: NewMessage, wallMs: number): number {
  const { body, delayMs, priority, groupKey } = message;
  const expiresAtMs = expiryOf(state, queue, message);
  // Otherwise a shard that lost its newest messages, or a new cluster, would give their numbers again (rule M2).
  const least = state.featureLevel >= RESTORE_LEVEL ? numberAt(wallMs) : 0;
  state.messageCounter = Math.max(state.messageCounter + 1, least);
  const number = state.messageCounter;
  const record = new Message(number, queue, body, priority, groupKey, wallMs, expiresAtMs);
  state.transitions.note(changes.published, number, queue.serial, expiresAtMs);
  state.messages += 1;
  state.bytes += body.length;
  state.countHot(1, body.length);
  queue.liveBytes += body.length;
  queue.counters.published += 1;
  if (delayMs > 0) makeDelayed(state, record, delayMs);
  else makeReady(state, record, true);
  return number;
}

/** The expiry in lease time, or 0 for none. A message's own TTL starts now; the queue's starts when it is due. */
function expiryOf(state: QueueState, { settings }: Queue, { expiresMs, delayMs }: NewMessage): number {
  if (expiresMs > 0) return state.nowMs + expiresMs;
  if (settings.expiresMs === 0) return 0;
  return state.nowMs + settings.expiresMs + (state.isCorrected ? delayMs : 0);
}

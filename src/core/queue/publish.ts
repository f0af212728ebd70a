import { numberAt } from "../machine/clock-numbers.ts";
import { limits } from "../kernel/limits.ts";
import { list, name, varint } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import { attributesOf, levelOfMessages } from "./attributes.ts";
import { boundsInForce, exceededBound } from "./bounds.ts";
import { changeQueue, command } from "./command.ts";
import { isKnownId, publishedUnder, rememberId } from "./dedupe.ts";
import { hashMessage, newMessage } from "./fields.ts";
import { makeDelayed, makeReady } from "./messages.ts";
import type { Queue } from "./queue.ts";
import { Message } from "./records.ts";
import { published, type PublishedMessage } from "./results.ts";
import type { ShardRefusal } from "../tenant/results.ts";
import { markPublished } from "./retention.ts";
import { DEFAULT_SETTINGS } from "./settings.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import type { NewMessage } from "./types.ts";
import { noteWallTime } from "./wall-clock.ts";
import { introduced } from "../migrate/introduced.ts";

/** Bodies are copied if their network frame is larger than this multiple of their size, plus `MIN_FRAME_BYTES`. */
const MAX_EXCESS_FACTOR = 2;
const MIN_FRAME_BYTES = 4096;

const fields = { queue: name, wallMs: varint, messages: list(newMessage, 1, limits.maxPublishMessages) };

/**
 * Publishes all messages or none. `wallMs` is the wall time of the node that received the request, from which message
 * numbers are derived.
 */
export const publish = command({
  type: "publish",
  code: 1,
  keyed: true,
  fields,
  levelOf: ({ messages }) => levelOfMessages(messages),
  result: published,
  // Omit `wallMs` from the fingerprint, because it differs in a retry.
  fingerprint: (hash, { queue, messages }) => messages.reduce(hashMessage, hash.text(queue)),
  execute: (state, { queue: key, wallMs, messages }) =>
    checkRoom(state, messages, state.queues.find(key)) ??
    changeQueue(state, key, (queue) => {
      noteWallTime(state, wallMs);
      return {
        type: "published",
        messages: messages.map((message) => publishOne(state, queue, detached(message, messages.length), wallMs)),
      };
    }),
});

/**
 * The publish command for SQS. It publishes nothing unless the queue has an SQS record, so it cannot recreate a deleted
 * queue.
 */
export const send = command({
  type: "send",
  code: 25,
  since: introduced.fullSqs,
  keyed: false,
  fields,
  result: published,
  execute(state, { queue: key, wallMs, messages }) {
    const queue = state.queues.find(key);
    if (queue?.record === undefined) return { type: "published", messages: [] };
    const refusal = checkRoom(state, messages, queue);
    if (refusal !== undefined) return refusal;
    state.touched.add(queue);
    noteWallTime(state, wallMs);
    return {
      type: "published",
      messages: messages.map((each) => sendOne(state, queue, each, messages.length, wallMs)),
    };
  },
});

/** Publishes a message, delayed if necessary so that it does not overtake the delayed messages of its group. */
export function sendOne(
  state: QueueState,
  queue: Queue,
  message: NewMessage,
  batchLength: number,
  wallMs: number,
  reason?: string,
): PublishedMessage {
  const dueMs = message.groupKey === undefined ? undefined : queue.delayed.lastDueMs(message.groupKey);
  // Delay by at least 1 ms, because an earlier message may be due but not yet made ready by a `time` entry.
  const inTurn =
    dueMs === undefined ? message : { ...message, delayMs: Math.max(message.delayMs, dueMs - state.nowMs, 1) };
  return publishOne(state, queue, detached(inTurn, batchLength), wallMs, reason);
}

/**
 * Publishes a message that was confirmed earlier, and that waits elsewhere while it is refused. An empty queue accepts
 * it whatever its size, or it could wait for good.
 *
 * @returns the limit that refuses it, if any
 */
export function publishAdmitted(
  state: QueueState,
  key: string,
  message: NewMessage,
  batchLength: number,
  wallMs: number,
): string | undefined {
  const known = state.queues.find(key);
  const check = (known?.messageCount ?? 0) === 0 ? checkCapacity : checkRoom;
  const refusal =
    check(state, [message], known) ??
    changeQueue(state, key, (queue) => {
      noteWallTime(state, wallMs);
      publishOne(state, queue, detached(message, batchLength), wallMs);
      return undefined;
    });
  return refusal?.code === "limit" ? refusal.limit : refusal?.code;
}

/** Returns a refusal if the messages would exceed a limit of the shard or a bound of the queue (rule U9). */
function checkRoom(
  state: QueueState,
  messages: readonly NewMessage[],
  queue: Queue | undefined,
): ShardRefusal | undefined {
  return checkCapacity(state, messages, queue) ?? checkBounds(state, messages, queue);
}

/**
 * Like {@link checkRoom}, but the queue may exceed its bounds by one message for each of its schedules. Otherwise a
 * producer that keeps the queue full would starve the schedules.
 */
export function checkRoomForSchedule(state: QueueState, message: NewMessage, queue: Queue): ShardRefusal | undefined {
  const bounds = boundsInForce(queue.settings, state.defaultBounds);
  const others = queue.schedules.size - 1;
  const beyondSpare = { messages: queue.messageCount - others, bytes: queue.bytes - others * message.body.length };
  const bound = bounds && exceededBound(bounds, beyondSpare);
  return checkCapacity(state, [message], queue) ?? (bound && limitReached(bound));
}

/**
 * Returns a refusal if the messages would exceed the queue's size limits. Duplicates do not count. Otherwise a retried
 * publish could be refused although its message is stored.
 */
function checkBounds(
  state: QueueState,
  messages: readonly NewMessage[],
  queue: Queue | undefined,
): ShardRefusal | undefined {
  const { settings = DEFAULT_SETTINGS, messageCount = 0, bytes = 0 } = queue ?? {};
  const bounds = boundsInForce(settings, state.defaultBounds);
  if (bounds === undefined) return undefined;
  const after = { messages: messageCount, bytes };
  const ids = new Set<string>();
  for (const { body, dedupeId } of messages) {
    if (dedupeId !== undefined && (ids.has(dedupeId) || isKnownId(state, queue, dedupeId))) continue;
    if (dedupeId !== undefined && settings.dedupeWindowMs > 0) ids.add(dedupeId);
    after.messages += 1;
    after.bytes += body.length;
  }
  const bound = after.messages === messageCount ? undefined : exceededBound(bounds, after);
  return bound && limitReached(bound);
}

/**
 * Returns a refusal if the messages would exceed a limit of the shard.
 *
 * @param queue the queue that may already have their dedupe ids
 */
export function checkCapacity(
  state: QueueState,
  messages: readonly NewMessage[],
  queue?: Queue,
): ShardRefusal | undefined {
  // Do not count a dedupe id that the queue already stores. Otherwise a queue that is purged and refilled with the same
  // ids would be full at half the limit.
  const known = state.rules.purgeForgetsDedupeIds ? queue?.dedupe : undefined;
  let bytes = 0;
  let ids = 0;
  for (const { body, dedupeId } of messages) {
    bytes += body.length;
    if (dedupeId !== undefined && known?.has(dedupeId) !== true) ids += 1;
  }
  if (state.messages + messages.length > state.limits.maxMessages) return limitReached("maxMessages");
  if (state.bytes + bytes > state.limits.maxQueuedBytes) return limitReached("maxQueuedBytes");
  if (state.dedupeIds + ids > state.limits.maxDedupeIds) return limitReached("maxDedupeIds");
  return undefined;
}

/**
 * Copies the body if it is only a small part of its network frame. A body is a view of that frame, so a small message
 * that waits long would keep the whole frame in memory. Undelayed bodies of similar size can keep sharing their batch's
 * frame, because they are consumed at about the same time.
 */
function detached(message: NewMessage, batchLength: number): NewMessage {
  const { body, delayMs } = message;
  const sharedBytes = (delayMs > 0 ? 1 : batchLength) * body.length;
  const isMinor = body.buffer.byteLength > MAX_EXCESS_FACTOR * sharedBytes + MIN_FRAME_BYTES;
  return isMinor ? { ...message, body: new Uint8Array(body) } : message;
}

function publishOne(
  state: QueueState,
  queue: Queue,
  message: NewMessage,
  wallMs: number,
  reason?: string,
): PublishedMessage {
  const { dedupeId } = message;
  const known = dedupeId === undefined ? undefined : publishedUnder(state, queue, dedupeId);
  if (known !== undefined) {
    queue.counters.duplicates += 1;
    return { message: known, duplicate: true };
  }
  const number = publishNew(state, queue, message, wallMs, reason);
  if (dedupeId !== undefined && queue.settings.dedupeWindowMs > 0) rememberId(state, queue, dedupeId, number);
  return { message: number, duplicate: false };
}

/** @returns the new message's number */
export function publishNew(
  state: QueueState,
  queue: Queue,
  message: NewMessage,
  wallMs: number,
  reason?: string,
): number {
  const { body, delayMs, priority } = message;
  const expiresAtMs = expiryOf(state, queue, message);
  // Numbers follow the wall clock. Otherwise a shard that lost its newest messages, or a new cluster, would reuse their
  // numbers (rule M2).
  const least = state.rules.countsFromClock ? numberAt(wallMs) : 0;
  state.messageCounter = Math.max(state.messageCounter + 1, least);
  const number = state.messageCounter;
  const record = new Message(number, queue, body, priority, attributesOf(message), wallMs, expiresAtMs);
  if (reason !== undefined) record.reason = reason;
  state.transitions.note(changes.published, number, queue.serial, expiresAtMs);
  state.messages += 1;
  state.bytes += body.length;
  state.countHot(1, body.length);
  queue.bodies.add(record);
  queue.liveBytes += body.length;
  queue.counters.published += 1;
  markPublished(state, queue);
  if (delayMs > 0) makeDelayed(state, record, delayMs);
  else makeReady(state, record, true);
  return number;
}

/**
 * The message's expiry in lease time, or 0 for none. A message's own TTL starts now, but the queue's default TTL starts
 * when the message's delay ends.
 */
function expiryOf(state: QueueState, { settings }: Queue, { expiresMs, delayMs }: NewMessage): number {
  if (expiresMs > 0) return state.nowMs + expiresMs;
  if (settings.expiresMs === 0) return 0;
  return state.nowMs + settings.expiresMs + (state.rules.expiryStartsWhenDue ? delayMs : 0);
}

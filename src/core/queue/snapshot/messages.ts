import { type ByteReader, demand, readPositive } from "../../kernel/bytes.ts";
import { capability, supports } from "../../kernel/feature-level.ts";
import { limits } from "../../kernel/limits.ts";
import {
  type BlockReader,
  type BlockWriter,
  type Pieces,
  readBytes,
  writeBytes,
} from "../../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../../kernel/snapshot-pages.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readText, readUpTo } from "../../machine/codec.ts";
import { attributes } from "../attributes.ts";
import { PagedBody } from "../bodies.ts";
import { readDeath, writeDeath } from "../death.ts";
import { MAX_NONCE } from "../fields.ts";
import { trackExpiry } from "../messages.ts";
import type { PagedList } from "../paged-list.ts";
import type { Queue } from "../queue.ts";
import { Group, isUnpageable, Message } from "../records.ts";
import type { QueueState } from "../state.ts";
import type { MessageState } from "../types.ts";
import { demandPlace, type ListPlace, readPages, writePages } from "./pages.ts";
import { shardHas } from "../../migrate/snapshot-layouts.ts";

/** Flags. `GROUPED` marks a member of a group; a delayed message joins its group only when it first becomes ready. */
const GROUPED = 1;
const WITH_REASON = 2;
/** The message is suspected of having crashed a worker. */
const SUSPECT = 4;
/** The body's page id, offset and length are stored instead of the body. */
const PAGED = 8;
/**
 * `WITH_SQS`: the message is in flight to an SQS receiver. `RELEASED`: its `place` in the delivery order follows the
 * flags.
 */
const WITH_SQS = 16;
const RELEASED = 32;
/** The count of the message's unanswered webhook requests follows the flags. */
const MISSED = 64;
/** The message's `redrivenAs` follows the flags. Needs `capability.retentionRestarts`. */
const REDRIVEN = 128;
/** A transaction has acked the delivery. Needs `capability.stores`. */
const HANDLED = 256;

/** Writes a message without its `state`, which is implied by the snapshot section that holds the message. */
export function* writeStoredMessage(out: BlockWriter, message: Message): Pieces {
  if (out.isFull) yield out.take();
  const { bytes } = out;
  bytes.varint(message.number);
  bytes.u8(message.priority);
  bytes.varint(message.attempt);
  bytes.varint(message.failures);
  bytes.varint(message.nonce);
  bytes.varint(message.publishedAtMs);
  bytes.varint(message.expiresAtMs);
  writeDeath(bytes, message);
  attributes.write(bytes, message.attributes);
  const { group, reason, isSuspect, isWithSqs, place, misses, redrivenAs, body } = message;
  const flags =
    (group === undefined ? 0 : GROUPED) | (reason === undefined ? 0 : WITH_REASON) | (misses > 0 ? MISSED : 0);
  const sqsFlags = (isWithSqs ? WITH_SQS : 0) | (place > 0 ? RELEASED : 0) | (redrivenAs > 0 ? REDRIVEN : 0);
  const deliveryFlags = (isSuspect ? SUSPECT : 0) | (message.isHandled ? HANDLED : 0);
  bytes.varint(flags | sqsFlags | deliveryFlags | (body instanceof PagedBody ? PAGED : 0));
  if (place > 0) bytes.varint(place);
  if (misses > 0) bytes.varint(misses);
  if (redrivenAs > 0) bytes.varint(redrivenAs);
  if (reason !== undefined) bytes.string(reason);
  if (body instanceof PagedBody) {
    bytes.varint(body.page.id);
    bytes.varint(body.offset);
    bytes.varint(body.length);
  } else yield* writeBytes(out, body);
}

function knownFlags(input: BlockReader, { featureLevel }: QueueState): number {
  const redriven = supports(featureLevel, capability.retentionRestarts) ? REDRIVEN : 0;
  const sqsFlags = (shardHas(input, "sqsReceivers") ? WITH_SQS | RELEASED : 0) | redriven;
  const laterFlags = (shardHas(input, "workers") ? SUSPECT : 0) | (shardHas(input, "pagedBodies") ? PAGED : 0);
  const handled = supports(featureLevel, capability.stores) ? HANDLED : 0;
  return GROUPED | WITH_REASON | handled | sqsFlags | laterFlags | (shardHas(input, "misses") ? MISSED : 0);
}

function readPagedBody(bytes: ByteReader, queue: Queue): PagedBody {
  const page = queue.bodies.pages.get(bytes.varint());
  const offset = bytes.varint();
  const length = readPositive(bytes);
  demand(page !== undefined && offset + length <= page.size, "a body is outside its queue's pages");
  demand(length <= limits.maxStoredBodyBytes, "a paged body is too large");
  return new PagedBody(page, offset, length);
}

export function* readStoredMessage(
  input: BlockReader,
  state: QueueState,
  queue: Queue,
  where: MessageState,
  waits = false,
): Steps<Message> {
  if (input.isEmpty) yield;
  const { bytes } = input;
  const number = bytes.varint();
  demand(number > 0 && number <= state.messageCounter, "a message number is out of range");
  const priority = readUpTo(bytes, limits.maxPriority);
  const attempt = bytes.varint();
  const failures = readUpTo(bytes, attempt);
  const nonce = readUpTo(bytes, MAX_NONCE);
  const publishedAtMs = bytes.varint();
  const expiresAtMs = bytes.varint();
  const { deadReason, deadAtMs } = readDeath(bytes);
  demand(deadAtMs === 0 || shardHas(input, "wallTime"), "a dead letter has a time below its feature level");
  demand((deadReason !== undefined) === (where === "dead"), "a dead reason does not match the message's state");
  const found = attributes.read(bytes, state.featureLevel);
  const flags = readUpTo(bytes, knownFlags(input, state));
  const place = (flags & RELEASED) === 0 ? 0 : readUpTo(bytes, state.messageCounter);
  const misses = (flags & MISSED) === 0 ? 0 : readPositive(bytes);
  demand(misses === 0 || (attempt > 0 && where !== "dead"), "a new message or a dead letter has misses");
  const redrivenAs = (flags & REDRIVEN) === 0 ? 0 : readUpTo(bytes, state.messageCounter);
  demand(redrivenAs === 0 || where !== "dead", "a dead letter has the rank of a redrive");
  const reason = (flags & WITH_REASON) === 0 ? undefined : readText(bytes, 0, limits.maxReasonBytes);
  const body = (flags & PAGED) === 0 ? yield* readBytes(input, limits.maxStoredBodyBytes) : readPagedBody(bytes, queue);
  const message = new Message(number, queue, body, priority, found, publishedAtMs, expiresAtMs);
  message.state = where;
  message.attempt = attempt;
  message.failures = failures;
  message.misses = misses;
  message.isSuspect = (flags & SUSPECT) !== 0;
  message.isWithSqs = (flags & WITH_SQS) !== 0;
  message.isHandled = (flags & HANDLED) !== 0;
  demand(!message.isHandled || where === "in_flight", "a handled message is not in flight");
  message.place = place;
  message.redrivenAs = redrivenAs;
  message.nonce = nonce;
  message.deadReason = deadReason;
  message.deadAtMs = deadAtMs;
  message.reason = reason;
  count(state, queue, message);
  queue.bodies.add(message);
  if ((flags & GROUPED) !== 0) joinGroup(queue, message, waits);
  if (where === "ready" || where === "delayed") trackExpiry(message);
  if (where === "ready" && isUnpageable(message)) queue.records.add(message);
  return message;
}

export function* writePagedList(out: BlockWriter, state: QueueState, list: PagedList): Pieces<SnapshotPiece> {
  out.bytes.varint(list.head.size);
  for (let next = list.head.first; next !== undefined; next = next.next) yield* writeStoredMessage(out, next);
  yield* writePages(out, state, list);
  out.bytes.varint(list.tail.size);
  for (let next = list.tail.first; next !== undefined; next = next.next) yield* writeStoredMessage(out, next);
}

export function* readPagedList(
  input: BlockReader,
  state: QueueState,
  queue: Queue,
  list: PagedList,
  where: ListPlace,
): Steps {
  function* readEnd(end: "head" | "tail"): Steps {
    for (let left = input.bytes.varint(); left > 0; left--) {
      const message = yield* readStoredMessage(input, state, queue, where === "dead" ? where : "ready");
      demandPlace(message, where);
      list.restore(end, message);
    }
  }
  yield* readEnd("head");
  yield* readPages(input, state, queue, list, where);
  if (input.isEmpty) yield;
  yield* readEnd("tail");
}

function count(state: QueueState, queue: Queue, { state: where, body }: Message): void {
  state.messages += 1;
  state.bytes += body.length;
  state.countHot(1, body instanceof PagedBody ? 0 : body.length);
  if (where === "dead") queue.deadBytes += body.length;
  else if (where === "in_flight") queue.flightBytes += body.length;
  else queue.liveBytes += body.length;
}

/** Adds a restored message to its group: as the first message, as a further message in flight, or as a waiting one. */
function joinGroup(queue: Queue, message: Message, waits: boolean): void {
  const { groupKey } = message;
  demand(groupKey !== undefined, "a grouped message has no group key");
  let group = queue.groups.get(groupKey);
  if (message.state === "in_flight" && group !== undefined && queue.record !== undefined) {
    group.admit(message);
    (group.followers ??= []).push(message);
    return;
  }
  demand(waits === (group !== undefined), "a group must have one head, stored before its other messages");
  if (group === undefined) queue.groups.set(groupKey, (group = new Group(groupKey)));
  group.admit(message);
  if (waits) group.waiting.push(message);
  else group.head = message;
}

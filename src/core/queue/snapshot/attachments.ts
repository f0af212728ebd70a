import { demand, readFlag, readPositive } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import {
  type BlockReader,
  type BlockWriter,
  type Pieces,
  readBytes,
  writeBytes,
} from "../../kernel/snapshot-blocks.ts";
import type { Steps } from "../../kernel/steps.ts";
import { readText, readUpTo, writeOptional } from "../../machine/codec.ts";
import { list, optional, positive, storedForm, struct, varint } from "../../machine/fields.ts";
import { makePurgeable } from "../dedupe.ts";
import { MAX_NONCE, schedule as scheduleField, storedRecord, visibility } from "../fields.ts";
import { freeMisses, storedPush } from "../push-fields.ts";
import { markPushed } from "../push.ts";
import type { Queue } from "../queue.ts";
import { DedupeRecord, Receiver } from "../records.ts";
import { Retention } from "../retention.ts";
import type { QueueState } from "../state.ts";
import { readSubscriber, writeSubscriber } from "./clients.ts";
import { shardHas } from "../../migrate/snapshot-layouts.ts";

// The snapshot sections for a queue's dedupe ids, schedules, receivers, SQS record and webhook.

/** The flags of a receiver. */
const TAKES_RUNS = 1;
const IS_SQS = 2;

const EMPTY = new Uint8Array(0);

/** The index is the code of `DedupeRecord.part` in snapshots. */
const PARTS = [undefined, "live", "dead"] as const;

export function* writeDedupe(out: BlockWriter, queue: Queue): Pieces {
  if (out.isFull) yield out.take();
  out.bytes.varint(queue.dedupe.size);
  for (const record of [...queue.dedupe.values()].sort((a, b) => a.serial - b.serial)) {
    if (out.isFull) yield out.take();
    out.bytes.varint(record.serial);
    out.bytes.string(record.id);
    out.bytes.varint(record.message);
    out.bytes.varint(record.deadlineMs);
    out.bytes.u8(PARTS.indexOf(record.part));
    if (record.part !== undefined) out.bytes.varint(record.sinceIndex);
  }
}

export function* readDedupe(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const count = input.bytes.varint();
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const { bytes } = input;
    const serial = readUpTo(bytes, state.shard.serialCounter);
    const id = readText(bytes, 1, limits.maxDedupeIdBytes);
    demand(!queue.dedupe.has(id), "duplicate dedupe id");
    const record = new DedupeRecord(serial, queue, id, readUpTo(bytes, state.messageCounter), 0);
    queue.dedupe.set(id, record);
    state.dedupeIds += 1;
    state.deadlines.schedule(record, bytes.varint());
    if (!shardHas(input, "rateLog")) continue;
    const part = PARTS[readUpTo(bytes, PARTS.length - 1)];
    if (part === undefined) continue;
    demand(state.purgeable.get(record.message) === undefined, "a message has two dedupe ids");
    makePurgeable(state, record, part, bytes.varint());
  }
}

export function* writeSchedules(out: BlockWriter, queue: Queue): Pieces {
  if (out.isFull) yield out.take();
  out.bytes.varint(queue.schedules.size);
  for (const id of [...queue.schedules.keys()].sort()) {
    const record = queue.schedules.get(id);
    if (record === undefined) continue;
    if (out.isFull) yield out.take();
    const { body, ...message } = record.schedule.message;
    scheduleField.write(out.bytes, { ...record.schedule, message: { ...message, body: EMPTY } });
    out.bytes.varint(record.setAtMs);
    out.bytes.varint(record.firedAtMs);
    if (record.schedule.overlap !== undefined) {
      out.bytes.varint(record.lastMessage);
      out.bytes.varint(record.skipped);
    }
    yield* writeBytes(out, body);
  }
}

export function* readSchedules(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const count = readUpTo(input.bytes, state.limits.maxSchedulesPerQueue);
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const schedule = scheduleField.read(input.bytes, state.featureLevel);
    const setAtMs = input.bytes.varint();
    const firedAtMs = input.bytes.varint();
    const lastMessage = schedule.overlap === undefined ? 0 : readUpTo(input.bytes, state.messageCounter);
    const skipped = schedule.overlap === undefined ? 0 : input.bytes.varint();
    const body = yield* readBytes(input, limits.maxBodyBytes);
    const whole = { ...schedule, message: { ...schedule.message, body } };
    state.scheduled.add(queue);
    queue.schedules.set(schedule.id, { schedule: whole, setAtMs, firedAtMs, lastMessage, skipped });
  }
}

export function* writeReceivers(out: BlockWriter, queue: Queue): Pieces {
  if (out.isFull) yield out.take();
  out.bytes.varint(queue.receivers.size);
  for (let next = queue.receivers.first; next !== undefined; next = next.next) {
    if (out.isFull) yield out.take();
    const { bytes } = out;
    bytes.varint(next.serial);
    bytes.varint(next.operation.ingress);
    bytes.varint(next.operation.sequence);
    bytes.varint(next.max);
    writeOptional(bytes, next.visibilityMs, (ms) => bytes.varint(ms));
    bytes.varint(next.nonce);
    writeSubscriber(bytes, next.subscriber);
    bytes.u8((next.takesRuns ? TAKES_RUNS : 0) | (next.isSqs ? IS_SQS : 0));
    bytes.varint(next.deadlineMs);
  }
}

export function* readReceivers(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const count = readUpTo(input.bytes, state.limits.maxReceivers);
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const { bytes } = input;
    const serial = readUpTo(bytes, state.shard.serialCounter);
    const operation = { ingress: readPositive(bytes), sequence: readPositive(bytes), key: undefined };
    const max = readUpTo(bytes, limits.maxReceiveMessages);
    const visibilityMs = readFlag(bytes) ? visibility.read(bytes) : undefined;
    const nonce = readUpTo(bytes, MAX_NONCE);
    const subscriber = shardHas(input, "clients") ? readSubscriber(bytes, queue) : undefined;
    const flags = shardHas(input, "records")
      ? readUpTo(bytes, TAKES_RUNS | (shardHas(input, "sqsReceivers") ? IS_SQS : 0))
      : 0;
    const takesRuns = (flags & TAKES_RUNS) !== 0;
    const isSqs = (flags & IS_SQS) !== 0;
    const receiver = new Receiver(serial, queue, operation, max, visibilityMs, nonce, 0, subscriber, takesRuns, isSqs);
    const waiting = state.shard.ingresses.find(operation.ingress)?.waiting;
    demand(
      waiting !== undefined && !waiting.has(operation.sequence),
      "a receiver is a duplicate or has an unknown ingress",
    );
    waiting.set(operation.sequence, receiver);
    queue.receivers.push(receiver);
    subscriber?.subscription.receivers.add(receiver);
    state.receivers += 1;
    state.deadlines.schedule(receiver, bytes.varint());
  }
}

/** A queue's SQS record, its retention and its last deletion. */
const recordSection = storedForm(
  struct({
    deletedAt: varint,
    record: optional(storedRecord),
    retention: optional(struct({ overdue: varint, marks: list(struct({ atMs: varint, number: varint })) })),
  }),
);

export function* writeRecord(out: BlockWriter, queue: Queue): Pieces {
  if (out.isFull) yield out.take();
  yield* recordSection.write(out, queue);
}

export function* readRecord(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const { deletedAt, record, retention } = yield* recordSection.read(input);
  demand(Math.max(deletedAt, record?.version ?? 0) <= state.shard.serialCounter, "a serial is out of range");
  demand((record?.retentionMs ?? 0) > 0 === (retention !== undefined), "a retention does not match its record");
  queue.deletedAt = deletedAt;
  queue.record = record;
  queue.retention = retention && new Retention([...retention.marks], retention.overdue);
  state.moves.track(queue);
}

/** The snapshot section for a queue's webhook and the messages in flight to it. */
const pushSection = storedForm(
  struct({ push: optional(storedPush), pushed: list(positive, 0, limits.maxPushConcurrency) }),
);

/** This follows the webhook section of each queue that has a webhook. */
const optionalFreeMisses = optional(freeMisses);

export function* writePush(out: BlockWriter, { push, pushed }: Queue): Pieces {
  if (out.isFull) yield out.take();
  yield* pushSection.write(out, { push, pushed: [...(pushed ?? [])].sort((a, b) => a - b) });
  if (push !== undefined) optionalFreeMisses.write(out.bytes, push.freeMisses);
}

/** Call after the queue's messages are read. */
export function* readPush(input: BlockReader, state: QueueState, queue: Queue): Steps {
  if (input.isEmpty) yield;
  const { push, pushed } = yield* pushSection.read(input);
  demand((push?.version ?? 0) <= state.shard.serialCounter, "a serial is out of range");
  for (const number of pushed) {
    const message = state.inFlight.get(number);
    demand(message?.queue === queue, "a pushed message is not in flight");
    markPushed(message);
  }
  if (push === undefined) return;
  queue.push = { ...push, freeMisses: shardHas(input, "misses") ? optionalFreeMisses.read(input.bytes) : undefined };
  state.pushing.add(queue);
}

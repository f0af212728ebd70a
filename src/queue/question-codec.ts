import { unreachable } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, DecodeError } from "../kernel/bytes.ts";
import { readFlag, writeOptional } from "../machine/codec.ts";
import type { StoredMessageView } from "./commands.ts";
import { readSchedule, readSettings, writeChanges, writeSchedule } from "./fields.ts";
import type { QueueAnswer, QueueQuestion } from "./questions.ts";
import { COUNTERS, type QueueCounters } from "./queue.ts";
import type { DeadReason, MessageState } from "./types.ts";
import type { QueueView, ScheduleState } from "./views.ts";

// The wire format of read queries and their answers. An index in these tables is a wire code: append only.

const QUESTIONS: readonly (QueueQuestion["type"] | "reasons")[] = [
  "queue",
  "queues",
  "messages",
  "schedules",
  "reasons",
  "message",
  "level",
];
/** `reasons` is `messages` with nack reasons included. */
const ANSWERS: readonly (QueueAnswer["type"] | "reasons")[] = ["queues", "messages", "schedules", "reasons", "level"];
const STATES: readonly MessageState[] = ["ready", "delayed", "in_flight", "dead"];
const REASONS: readonly (DeadReason | undefined)[] = [undefined, "deliveries", "expired"];

export function encodeQuestion(question: QueueQuestion): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u8(QUESTIONS.indexOf(question.type === "messages" && question.withReasons ? "reasons" : question.type));
  switch (question.type) {
    case "queue":
      writer.string(question.queue);
      break;
    case "queues":
      writer.string(question.prefix);
      writer.string(question.after);
      writer.varint(question.limit);
      break;
    case "messages":
      writer.string(question.queue);
      writer.u8(STATES.indexOf(question.state));
      writer.varint(question.after);
      writer.varint(question.limit);
      break;
    case "schedules":
      writer.string(question.queue);
      writer.string(question.after);
      break;
    case "message":
      writer.string(question.queue);
      writer.varint(question.message);
      break;
    case "level":
      break;
    default:
      unreachable(question);
  }
  return writer.copy();
}

/** @throws {DecodeError} */
export function decodeQuestion(bytes: Uint8Array): QueueQuestion {
  const reader = new ByteReader(bytes);
  const question = readQuestion(reader);
  reader.finish();
  return question;
}

function readQuestion(reader: ByteReader): QueueQuestion {
  const type = QUESTIONS[reader.u8()];
  switch (type) {
    case "queue":
      return { type, queue: reader.string() };
    case "queues":
      return { type, prefix: reader.string(), after: reader.string(), limit: reader.varint() };
    case "messages":
    case "reasons": {
      const queue = reader.string();
      const state = oneOf(STATES, reader) ?? "ready";
      const page = { after: reader.varint(), limit: reader.varint() };
      return { type: "messages", queue, state, ...page, withReasons: type === "reasons" };
    }
    case "schedules":
      return { type, queue: reader.string(), after: reader.string() };
    case "message":
      return { type, queue: reader.string(), message: reader.varint() };
    case "level":
      return { type };
    case undefined:
      throw new DecodeError("unknown question type");
    default:
      return unreachable(type);
  }
}

export function encodeAnswer(answer: QueueAnswer): Uint8Array {
  const writer = new ByteWriter(1024);
  writer.u8(ANSWERS.indexOf(answer.type === "messages" && answer.withReasons ? "reasons" : answer.type));
  switch (answer.type) {
    case "queues":
      writer.varint(answer.queues.length);
      for (const queue of answer.queues) writeQueue(writer, queue);
      break;
    case "messages":
      writer.varint(answer.nowMs);
      writer.u8(answer.isCut ? 1 : 0);
      writer.varint(answer.messages.length);
      for (const message of answer.messages) {
        writeMessageView(writer, message);
        if (answer.withReasons) writeOptional(writer, message.reason, (reason) => writer.string(reason));
      }
      break;
    case "schedules":
      writer.u8(answer.isCut ? 1 : 0);
      writer.varint(answer.schedules.length);
      for (const schedule of answer.schedules) writeScheduleState(writer, schedule);
      break;
    case "level":
      writer.varint(answer.level);
      break;
    default:
      unreachable(answer);
  }
  return writer.copy();
}

/** @throws {DecodeError} */
export function decodeAnswer(bytes: Uint8Array): QueueAnswer {
  const reader = new ByteReader(bytes);
  const answer = readAnswer(reader);
  reader.finish();
  return answer;
}

function readAnswer(reader: ByteReader): QueueAnswer {
  const type = ANSWERS[reader.u8()];
  switch (type) {
    case "queues":
      return { type, queues: readMany(reader, readQueue) };
    case "messages":
    case "reasons": {
      const withReasons = type === "reasons";
      const nowMs = reader.varint();
      const isCut = readFlag(reader);
      const messages = readMany(reader, () => readMessageView(reader, withReasons));
      return { type: "messages", nowMs, isCut, messages, withReasons };
    }
    case "schedules": {
      const isCut = readFlag(reader);
      return { type, isCut, schedules: readMany(reader, readScheduleState) };
    }
    case "level":
      return { type, level: reader.varint() };
    case undefined:
      throw new DecodeError("unknown answer type");
    default:
      return unreachable(type);
  }
}

function writeQueue(writer: ByteWriter, view: QueueView): void {
  writer.string(view.queue);
  writer.u8(view.paused ? 1 : 0);
  writeChanges(writer, view.settings);
  for (const name of COUNTERS) writer.varint(view[name]);
  for (const value of [view.ready, view.delayed, view.inFlight, view.dead, view.bytes, view.receivers]) {
    writer.varint(value);
  }
  writeOptional(writer, view.oldestReadyAtMs, (atMs) => writer.varint(atMs));
}

function readQueue(reader: ByteReader): QueueView {
  const queue = reader.string();
  const paused = readFlag(reader);
  const settings = readSettings(reader);
  const counters = Object.fromEntries(COUNTERS.map((name) => [name, reader.varint()])) as unknown as QueueCounters;
  return {
    queue,
    paused,
    settings,
    ...counters,
    ready: reader.varint(),
    delayed: reader.varint(),
    inFlight: reader.varint(),
    dead: reader.varint(),
    bytes: reader.varint(),
    receivers: reader.varint(),
    oldestReadyAtMs: readFlag(reader) ? reader.varint() : undefined,
  };
}

function writeMessageView(writer: ByteWriter, view: StoredMessageView): void {
  writer.varint(view.message);
  writer.u8(STATES.indexOf(view.state));
  writer.blob(view.body);
  for (const value of [view.attempt, view.failures, view.priority]) writer.varint(value);
  writeOptional(writer, view.groupKey, (key) => writer.string(key));
  writer.varint(view.publishedAtMs);
  writer.varint(view.dueAtMs);
  writer.u8(REASONS.indexOf(view.deadReason));
}

function readMessageView(reader: ByteReader, withReason: boolean): StoredMessageView {
  const message = reader.varint();
  const state = oneOf(STATES, reader) ?? "ready";
  return {
    message,
    state,
    body: reader.blob(),
    attempt: reader.varint(),
    failures: reader.varint(),
    priority: reader.varint(),
    groupKey: readFlag(reader) ? reader.string() : undefined,
    publishedAtMs: reader.varint(),
    dueAtMs: reader.varint(),
    deadReason: oneOf(REASONS, reader),
    reason: withReason && readFlag(reader) ? reader.string() : undefined,
  };
}

function writeScheduleState(writer: ByteWriter, { schedule, setAtMs, firedAtMs }: ScheduleState): void {
  writeSchedule(writer, schedule);
  writer.varint(setAtMs);
  writer.varint(firedAtMs);
}

function readScheduleState(reader: ByteReader): ScheduleState {
  return { schedule: readSchedule(reader), setAtMs: reader.varint(), firedAtMs: reader.varint() };
}

function readMany<Value>(reader: ByteReader, read: (reader: ByteReader) => Value): Value[] {
  const count = reader.varint();
  // An item takes at least ten bytes, so a forged count cannot cause a large allocation.
  if (count > reader.remaining / 10) throw new DecodeError("item count exceeds the remaining bytes");
  return Array.from({ length: count }, () => read(reader));
}

function oneOf<Value>(values: readonly Value[], reader: ByteReader): Value | undefined {
  const place = reader.u8();
  if (place >= values.length) throw new DecodeError("unknown code");
  return values[place];
}

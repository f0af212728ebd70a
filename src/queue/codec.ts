import { assert, unreachable } from "../kernel/assert.ts";
import { type ByteReader, type ByteWriter, DecodeError, demand } from "../kernel/bytes.ts";
import { CLIENT_LEVEL, CORRECTIONS_LEVEL, FEATURE_LEVEL } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import {
  decodeEnvelope,
  encodeEnvelope,
  readFlag,
  readName,
  readPositive,
  readText,
  readUpTo,
  writeName,
  writeOptional,
  writePositive,
  writeText,
  writeUpTo,
} from "../machine/codec.ts";
import {
  type BasicCommand,
  type DeliveryId,
  type NumberedCommand,
  QUEUE_TRAITS,
  type QueueCommand,
  type QueueEnvelope,
  type Subscribe,
} from "./commands.ts";
import {
  MAX_NONCE,
  readChanges,
  readCount,
  readId,
  readMessage,
  readSchedule,
  readVisibility,
  writeChanges,
  writeId,
  writeMessage,
  writeSchedule,
  writeVisibility,
} from "./fields.ts";
import type { NewMessage, Settlement } from "./types.ts";

// The log format of queue commands. Decoded bodies are views into the payload and are never inspected.

/** The index is the code in the log: append only. */
const TYPES: readonly QueueCommand["type"][] = [
  "registerIngress",
  "publish",
  "receive",
  "giveBack",
  "settle",
  "cancel",
  "configure",
  "pause",
  "purge",
  "redrive",
  "setSchedule",
  "removeSchedule",
  "fireSchedule",
  "correctSchedule",
  "dropMessage",
  "redriveMessage",
  "subscribe",
  "numbered",
];
/** The first code that is unknown below `CORRECTIONS_LEVEL`. */
const FIRST_CORRECTION = TYPES.indexOf("correctSchedule");
/** The first code that is unknown below `CLIENT_LEVEL`. */
const FIRST_FOR_CLIENTS = TYPES.indexOf("subscribe");
const KEYED_TYPES: ReadonlySet<string> = new Set(
  Object.entries(QUEUE_TRAITS).flatMap(([type, { keyed }]) => (keyed ? [type] : [])),
);
const SETTLEMENTS: readonly Settlement["type"][] = ["ack", "nack", "extend"];
/** The settlement code of a nack with a reason, which is unknown below `CORRECTIONS_LEVEL`. */
const NACK_WITH_REASON = SETTLEMENTS.length;

/** @throws {InvariantError} if {@link decodeCommand} would reject the command, so that it never reaches the log */
export function encodeCommand(envelope: QueueEnvelope): Uint8Array {
  return encodeEnvelope(envelope, writeBody);
}

/**
 * @param level the group's feature level. Newer commands are rejected, as an older release would do (rule R7)
 * @throws {DecodeError} for anything that {@link encodeCommand} does not write
 */
export function decodeCommand(bytes: Uint8Array, level: number = FEATURE_LEVEL): QueueEnvelope {
  return decodeEnvelope(bytes, (reader) => readBody(reader, readType(reader, level), level));
}

function writeBody(writer: ByteWriter, command: QueueCommand): void {
  writer.u8(TYPES.indexOf(command.type));
  if (command.type === "registerIngress") return writeId(writer, command.node);
  if (command.type === "cancel") {
    writePositive(writer, command.ingress);
    return writePositive(writer, command.sequence);
  }
  if (command.type === "numbered") return writeNumbered(writer, command);
  writeName(writer, command.queue);
  switch (command.type) {
    case "subscribe":
      return writeSubscribe(writer, command);
    case "publish":
      writer.varint(command.wallMs);
      assert(command.messages.length > 0, "a publish needs at least one message");
      writeUpTo(writer, command.messages.length, limits.maxPublishMessages);
      for (const message of command.messages) writeMessage(writer, message);
      return;
    case "receive":
      assert(command.max > 0, "a receive must request at least one message");
      writeUpTo(writer, command.max, limits.maxReceiveMessages);
      writeUpTo(writer, command.waitMs, limits.maxWaitMs);
      writeOptional(writer, command.visibilityMs, (ms) => writeVisibility(writer, ms));
      return writeUpTo(writer, command.nonce, MAX_NONCE);
    case "giveBack":
      return writeReceipts(writer, command.receipts);
    case "settle":
      writeReceipts(writer, command.receipts);
      return writeSettlement(writer, command.settlement);
    case "configure":
      return writeChanges(writer, command.changes);
    case "pause":
      return writer.u8(command.paused ? 1 : 0);
    case "purge":
      return writer.u8(command.part === "dead" ? 1 : 0);
    case "redrive":
      assert(command.max > 0, "a redrive must request at least one message");
      return writeUpTo(writer, command.max, limits.maxReceiveMessages);
    case "setSchedule":
      writer.varint(command.wallMs);
      return writeSchedule(writer, command.schedule);
    case "removeSchedule":
      return writeName(writer, command.id);
    case "fireSchedule":
      writeName(writer, command.id);
      return writer.varint(command.instantMs);
    case "correctSchedule":
      writeName(writer, command.id);
      for (const ms of [command.firedAtMs, command.lastMs, command.wallMs]) writer.varint(ms);
      return;
    case "dropMessage":
    case "redriveMessage":
      return writePositive(writer, command.message);
    default:
      unreachable(command);
  }
}

function readType(reader: ByteReader, level: number): QueueCommand["type"] {
  const code = reader.u8();
  const type = TYPES[code];
  const needed = code >= FIRST_FOR_CLIENTS ? CLIENT_LEVEL : code >= FIRST_CORRECTION ? CORRECTIONS_LEVEL : 0;
  demand(type !== undefined && level >= needed, "unknown command type");
  return type;
}

function readBody(reader: ByteReader, type: QueueCommand["type"], level: number): QueueCommand {
  if (type === "registerIngress") return { type, node: readId(reader) };
  if (type === "cancel") {
    return { type, ingress: readPositive(reader), sequence: readPositive(reader) };
  }
  if (type === "numbered") return readNumbered(reader, level);
  const queue = readName(reader);
  switch (type) {
    case "subscribe":
      return readSubscribe(reader, queue);
    case "publish":
      return { type, queue, wallMs: reader.varint(), messages: readMessages(reader) };
    case "receive":
      return {
        type,
        queue,
        max: readCount(reader, limits.maxReceiveMessages),
        waitMs: readUpTo(reader, limits.maxWaitMs),
        visibilityMs: readFlag(reader) ? readVisibility(reader) : undefined,
        nonce: readUpTo(reader, MAX_NONCE),
      };
    case "giveBack":
      return { type, queue, receipts: readReceipts(reader) };
    case "settle":
      return { type, queue, receipts: readReceipts(reader), settlement: readSettlement(reader, level) };
    case "configure":
      return { type, queue, changes: readChanges(reader) };
    case "pause":
      return { type, queue, paused: readFlag(reader) };
    case "purge":
      return { type, queue, part: readFlag(reader) ? "dead" : "live" };
    case "redrive":
      return { type, queue, max: readCount(reader, limits.maxReceiveMessages) };
    case "setSchedule":
      return { type, queue, wallMs: reader.varint(), schedule: readSchedule(reader) };
    case "removeSchedule":
      return { type, queue, id: readName(reader) };
    case "fireSchedule":
      return { type, queue, id: readName(reader), instantMs: reader.varint() };
    case "correctSchedule": {
      const id = readName(reader);
      return { type, queue, id, firedAtMs: reader.varint(), lastMs: reader.varint(), wallMs: reader.varint() };
    }
    case "dropMessage":
    case "redriveMessage":
      return { type, queue, message: readPositive(reader) };
    default:
      return unreachable(type);
  }
}

function writeNumbered(writer: ByteWriter, { id, command }: NumberedCommand): void {
  assert(KEYED_TYPES.has(command.type), "this command takes no request id");
  writePositive(writer, id.client);
  writePositive(writer, id.sequence);
  writeUpTo(writer, id.sequence - id.floor, id.sequence - 1);
  writeBody(writer, command);
}

function readNumbered(reader: ByteReader, level: number): NumberedCommand {
  const client = readPositive(reader);
  const sequence = readPositive(reader);
  const floor = sequence - readUpTo(reader, sequence - 1);
  const type = readType(reader, level);
  demand(KEYED_TYPES.has(type), "this command takes no request id");
  // The cast is safe: only basic commands are keyed.
  return { type: "numbered", id: { client, sequence, floor }, command: readBody(reader, type, level) as BasicCommand };
}

function writeSubscribe(writer: ByteWriter, command: Subscribe): void {
  writePositive(writer, command.subscription);
  writePositive(writer, command.epoch);
  writeUpTo(writer, command.max, limits.maxReceiveMessages);
  writeUpTo(writer, command.waitMs, limits.maxWaitMs);
  writeOptional(writer, command.visibilityMs, (ms) => writeVisibility(writer, ms));
  writeUpTo(writer, command.nonce, MAX_NONCE);
  writeReceipts(writer, command.acks, 0);
  writeOptional(writer, command.held, (held) => writeReceipts(writer, held, 0));
}

function readSubscribe(reader: ByteReader, queue: string): Subscribe {
  return {
    type: "subscribe",
    queue,
    subscription: readPositive(reader),
    epoch: readPositive(reader),
    max: readUpTo(reader, limits.maxReceiveMessages),
    waitMs: readUpTo(reader, limits.maxWaitMs),
    visibilityMs: readFlag(reader) ? readVisibility(reader) : undefined,
    nonce: readUpTo(reader, MAX_NONCE),
    acks: readReceipts(reader, 0),
    held: readFlag(reader) ? readReceipts(reader, 0) : undefined,
  };
}

function readMessages(reader: ByteReader): NewMessage[] {
  const count = readCount(reader, limits.maxPublishMessages);
  const messages: NewMessage[] = [];
  for (let i = 0; i < count; i++) messages.push(readMessage(reader));
  return messages;
}

function writeReceipts(writer: ByteWriter, receipts: readonly DeliveryId[], min: 0 | 1 = 1): void {
  assert(receipts.length >= min, "at least one receipt is required");
  writeUpTo(writer, receipts.length, limits.maxReceiveMessages);
  for (const { message, attempt, nonce } of receipts) {
    writePositive(writer, message);
    writePositive(writer, attempt);
    writeUpTo(writer, nonce, MAX_NONCE);
  }
}

function readReceipts(reader: ByteReader, min: 0 | 1 = 1): DeliveryId[] {
  const count = readUpTo(reader, limits.maxReceiveMessages);
  demand(count >= min, "count must be positive");
  const receipts: DeliveryId[] = [];
  for (let i = 0; i < count; i++) {
    receipts.push({ message: readPositive(reader), attempt: readPositive(reader), nonce: readUpTo(reader, MAX_NONCE) });
  }
  return receipts;
}

function writeSettlement(writer: ByteWriter, settlement: Settlement): void {
  const reason = settlement.type === "nack" ? settlement.reason : undefined;
  writer.u8(reason === undefined ? SETTLEMENTS.indexOf(settlement.type) : NACK_WITH_REASON);
  switch (settlement.type) {
    case "ack":
      return;
    case "nack":
      writeOptional(writer, settlement.delayMs, (ms) => writeUpTo(writer, ms, limits.maxDelayMs));
      if (reason !== undefined) writeText(writer, reason, 0, limits.maxReasonBytes);
      return;
    case "extend":
      return writeVisibility(writer, settlement.visibilityMs);
    default:
      unreachable(settlement);
  }
}

function readSettlement(reader: ByteReader, level: number): Settlement {
  const code = reader.u8();
  if (code === NACK_WITH_REASON && level >= CORRECTIONS_LEVEL) {
    return { type: "nack", delayMs: readDelay(reader), reason: readText(reader, 0, limits.maxReasonBytes) };
  }
  const type = SETTLEMENTS[code];
  switch (type) {
    case "ack":
      return { type };
    case "nack":
      return { type, delayMs: readDelay(reader) };
    case "extend":
      return { type, visibilityMs: readVisibility(reader) };
    case undefined:
      throw new DecodeError("unknown settlement type");
    default:
      return unreachable(type);
  }
}

function readDelay(reader: ByteReader): number | undefined {
  return readFlag(reader) ? readUpTo(reader, limits.maxDelayMs) : undefined;
}

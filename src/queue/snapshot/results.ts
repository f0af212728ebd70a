import { unreachable } from "../../kernel/assert.ts";
import { type ByteReader, type ByteWriter, DecodeError } from "../../kernel/bytes.ts";
import { limits } from "../../kernel/limits.ts";
import {
  type BlockReader,
  type BlockWriter,
  type Pieces,
  readList,
  type Steps,
  writeList,
} from "../../kernel/snapshot-blocks.ts";
import { readFlag, readText, readUpTo, writeOptional } from "../../machine/codec.ts";
import type { PublishedMessage, QueueRefusal, QueueResult, TakenMessage } from "../commands.ts";
import { MAX_NONCE, readSettings, writeChanges } from "../fields.ts";
import { ERROR_CODES, RESULT_TYPES, SETTLEMENT_ENDS, SINGLE_ENDS } from "../result-codec.ts";
import type { DropResult, RedriveResult, SettlementResult } from "../types.ts";
import { readBytes, writeBytes } from "./bytes.ts";

/** Writes a result that is kept for retries (rule Q1). */
export function* writeResult(out: BlockWriter, result: QueueResult): Pieces {
  const { bytes } = out;
  bytes.u8(RESULT_TYPES.indexOf(result.type));
  switch (result.type) {
    case "registered":
    case "cancelled":
    case "done":
      return;
    case "published":
      return yield* writeList(out, result.messages, writePublished);
    case "received":
    case "partlyAcked":
      bytes.varint(result.visibilityMs);
      bytes.varint(result.messages.length);
      for (const message of result.messages) yield* writeTaken(out, message);
      if (result.type === "partlyAcked") yield* writeList(out, result.ends, writeEnd);
      return;
    case "settled":
      return yield* writeList(out, result.ends, writeEnd);
    case "configured":
      return writeChanges(bytes, result.settings);
    case "counted":
      return bytes.varint(result.count);
    case "single":
      return bytes.u8(SINGLE_ENDS.indexOf(result.end));
    case "error":
      bytes.u8(ERROR_CODES.indexOf(result.code));
      if (result.code === "limit") bytes.string(result.limit);
      return;
    default:
      unreachable(result);
  }
}

export function* readResult(input: BlockReader): Steps<QueueResult> {
  const { bytes } = input;
  const type = RESULT_TYPES[bytes.u8()];
  switch (type) {
    case "registered":
    case "cancelled":
    case "done":
      return { type };
    case "published":
      return { type, messages: yield* readList(input, readPublished) };
    case "received":
      return { type, visibilityMs: bytes.varint(), messages: yield* readTakenMessages(input) };
    case "partlyAcked":
      return {
        type,
        visibilityMs: bytes.varint(),
        messages: yield* readTakenMessages(input),
        ends: yield* readList(input, readEnd),
      };
    case "settled":
      return { type, ends: yield* readList(input, readEnd) };
    case "configured":
      return { type, settings: readSettings(bytes) };
    case "counted":
      return { type, count: bytes.varint() };
    case "single":
      return { type, end: readSingleEnd(bytes) };
    case "error":
      return readRefusal(bytes);
    case undefined:
      throw new DecodeError("unknown result type");
    default:
      return unreachable(type);
  }
}

function writePublished(writer: ByteWriter, { message, duplicate }: PublishedMessage): void {
  writer.varint(message);
  writer.u8(duplicate ? 1 : 0);
}

function readPublished(reader: ByteReader): PublishedMessage {
  return { message: reader.varint(), duplicate: readFlag(reader) };
}

function* writeTaken(out: BlockWriter, taken: TakenMessage): Pieces {
  if (out.isFull) yield out.take();
  const { bytes } = out;
  bytes.varint(taken.message);
  bytes.varint(taken.attempt);
  bytes.varint(taken.nonce);
  bytes.u8(taken.priority);
  writeOptional(bytes, taken.groupKey, (key) => bytes.string(key));
  bytes.varint(taken.publishedAtMs);
  yield* writeBytes(out, taken.body);
}

function* readTakenMessages(input: BlockReader): Steps<TakenMessage[]> {
  const count = readUpTo(input.bytes, limits.maxReceiveMessages);
  const messages: TakenMessage[] = [];
  for (let i = 0; i < count; i++) {
    if (input.isEmpty) yield;
    const { bytes } = input;
    const message = bytes.varint();
    const attempt = bytes.varint();
    const nonce = readUpTo(bytes, MAX_NONCE);
    const priority = bytes.u8();
    const groupKey = readFlag(bytes) ? readText(bytes, 1, limits.maxGroupKeyBytes) : undefined;
    const publishedAtMs = bytes.varint();
    const body = yield* readBytes(input, limits.maxBodyBytes);
    messages.push({ message, attempt, nonce, priority, groupKey, publishedAtMs, body });
  }
  return messages;
}

function writeEnd(writer: ByteWriter, end: SettlementResult): void {
  writer.u8(SETTLEMENT_ENDS.indexOf(end));
}

function readEnd(reader: ByteReader): SettlementResult {
  const end = SETTLEMENT_ENDS[reader.u8()];
  if (end === undefined) throw new DecodeError("unknown settlement result");
  return end;
}

function readSingleEnd(reader: ByteReader): DropResult | RedriveResult {
  const end = SINGLE_ENDS[reader.u8()];
  if (end === undefined) throw new DecodeError("unknown drop or redrive result");
  return end;
}

function readRefusal(reader: ByteReader): QueueRefusal {
  const code = ERROR_CODES[reader.u8()];
  switch (code) {
    case undefined:
      throw new DecodeError("unknown refusal");
    case "limit":
      return { type: "error", code, limit: reader.string() };
    default:
      return { type: "error", code };
  }
}

import { unreachable } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, DecodeError, demand } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import { readFlag, writeOptional } from "../machine/codec.ts";
import type { QueueRefusal, QueueResult, TakenMessage } from "./commands.ts";
import { readSettings, writeChanges } from "./fields.ts";
import type { DropResult, RedriveResult, SettlementResult } from "./types.ts";

// The wire format of results, for nodes without a replica of the shard. An index in these tables is a code on the
// wire and in snapshots: append only.

export const RESULT_TYPES: readonly QueueResult["type"][] = [
  "error",
  "registered",
  "published",
  "received",
  "settled",
  "cancelled",
  "configured",
  "done",
  "counted",
  "single",
  "partlyAcked",
];
export const ERROR_CODES: readonly QueueRefusal["code"][] = [
  "cancelled",
  "stale_operation",
  "idempotency_key_reused",
  "limit",
  "stale_request",
  "request_id_reused",
];
export const SETTLEMENT_ENDS: readonly SettlementResult[] = ["done", "dead", "stale_attempt", "unknown_receipt"];
export const SINGLE_ENDS: readonly (DropResult | RedriveResult)[] = ["done", "in_flight", "not_dead", "not_found"];

export function encodeResult(result: QueueResult): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u8(RESULT_TYPES.indexOf(result.type));
  switch (result.type) {
    case "registered":
    case "cancelled":
    case "done":
      break;
    case "published":
      writer.varint(result.messages.length);
      for (const { message, duplicate } of result.messages) {
        writer.varint(message);
        writer.u8(duplicate ? 1 : 0);
      }
      break;
    case "received":
    case "partlyAcked":
      writer.varint(result.visibilityMs);
      writer.varint(result.messages.length);
      for (const message of result.messages) writeTaken(writer, message);
      if (result.type === "partlyAcked") writeEnds(writer, result.ends);
      break;
    case "settled":
      writeEnds(writer, result.ends);
      break;
    case "configured":
      writeChanges(writer, result.settings);
      break;
    case "counted":
      writer.varint(result.count);
      break;
    case "single":
      writer.u8(SINGLE_ENDS.indexOf(result.end));
      break;
    case "error":
      writer.u8(ERROR_CODES.indexOf(result.code));
      if (result.code === "limit") writer.string(result.limit);
      break;
    default:
      unreachable(result);
  }
  return writer.copy();
}

/** Bodies are views into `bytes`. @throws {DecodeError} for anything that {@link encodeResult} does not write */
export function decodeResult(bytes: Uint8Array): QueueResult {
  const reader = new ByteReader(bytes);
  const result = readResult(reader);
  reader.finish();
  return result;
}

function readResult(reader: ByteReader): QueueResult {
  const type = RESULT_TYPES[reader.u8()];
  switch (type) {
    case "registered":
    case "cancelled":
    case "done":
      return { type };
    case "published":
      return {
        type,
        messages: readMany(reader, () => ({ message: reader.varint(), duplicate: readFlag(reader) })),
      };
    case "received":
      return { type, visibilityMs: reader.varint(), messages: readMany(reader, () => readTaken(reader)) };
    case "partlyAcked":
      return {
        type,
        visibilityMs: reader.varint(),
        messages: readMany(reader, () => readTaken(reader)),
        ends: readMany(reader, () => oneOf(SETTLEMENT_ENDS, reader)),
      };
    case "settled":
      return { type, ends: readMany(reader, () => oneOf(SETTLEMENT_ENDS, reader)) };
    case "configured":
      return { type, settings: readSettings(reader) };
    case "counted":
      return { type, count: reader.varint() };
    case "single":
      return { type, end: oneOf(SINGLE_ENDS, reader) };
    case "error": {
      const code = oneOf(ERROR_CODES, reader);
      return code === "limit" ? { type, code, limit: reader.string() } : { type, code };
    }
    case undefined:
      throw new DecodeError("unknown result type");
    default:
      return unreachable(type);
  }
}

function writeEnds(writer: ByteWriter, ends: readonly SettlementResult[]): void {
  writer.varint(ends.length);
  for (const end of ends) writer.u8(SETTLEMENT_ENDS.indexOf(end));
}

function writeTaken(writer: ByteWriter, taken: TakenMessage): void {
  for (const value of [taken.message, taken.attempt, taken.nonce, taken.priority]) writer.varint(value);
  writeOptional(writer, taken.groupKey, (key) => writer.string(key));
  writer.varint(taken.publishedAtMs);
  writer.blob(taken.body);
}

function readTaken(reader: ByteReader): TakenMessage {
  return {
    message: reader.varint(),
    attempt: reader.varint(),
    nonce: reader.varint(),
    priority: reader.varint(),
    groupKey: readFlag(reader) ? reader.string() : undefined,
    publishedAtMs: reader.varint(),
    body: reader.blob(),
  };
}

function readMany<Value>(reader: ByteReader, read: () => Value): Value[] {
  const count = reader.varint();
  demand(count <= limits.maxReceiveMessages && count <= reader.remaining, "item count is too large");
  return Array.from({ length: count }, read);
}

function oneOf<Value>(values: readonly Value[], reader: ByteReader): Value {
  const value = values[reader.u8()];
  if (value === undefined) throw new DecodeError("unknown code");
  return value;
}

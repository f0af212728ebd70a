import { assert, InvariantError } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, DecodeError, readFlag, readPositive } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import { utf8Length } from "../kernel/utf8.ts";
import type { Envelope } from "./types.ts";

// The log format of an envelope, and the fields that commands are built from. Each writer asserts what its reader
// checks, so an undecodable command never reaches the log.

const FORMAT = 1;
const scratch = new ByteWriter(4096);

/** @throws {InvariantError} if a field is out of range */
export function encodeEnvelope<Command>(
  envelope: Envelope<Command>,
  writeCommand: (writer: ByteWriter, command: Command) => void,
): Uint8Array {
  const writer = scratch;
  writer.reset();
  writer.u8(FORMAT);
  writePositive(writer, envelope.ingress);
  writePositive(writer, envelope.sequence);
  writer.varint(envelope.floor);
  writeOptional(writer, envelope.idempotencyKey, (key) => writeText(writer, key, 0, limits.maxIdempotencyKeyBytes));
  writeCommand(writer, envelope.command);
  return writer.copy();
}

/** @throws {DecodeError} for anything that {@link encodeEnvelope} does not write */
export function decodeEnvelope<Command>(
  bytes: Uint8Array,
  readCommand: (reader: ByteReader) => Command,
): Envelope<Command> {
  const reader = new ByteReader(bytes);
  if (reader.u8() !== FORMAT) throw new DecodeError("unknown format version in a command");
  const ingress = readPositive(reader);
  const sequence = readPositive(reader);
  const floor = reader.varint();
  const idempotencyKey = readFlag(reader) ? readText(reader, 0, limits.maxIdempotencyKeyBytes) : undefined;
  const command = readCommand(reader);
  reader.finish();
  return { ingress, sequence, floor, idempotencyKey, command };
}

export function readName(reader: ByteReader): string {
  return readText(reader, 1, limits.maxNameBytes);
}

export function writeText(writer: ByteWriter, text: string, minBytes: number, maxBytes: number): void {
  // Throw directly, because an `assert` would build the message on every call.
  if (!fits(text, minBytes, maxBytes)) throw new InvariantError(`text must have ${minBytes} to ${maxBytes} bytes`);
  writer.string(text);
}

export function readText(reader: ByteReader, minBytes: number, maxBytes: number): string {
  const text = reader.string();
  if (!fits(text, minBytes, maxBytes)) throw new DecodeError(`text must have ${minBytes} to ${maxBytes} bytes`);
  return text;
}

function fits(text: string, minBytes: number, maxBytes: number): boolean {
  // A UTF-16 unit is at most three bytes of UTF-8: short text need not be measured.
  return text.length >= minBytes && (text.length * 3 <= maxBytes || utf8Length(text) <= maxBytes);
}

export function writeUpTo(writer: ByteWriter, value: number, max: number): void {
  assert(value <= max, `number must be at most ${max}`);
  writer.varint(value);
}

export function readUpTo(reader: ByteReader, max: number): number {
  const value = reader.varint();
  if (value > max) throw new DecodeError(`number must be at most ${max}`);
  return value;
}

export function writePositive(writer: ByteWriter, value: number): void {
  assert(value > 0, "number must be positive");
  writer.varint(value);
}

export function writeOptional<Value>(
  writer: ByteWriter,
  value: Value | undefined,
  write: (value: Value) => void,
): void {
  writer.u8(value === undefined ? 0 : 1);
  if (value !== undefined) write(value);
}

import { ByteReader, ByteWriter, demand } from "../kernel/bytes.ts";
import type { MessageAttributes } from "./message-attributes.ts";
import { attributeBits, readAttributes, REASON_BIT, writeAttributes } from "./attributes.ts";
import { type Body, bytesOf } from "./bodies.ts";
import { type Death, readDeath, writeDeath } from "./death.ts";

/** Metadata of an encoded run of messages from the middle of a long list. */
export interface Page {
  readonly id: number;
  /** The encoded size in bytes. */
  readonly size: number;
  readonly count: number;
  /** The total size of the bodies. */
  readonly bytes: number;
  readonly minNumber: number;
  readonly maxNumber: number;
  /** Wall time at which its first message was published. */
  readonly firstPublishedAtMs: number;
}

/** The fields of a message that a page stores. */
export interface PagedMessage extends Death {
  readonly number: number;
  readonly attempt: number;
  readonly failures: number;
  readonly priority: number;
  readonly attributes: MessageAttributes;
  readonly publishedAtMs: number;
  /** The most recent nack reason. */
  readonly reason: string | undefined;
  readonly body: Body;
}

const scratch = new ByteWriter(256 * 1024);

export function encodePage(messages: Iterable<PagedMessage>): Uint8Array {
  scratch.reset();
  for (const message of messages) writePagedMessage(scratch, message);
  return scratch.copy();
}

/** Bodies are views into `content`. @throws {DecodeError} */
export function* decodePage(content: Uint8Array): Generator<PagedMessage> {
  const reader = new ByteReader(content);
  while (reader.remaining > 0) yield readPagedMessage(reader);
}

function writePagedMessage(writer: ByteWriter, message: PagedMessage): void {
  writer.varint(message.number);
  writer.varint(message.attempt);
  writer.varint(message.failures);
  writer.u8(message.priority);
  writeDeath(writer, message);
  const { attributes, reason } = message;
  writer.u8(attributeBits(attributes) | (reason === undefined ? 0 : REASON_BIT));
  writeAttributes(writer, attributes, false);
  if (reason !== undefined) writer.string(reason);
  writer.varint(message.publishedAtMs);
  writer.blob(bytesOf(message.body));
}

function readPagedMessage(reader: ByteReader): PagedMessage {
  const number = reader.varint();
  const attempt = reader.varint();
  const failures = reader.varint();
  const priority = reader.u8();
  const { deadReason, deadAtMs } = readDeath(reader);
  demand(failures <= attempt, "invalid message in a page");
  const fields = reader.u8();
  const attributes = readAttributes(reader, fields, false);
  const reason = (fields & REASON_BIT) === 0 ? undefined : reader.string();
  const publishedAtMs = reader.varint();
  return {
    number,
    attempt,
    failures,
    priority,
    attributes,
    publishedAtMs,
    deadReason,
    deadAtMs,
    reason,
    body: reader.blob(),
  };
}

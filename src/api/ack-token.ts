import { z } from "zod";
import { ByteReader, ByteWriter, DecodeError } from "../core/kernel/bytes.ts";
import { crc32c } from "../core/kernel/crc32c.ts";
import { limits } from "../core/kernel/limits.ts";
import { base64UrlOf } from "./text/base64.ts";

/** Identifies one delivery of one message (rule U1). The queue's `Receipt` has this shape. */
export interface ReceiptFields {
  readonly shard: number;
  readonly queue: string;
  readonly message: number;
  readonly attempt: number;
  readonly nonce: number;
}

const VERSION = 1;
const CHECKSUM_BYTES = 4;
/**
 * The longest token: a version, four varints of up to eight bytes, the length-prefixed name and the checksum, in
 * base64.
 */
const MAX_CHARACTERS = Math.ceil(((1 + 4 * 8 + 2 + limits.maxNameBytes + CHECKSUM_BYTES) * 4) / 3);
const MAX_NONCE = 2 ** 48;

// Every delivery encodes and decodes a token, and allocating buffers would be most of the cost.
const writer = new ByteWriter(MAX_CHARACTERS);
const bytes = Buffer.alloc(MAX_CHARACTERS);

/**
 * Encodes a receipt as an opaque, URL-safe token. The token is not signed: a client with access to a queue may ack any
 * of its messages, and the nonce prevents guessing. The checksum distinguishes a truncated or mistyped token (400) from
 * an outdated one (404, 409).
 */
export function encodeAckToken({ shard, queue, message, attempt, nonce }: ReceiptFields): string {
  writer.reset();
  writer.u8(VERSION);
  writer.varint(shard);
  writer.varint(message);
  writer.varint(attempt);
  writer.varint(nonce);
  writer.string(queue);
  writer.u32(crc32c(writer.written()));
  return base64UrlOf(writer.written());
}

/** @returns undefined unless {@link encodeAckToken} could have produced the token */
export function decodeAckToken(token: string): ReceiptFields | undefined {
  if (token.length > MAX_CHARACTERS) return undefined;
  const length = bytes.write(token, "base64url");
  // The decoder ignores invalid characters and trailing bits. Accept only the canonical encoding.
  if (bytes.toString("base64url", 0, length) !== token) return undefined;
  const end = length - CHECKSUM_BYTES;
  if (end < 1 || bytes.readUInt32LE(end) !== crc32c(bytes, 0, end)) return undefined;
  try {
    const reader = new ByteReader(bytes, 0, end);
    if (reader.u8() !== VERSION) return undefined;
    const shard = reader.varint();
    const message = reader.varint();
    const attempt = reader.varint();
    const nonce = reader.varint();
    const queue = reader.string();
    const isWhole = reader.remaining === 0 && message > 0 && attempt > 0 && nonce < MAX_NONCE && queue !== "";
    return isWhole ? { shard, queue, message, attempt, nonce } : undefined;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

const error = "must be the unmodified ack_token of a delivery";

export const AckToken = z.string({ error }).transform((token, context): ReceiptFields => {
  const receipt = decodeAckToken(token);
  if (receipt !== undefined) return receipt;
  context.issues.push({ code: "custom", message: error, input: token });
  return z.NEVER;
});

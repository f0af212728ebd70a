import { demand } from "../../../../../core/kernel/bytes.ts";
import { readUtf8 } from "../../../../../core/kernel/utf8.ts";
import type { NewMessage } from "../../../../../core/queue/types.ts";

/**
 * The size of a stored message's header: priority, TTL in ms, and the group key's length. The group key and the body
 * follow. Keep in sync with lua/messages.lua.
 */
const HEAD_BYTES = 7;

type Recorded = Pick<NewMessage, "priority" | "expiresMs" | "groupKey" | "body">;

/** Encodes a message for storage in Redis. */
export function encodeRecord({ priority, expiresMs, groupKey, body }: Recorded): Buffer {
  const group = groupKey === undefined ? 0 : Buffer.byteLength(groupKey);
  const record = Buffer.allocUnsafe(HEAD_BYTES + group + body.length);
  record.writeUInt8(priority, 0);
  record.writeUInt32LE(expiresMs, 1);
  record.writeUInt16LE(group, 5);
  if (groupKey !== undefined) record.write(groupKey, HEAD_BYTES);
  record.set(body, HEAD_BYTES + group);
  return record;
}

/** @throws {DecodeError} */
export function decodeRecord(record: Buffer): Recorded {
  const group = record.length < HEAD_BYTES ? 0 : record.readUInt16LE(5);
  demand(record.length >= HEAD_BYTES + group, "a message in Redis is truncated");
  const groupKey = group === 0 ? undefined : readUtf8(record, HEAD_BYTES, HEAD_BYTES + group);
  demand(group === 0 || groupKey !== undefined, "the group of a message in Redis is not UTF-8");
  return {
    priority: record.readUInt8(0),
    expiresMs: record.readUInt32LE(1),
    groupKey,
    body: record.subarray(HEAD_BYTES + group),
  };
}

import { assert } from "../kernel/assert.ts";
import { demand, readPositive } from "../kernel/bytes.ts";
import { crc32c } from "../kernel/crc32c.ts";
import { supports } from "../kernel/feature-level.ts";
import type { Hash } from "../kernel/hash.ts";
import { limits } from "../kernel/limits.ts";
import { withAttributes } from "./message-attributes.ts";
import { readUpTo, writePositive, writeUpTo } from "../machine/codec.ts";
import {
  between,
  type Field,
  flag,
  joined,
  name,
  oneOf,
  optional,
  positive,
  struct,
  text,
  upTo,
} from "../machine/fields.ts";
import { attributes, hashAttributes } from "./attributes.ts";
import type { MessageState, NewMessage, QueueRecord, Schedule, StoredRecord, WorkerReport } from "./types.ts";
import { introduced } from "../migrate/introduced.ts";

// Fields that several commands, results and snapshot sections share.

export const MAX_NONCE = 2 ** 48 - 1;

export const nodeId: Field<string> = text(0, limits.maxNameBytes);
export const nonce: Field<number> = upTo(MAX_NONCE);
export const visibility: Field<number> = between(limits.minVisibilityMs, limits.maxVisibilityMs);
export const dedupeId = optional(text(1, limits.maxDedupeIdBytes));

export const workerReport: Field<WorkerReport> = struct({
  name: text(1, limits.maxClientNameBytes),
  capacity: between(1, limits.maxWorkerMessages),
  isStopping: flag,
});

const recordFields = {
  content: text(0, limits.maxQueueRecordBytes),
  retentionMs: upTo(limits.maxExpiresMs),
  deadLetterQueue: optional(name),
};
export const queueRecord: Field<QueueRecord> = struct(recordFields);
export const storedRecord: Field<StoredRecord> = struct({ ...recordFields, version: positive });

/** Identifies a delivery, like {@link import("./types.ts").Receipt} but without the shard and the queue. */
export interface DeliveryId {
  readonly message: number;
  readonly attempt: number;
  readonly nonce: number;
}

/** This codec and {@link newMessage} avoid `struct` for speed, because a batch has up to a thousand items. */
export const deliveryId: Field<DeliveryId> = {
  write(writer, receipt) {
    writePositive(writer, receipt.message);
    writePositive(writer, receipt.attempt);
    writeUpTo(writer, receipt.nonce, MAX_NONCE);
  },
  read: (reader) => ({
    message: readPositive(reader),
    attempt: readPositive(reader),
    nonce: readUpTo(reader, MAX_NONCE),
  }),
};

/** A decoded body is a view into the payload, and is never inspected. */
export const newMessage: Field<NewMessage> = {
  write(writer, message) {
    assert(message.body.length <= limits.maxStoredBodyBytes, "message body is too large");
    writer.blob(message.body);
    writeUpTo(writer, message.delayMs, limits.maxDelayMs);
    writeUpTo(writer, message.priority, limits.maxPriority);
    dedupeId.write(writer, message.dedupeId);
    attributes.write(writer, message);
    writeUpTo(writer, message.expiresMs, limits.maxExpiresMs);
  },
  read(reader, level) {
    const body = reader.blob();
    const maxBytes = supports(level ?? introduced.fullSqs, introduced.fullSqs)
      ? limits.maxStoredBodyBytes
      : limits.maxBodyBytes;
    demand(body.length <= maxBytes, "message body is too large");
    const delayMs = readUpTo(reader, limits.maxDelayMs);
    const priority = readUpTo(reader, limits.maxPriority);
    const id = dedupeId.read(reader);
    const found = attributes.read(reader, level);
    const expiresMs = readUpTo(reader, limits.maxExpiresMs);
    return withAttributes({ body, delayMs, priority, dedupeId: id, expiresMs }, found);
  },
};

/** Adds a message to a request's fingerprint. */
export function hashMessage(hash: Hash, message: NewMessage): Hash {
  const { body, delayMs, priority, expiresMs } = message;
  hash.integer(body.length).integer(crc32c(body, 0, body.length) >>> 0);
  hash.integer(delayMs).integer(priority).integer(expiresMs).value(message.dedupeId);
  return hashAttributes(hash, message);
}

const scheduledMessage: Field<Schedule["message"]> = {
  write: (writer, message) => newMessage.write(writer, { ...message, dedupeId: undefined }),
  read(reader, level) {
    const { dedupeId: id, ...message } = newMessage.read(reader, level);
    demand(id === undefined, "a scheduled message must not have a dedupe id");
    demand(message.body.length <= limits.maxBodyBytes, "message body is too large");
    return message;
  },
};

/**
 * Encodes a schedule's `missed` and `overlap` policies in one byte.
 */
const policies: Field<Pick<Schedule, "missed" | "overlap">> = {
  write: (writer, { missed, overlap }) => writer.u8((missed === "once" ? 1 : 0) + (overlap === "skip" ? 2 : 0)),
  read(reader, level = introduced.intervalSchedules) {
    const code = reader.u8();
    demand(code < (supports(level, introduced.intervalSchedules) ? 4 : 2), "unknown code");
    const missed = code % 2 === 1 ? "once" : "skip";
    return code < 2 ? { missed } : { missed, overlap: "skip" };
  },
};

export const schedule: Field<Schedule> = joined(
  struct({ id: name, cron: text(1, limits.maxCronBytes), zone: text(1, limits.maxZoneBytes) }),
  policies,
  struct({ message: scheduledMessage }),
);

export const messageState: Field<MessageState> = oneOf(["ready", "delayed", "in_flight", "dead"]);

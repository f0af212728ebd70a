import { unreachable } from "../kernel/assert.ts";
import { capability } from "../kernel/feature-level.ts";
import { hashText } from "../kernel/hash-table.ts";
import { limits } from "../kernel/limits.ts";
import { readBytes, writeBytes } from "../kernel/snapshot-blocks.ts";
import {
  blob,
  byte,
  type Field,
  flag,
  joined,
  list,
  oneOf,
  storedAs,
  storedForm,
  struct,
  upTo,
  type ValueOf,
  type Values,
  varint,
} from "../machine/fields.ts";
import type { Refusal } from "../machine/types.ts";
import { decode, encode, union, type Variant, variant, type VariantValue } from "../machine/variants.ts";
import { inboxFields, topicSettings } from "../topics/fields.ts";
import { sentAttributes } from "./attributes.ts";
import { nonce } from "./fields.ts";
import { verdictFields } from "./move-fields.ts";
import { allSettings, hashedSettings } from "./settings.ts";
import { changes, type Transitions } from "../tenant/transitions.ts";
import type { FailureHistory } from "./types.ts";

// The results of commands. They are sent to nodes without a replica of the shard, kept in snapshots for retries (rule
// Q1), and hashed. All three uses encode a value by its index in the lists below, so only append to the lists.

const ERROR_CODES = [
  "cancelled",
  "stale_operation",
  "idempotency_key_reused",
  "limit",
  "stale_request",
  "request_id_reused",
] as const;
const SETTLEMENT_RESULTS = ["done", "dead", "stale_attempt", "unknown_receipt"] as const;
const SINGLE_RESULTS = ["done", "in_flight", "not_dead", "not_found"] as const;

export type ShardRefusal =
  | Refusal
  /** The request id is older than any that its client may still retry, or belongs to another request. */
  | { readonly type: "error"; readonly code: "stale_request" | "request_id_reused" };

const errorCode = oneOf(ERROR_CODES);
const refused: Variant<ShardRefusal> = {
  type: "error",
  code: 0,
  since: 0,
  body: {
    write(writer, refusal) {
      errorCode.write(writer, refusal.code);
      if (refusal.code === "limit") writer.string(refusal.limit);
    },
    read(reader) {
      const code = errorCode.read(reader);
      return code === "limit" ? { type: "error", code, limit: reader.string() } : { type: "error", code };
    },
  },
};

function bytesUpTo(maxBytes: number): Field<Uint8Array> {
  return { ...blob, stored: { write: writeBytes, read: (input) => readBytes(input, maxBytes) } };
}

const body = bytesUpTo(limits.maxStoredBodyBytes);

const takenHead = {
  message: varint,
  attempt: varint,
  nonce: storedAs(varint, nonce),
  priority: storedAs(varint, byte),
};
const takenTail = struct({ publishedAtMs: varint, body });
const plainMessage = joined(struct(takenHead), sentAttributes, takenTail);
const history = struct({ failures: varint, isLastAttempt: flag });
const messageWithHistory = joined(struct({ ...takenHead, history }), sentAttributes, takenTail);
/** A message as it is handed to a consumer, without its shard and queue. `publishedAtMs` is wall time. */
export type TakenMessage = ValueOf<typeof plainMessage> & { readonly history?: FailureHistory | undefined };

const publishedMessage = struct({ message: varint, duplicate: flag });
export type PublishedMessage = ValueOf<typeof publishedMessage>;

/** One item for each message or receipt of the command. */
function batchOf<Item>(item: Field<Item>): Field<readonly Item[]> {
  return storedAs(list(item, 0, limits.maxReceiveMessages), list(item));
}

const deliveries = { visibilityMs: varint, messages: list<TakenMessage>(plainMessage, 0, limits.maxReceiveMessages) };
/**
 * With `capability.failureControl`, every delivered message carries its count of failures and whether this is its last
 * attempt.
 */
const withHistory = { visibilityMs: varint, messages: list(messageWithHistory, 1, limits.maxReceiveMessages) };
const lacksHistory = ({ messages }: Values<typeof deliveries>): boolean => messages[0]?.history === undefined;
const ends = batchOf(oneOf(SETTLEMENT_RESULTS));

const registered = variant({ type: "registered", code: 1, fields: {} });
export const published = variant({ type: "published", code: 2, fields: { messages: batchOf(publishedMessage) } });
export const received = variant({ type: "received", code: 3, fields: deliveries, when: lacksHistory });
export const settled = variant({ type: "settled", code: 4, fields: { ends } });
const cancelled = variant({ type: "cancelled", code: 5, fields: {} });
export const configured = variant({ type: "configured", code: 6, fields: { settings: allSettings } });
export const done = variant({ type: "done", code: 7, fields: {} });
/** The number of messages or schedules that the command affected. */
export const counted = variant({ type: "counted", code: 8, fields: { count: varint } });
/** The result of a command on one message. */
export const single = variant({ type: "single", code: 9, fields: { end: oneOf(SINGLE_RESULTS) } });
/** The result of a subscribe with a failed ack. If all its acks succeed, the result is `received`. */
export const partlyAcked = variant({
  type: "partlyAcked",
  code: 10,
  fields: { ...deliveries, ends },
  when: lacksHistory,
});

export const verdict = variant({ type: "verdict", code: 13, since: capability.messageMoves, fields: verdictFields });

export const inbox = variant({ type: "inbox", code: 14, since: capability.topics, fields: inboxFields });
export const topicConfigured = variant({
  type: "topicConfigured",
  code: 15,
  since: capability.topics,
  fields: { settings: topicSettings },
});

/** The encoded results of the job commands that ran. */
export const jobResults = variant({
  type: "jobResults",
  code: 64,
  since: capability.jobs,
  fields: { bytes: bytesUpTo(limits.maxFrameBytes) },
});

/** Like `jobResults`, for a refusal or an empty claim. It is not stored, so a retry runs the command again. */
export const jobsUnchanged = variant({
  type: "jobsUnchanged",
  code: 65,
  since: capability.jobApi,
  fields: { bytes: blob },
});

const variants = [
  refused,
  registered,
  published,
  received,
  settled,
  cancelled,
  configured,
  done,
  counted,
  single,
  partlyAcked,
  jobResults,
  jobsUnchanged,
  verdict,
  inbox,
  topicConfigured,
  variant({ type: "received", code: 11, since: capability.failureControl, fields: withHistory }),
  variant({ type: "partlyAcked", code: 12, since: capability.failureControl, fields: { ...withHistory, ends } }),
] as const;
const results = union(variants);

const batchSize = upTo(limits.maxReceiveMessages);
const keptReplies = union([
  ...variants,
  // Stands for `published` with consecutive numbers, and without a duplicate.
  variant({ type: "publishedRun", code: 16, fields: { first: varint, count: batchSize } }),
  // Stands for `settled` with only the end `done`.
  variant({ type: "allSettled", code: 17, fields: { count: batchSize } }),
]);
/** A result as an idempotency key or a request id remembers it: see `kept-replies.ts`. */
export type KeptReply = ValueOf<typeof keptReplies>;
export const { write: writeKeptReply, read: readKeptReply } = storedForm(keptReplies);

export function keptBytes(reply: KeptReply): number {
  return encode(keptReplies, reply).length;
}

/** The result of a command. Errors are values, and each means that the command had no effect (rule Q2). */
export type ShardResult = ValueOf<typeof results>;
export type Received = VariantValue<typeof received>;
export type PartlyAcked = VariantValue<typeof partlyAcked>;

export const { write: writeResult, read: readResult } = storedForm(results);

/** Whether a retry with the same key or request id gets this result, instead of running again. */
export function isKept({ type }: ShardResult): boolean {
  return type !== "error" && type !== "jobsUnchanged";
}

export function encodeResult(result: ShardResult): Uint8Array {
  return encode(results, result);
}

/** Bodies are views into `bytes`. @throws {DecodeError} for anything that {@link encodeResult} does not write */
export function decodeResult(bytes: Uint8Array): ShardResult {
  return decode(results, bytes);
}

/** Adds an outcome to the state hash, because replicas must also agree on their replies (rule R8). */
export function noteResult(
  notes: Transitions,
  ingress: number,
  sequence: number,
  result: ShardResult | undefined,
): void {
  if (result === undefined) return notes.note(changes.result, ingress, sequence);
  const code = result.type === "error" ? 32 + ERROR_CODES.indexOf(result.code) : results.variantOf(result).code;
  notes.note(changes.result, ingress, sequence, code);
  noteFields(notes, result);
}

function noteFields(notes: Transitions, result: ShardResult): void {
  switch (result.type) {
    case "published":
      for (const { message, duplicate } of result.messages) notes.note(changes.result, message, duplicate ? 1 : 0);
      return;
    case "received":
    case "partlyAcked":
      for (const taken of result.messages) {
        notes.note(changes.result, taken.message, taken.attempt, taken.nonce);
        const { history: past } = taken;
        if (past !== undefined && past.failures > 0) notes.note(changes.result, past.failures);
      }
      if (result.type === "partlyAcked") noteFields(notes, { type: "settled", ends: result.ends });
      return;
    case "settled":
      for (const each of result.ends) notes.note(changes.result, 1 + SETTLEMENT_RESULTS.indexOf(each));
      return;
    case "configured":
      for (const { value, mark } of hashedSettings(result.settings)) notes.note(changes.result, value, mark);
      return;
    case "counted":
      return notes.note(changes.result, result.count);
    case "verdict":
      return notes.note(changes.result, result.id, result.isAccepted ? 1 : 0);
    case "topicConfigured":
      return notes.note(changes.result, result.settings.retentionMs, result.settings.maxBytes);
    case "inbox":
      return notes.note(changes.result, result.version, result.mark);
    case "jobResults":
    case "jobsUnchanged":
      return notes.note(changes.result, result.bytes.length);
    case "single":
      return notes.note(changes.result, 1 + SINGLE_RESULTS.indexOf(result.end));
    case "error":
      if (result.code === "limit") notes.note(changes.result, hashText(result.limit));
      return;
    case "registered":
    case "cancelled":
    case "done":
      return;
    default:
      unreachable(result);
  }
}

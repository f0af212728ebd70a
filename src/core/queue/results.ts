import { unreachable } from "../kernel/assert.ts";
import { limits } from "../kernel/limits.ts";
import {
  byte,
  type Field,
  flag,
  joined,
  list,
  oneOf,
  storedAs,
  struct,
  text,
  upTo,
  type ValueOf,
  type Values,
  varint,
} from "../machine/fields.ts";
import { variant, type VariantValue } from "../machine/variants.ts";
import { bytesUpTo } from "../tenant/results.ts";
import { changes, type Transitions } from "../tenant/transitions.ts";
import { sentAttributes } from "./attributes.ts";
import { nonce } from "./fields.ts";
import { verdictFields } from "./move-fields.ts";
import { allSettings, hashedSettings } from "./settings.ts";
import type { FailureHistory } from "./types.ts";

// The results of the queues' commands. A value is encoded and hashed by its index in the lists below, so only append to
// the lists.

const SETTLEMENT_RESULTS = ["done", "dead", "stale_attempt", "unknown_receipt"] as const;
const SINGLE_RESULTS = ["done", "in_flight", "not_dead", "not_found"] as const;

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
 * Except in old logs, every delivered message carries its count of failures and whether this is its last
 * attempt.
 */
const withHistory = { visibilityMs: varint, messages: list(messageWithHistory, 1, limits.maxReceiveMessages) };
const lacksHistory = ({ messages }: Values<typeof deliveries>): boolean => messages[0]?.history === undefined;
const ends = batchOf(oneOf(SETTLEMENT_RESULTS));

export const published = variant({ type: "published", code: 2, fields: { messages: batchOf(publishedMessage) } });
export const received = variant({ type: "received", code: 3, fields: deliveries, when: lacksHistory });
export const settled = variant({ type: "settled", code: 4, fields: { ends } });
export const configured = variant({ type: "configured", code: 6, fields: { settings: allSettings } });
/** The result of a command on one message. */
export const single = variant({ type: "single", code: 9, fields: { end: oneOf(SINGLE_RESULTS) } });
/** The result of a subscribe with a failed ack. If all its acks succeed, the result is `received`. */
export const partlyAcked = variant({
  type: "partlyAcked",
  code: 10,
  fields: { ...deliveries, ends },
  when: lacksHistory,
});

export const verdict = variant({ type: "verdict", code: 13, fields: verdictFields });

/** What a node needs, besides the count, to repeat its reply to a change of a search's matches. */
export const stepMemo = text(0, 256);
export const changedFound = variant({ type: "changedFound", code: 31, fields: { count: varint, memo: stepMemo } });

export const queueResults = [
  published,
  received,
  settled,
  configured,
  single,
  partlyAcked,
  verdict,
  changedFound,
  variant({ type: "received", code: 11, fields: withHistory }),
  variant({ type: "partlyAcked", code: 12, fields: { ...withHistory, ends } }),
] as const;

export type QueueResult = VariantValue<(typeof queueResults)[number]>;
export type Received = VariantValue<typeof received>;
export type PartlyAcked = VariantValue<typeof partlyAcked>;

const batchSize = upTo(limits.maxReceiveMessages);
export const shortResults = [
  // Stands for `published` with consecutive numbers, and without a duplicate.
  variant({ type: "publishedRun", code: 16, fields: { first: varint, count: batchSize } }),
  // Stands for `settled` with only the end `done`.
  variant({ type: "allSettled", code: 17, fields: { count: batchSize } }),
] as const;
type KeptResult = QueueResult | VariantValue<(typeof shortResults)[number]>;

/** This many messages or receipts in a result count as one result towards `maxRequestResults`. */
const ITEMS_PER_RESULT = 10;

export function shorten(result: QueueResult): KeptResult {
  if (result.type === "published" && result.messages.length > 1) {
    const { messages } = result;
    const first = messages[0]?.message ?? 0;
    const isRun = messages.every(({ message, duplicate }, at) => !duplicate && message === first + at);
    return isRun ? { type: "publishedRun", first, count: messages.length } : result;
  }
  if (result.type === "settled" && result.ends.length > 1 && result.ends.every((end) => end === "done")) {
    return { type: "allSettled", count: result.ends.length };
  }
  return result;
}

export function rebuild(kept: KeptResult): QueueResult {
  if (kept.type === "publishedRun") {
    const messages = Array.from({ length: kept.count }, (_, at) => ({ message: kept.first + at, duplicate: false }));
    return { type: "published", messages };
  }
  if (kept.type === "allSettled") return { type: "settled", ends: Array.from({ length: kept.count }, () => "done") };
  return kept;
}

export function weightOf(kept: KeptResult): number {
  if (kept.type === "published") return Math.ceil(kept.messages.length / ITEMS_PER_RESULT);
  return kept.type === "settled" ? Math.ceil(kept.ends.length / ITEMS_PER_RESULT) : 1;
}

export function noteResult(notes: Transitions, result: QueueResult): void {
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
      if (result.type === "partlyAcked") noteResult(notes, { type: "settled", ends: result.ends });
      return;
    case "settled":
      for (const each of result.ends) notes.note(changes.result, 1 + SETTLEMENT_RESULTS.indexOf(each));
      return;
    case "configured":
      for (const { value, mark } of hashedSettings(result.settings)) notes.note(changes.result, value, mark);
      return;
    case "verdict":
      return notes.note(changes.result, result.id, result.isAccepted ? 1 : 0);
    case "changedFound":
      return notes.note(changes.result, result.count, result.memo.length);
    case "single":
      return notes.note(changes.result, 1 + SINGLE_RESULTS.indexOf(result.end));
    default:
      unreachable(result);
  }
}

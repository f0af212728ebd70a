import { limits } from "../api/limits.ts";
import { MAX_PART_BYTES, type Part } from "../batcher.ts";
import type { Caller } from "../caller.ts";
import { inRange, MufakatError } from "../errors.ts";
import { byteLength, type RawJson } from "../json.ts";
import type { Input } from "../operations.ts";
import type { OptionReaders } from "../options.ts";
import { readNumber, readText } from "../values.ts";
import type { Destination } from "./publisher.ts";

export interface MessageOptions {
  /** The time until the message is due. */
  readonly delayMs?: number | undefined;
  /** From 0 to 9. Higher priorities are delivered first. */
  readonly priority?: number | undefined;
  /** The messages of one group are delivered one at a time, in order. */
  readonly group?: string | undefined;
  /** A repeat within the queue's dedupe window returns the original message's id. */
  readonly dedupeId?: string | undefined;
  /** The time from the publish until an undelivered message becomes a dead letter. */
  readonly expiresMs?: number | undefined;
}

export const messageOptions: OptionReaders<MessageOptions> = {
  delayMs: readNumber,
  priority: readNumber,
  group: readText,
  dedupeId: readText,
  expiresMs: readNumber,
};

export interface BatchMessage<Data> extends MessageOptions {
  readonly data: Data;
}

export interface Published {
  readonly id: string;
  /** The queue already knew the `dedupeId`, and `id` is the original message's. */
  readonly duplicate: boolean;
}

type MessageInput = Input<"queues.publishBatch">["messages"][number];

/** An upper bound on the bytes of the field names and numbers of one message. */
const FIELD_BYTES = 128;

function fits(messages: number, bytes: number): boolean {
  return messages <= limits.maxPublishMessages && bytes <= MAX_PART_BYTES;
}

/** Checks an optional duration and converts it to the API's unit. */
export function seconds(name: string, ms: number | undefined, minMs: number, maxMs: number): number | undefined {
  return ms === undefined ? ms : inRange(name, ms, minMs, maxMs) / 1000;
}

export function messageInput(caller: Caller, data: unknown, options: MessageOptions) {
  if (data === undefined) throw new MufakatError("bad_request", "A message needs data.");
  return {
    data: caller.stringify(data),
    delay: seconds("delayMs", options.delayMs, 0, limits.maxDelayMs),
    expires: seconds("expiresMs", options.expiresMs, 0, limits.maxExpiresMs),
    priority: options.priority,
    group: options.group,
    dedupe_id: options.dedupeId,
  };
}

export interface EventOptions {
  /** What filters match, and what `groupByKey` orders by. It must not contain `*` or a comma. */
  readonly key?: string | undefined;
  /** A repeat within the topic's dedupe window returns the original event's position. */
  readonly dedupeId?: string | undefined;
}

export const eventOptions: OptionReaders<EventOptions> = { key: readText, dedupeId: readText };

export function eventInput(caller: Caller, data: unknown, { key, dedupeId }: EventOptions) {
  if (data === undefined) throw new MufakatError("bad_request", "An event needs data.");
  return { data: caller.stringify(data), key, dedupe_id: dedupeId };
}

/** Splits the items at the limits of a request. @param textOf the other fields that have text of any length */
export function split<Wire extends { readonly data: RawJson }>(
  items: readonly Wire[],
  textOf: (item: Wire) => string,
): Part<Wire>[] {
  const parts: Part<Wire>[] = [];
  for (const item of items) {
    // An escaped character takes six bytes.
    const bytes = byteLength(item.data.text) + FIELD_BYTES + 6 * textOf(item).length;
    if (!fits(1, bytes)) {
      throw new MufakatError("too_large", `The message takes ${bytes} bytes: the limit is ${MAX_PART_BYTES}.`);
    }
    const last = parts.at(-1);
    if (last !== undefined && fits(last.items.length + 1, last.bytes + bytes)) {
      last.items.push(item);
      last.bytes += bytes;
    } else parts.push({ items: [item], bytes });
  }
  return parts;
}

export function queueDestination(caller: Caller): Destination<BatchMessage<unknown>, MessageInput, Published> {
  return {
    kind: "queue",
    split: (messages) =>
      split(
        messages.map((message) => messageInput(caller, message.data, message)),
        (input) => `${input.group ?? ""}${input.dedupe_id ?? ""}`,
      ),
    groupsOf: (messages) => messages.flatMap(({ group }) => group ?? []),
    async send(queue, messages, options) {
      const { ids, duplicates } = await caller.call("queues.publishBatch", { queue, messages }, options);
      const known = new Set(duplicates);
      return ids.map((id, at) => ({ id, duplicate: known.has(at) }));
    },
  };
}

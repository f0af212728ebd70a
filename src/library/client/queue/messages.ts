import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { inRange, MufakatError } from "../errors.ts";
import { byteLength } from "../json.ts";
import type { Input } from "../operations.ts";
import type { OptionReaders } from "../options.ts";
import { readNumber, readNumberIfFinite, readText } from "../values.ts";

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
  priority: readNumberIfFinite,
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

/** Messages that fit in one request. */
export interface Part {
  readonly messages: Input<"queues.publishBatch">["messages"][number][];
  /** An upper bound on their size in the request. */
  bytes: number;
}

/** Leaves room for the queue's name and the request id. */
const MAX_PART_BYTES = limits.maxBodyBytes - 4096;
/** Covers the field names and numbers of one message. */
const FIELD_BYTES = 128;

export function fits(messages: number, bytes: number): boolean {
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

/** Serialises the messages, so that later changes to their objects are not published, and splits them at the limits. */
export function split(caller: Caller, messages: readonly BatchMessage<unknown>[]): Part[] {
  const parts: Part[] = [];
  for (const message of messages) {
    const input = messageInput(caller, message.data, message);
    // An escaped character takes six bytes.
    const bytes = byteLength(input.data.text) + FIELD_BYTES + 6 * `${input.group ?? ""}${input.dedupe_id ?? ""}`.length;
    if (!fits(1, bytes)) {
      throw new MufakatError("too_large", `The message takes ${bytes} bytes: the limit is ${MAX_PART_BYTES}.`);
    }
    const last = parts.at(-1);
    if (last !== undefined && fits(last.messages.length + 1, last.bytes + bytes)) {
      last.messages.push(input);
      last.bytes += bytes;
    } else parts.push({ messages: [input], bytes });
  }
  return parts;
}

import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { shownName } from "../names.ts";
import { isObject } from "../text/json.ts";
import { invalidValue, REQUIRED, sqsError } from "./errors.ts";

// The ranges in these files are those of the SQS API reference.

/** The AWS account id in every queue URL and ARN. */
export const ACCOUNT = "000000000000";
export const MAX_WAIT_SECONDS = 20;
export const MAX_DELAY_SECONDS = 900;
export const MAX_VISIBILITY_SECONDS = 43_200;

const QUEUE_NAME = /^(?:[\w-]{1,80}|[\w-]{1,75}\.fifo)$/;
const ENTRY_ID = /^[\w-]{1,80}$/;

function expecting(expected: string): { error: (issue: { readonly input?: unknown }) => string } {
  return { error: ({ input }) => (input === undefined ? REQUIRED : `must be ${expected}`) };
}

export const Text = z.string(expecting("text"));
export const Texts = z.array(Text, expecting("a list")).max(limits.maxRequestFields);

export function between(min: number, max: number): z.ZodInt {
  const error = expecting(`an integer from ${min} to ${max}`);
  return z.int(error).min(min, error).max(max, error);
}

/** Not `z.record`, which would drop the key `__proto__`. SQS allows that name. */
export const AnyMap = z.custom<Record<string, unknown>>(isObject, expecting("a map"));
export const TextMap = z.custom<Record<string, string>>(
  (map) => isObject(map) && Object.values(map).every((value) => typeof value === "string"),
  expecting("a map of texts"),
);

export function isQueueName(name: string): boolean {
  return QUEUE_NAME.test(name);
}

export function isFifo(queue: string): boolean {
  return queue.endsWith(".fifo");
}

export function noSuchQueue(queue: string): Error {
  return sqsError("QueueDoesNotExist", `The queue ${shownName(queue)} does not exist: create it with CreateQueue.`);
}

/** The queue that a URL or a bare name stands for. @throws {ApiError} */
export function queueAt(url: string): string {
  const path = url.endsWith("/") ? url.slice(0, -1) : url;
  const queue = path.slice(path.lastIndexOf("/") + 1);
  if (isQueueName(queue)) return queue;
  throw noSuchQueue(queue);
}

/** An entry of a batch. Its other fields are checked later, because a fault in them fails only that entry. */
export interface Entry extends Readonly<Record<string, unknown>> {
  readonly Id: string;
}

export const Entries = z.array(z.unknown(), expecting("a list")).default([]);

/** @throws {ApiError} if the batch fails as a whole */
export function checkedEntries(entries: readonly unknown[]): readonly Entry[] {
  if (entries.length === 0) throw sqsError("EmptyBatchRequest", "The batch needs at least one entry.");
  if (entries.length > limits.maxSqsBatchEntries) {
    const message = `The batch has ${entries.length} entries: send at most ${limits.maxSqsBatchEntries}.`;
    throw sqsError("TooManyEntriesInBatchRequest", message);
  }
  const ids: string[] = [];
  for (const entry of entries) {
    if (!isObject(entry)) throw invalidValue("Entries: each must be an object");
    const id = entry["Id"];
    if (typeof id !== "string" || !ENTRY_ID.test(id)) {
      throw sqsError("InvalidBatchEntryId", "The Id of an entry must be 1 to 80 letters, digits, - or _.");
    }
    if (ids.includes(id)) throw sqsError("BatchEntryIdsNotDistinct", `Two entries have the Id ${id}.`);
    ids.push(id);
  }
  return entries as readonly Entry[];
}

/** Checks the operations on a store's keys, and converts them to the API's names and units. */
import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import { byteLength, type RawJson } from "../json.ts";
import type { Input } from "../operations.ts";
import type { OptionReaders } from "../options.ts";
import { seconds } from "../queue/messages.ts";
import { describeValue, readLimit, readNumber, readText, wrongValue } from "../values.ts";

export type Operation = Input<"stores.transaction">["operations"][number];

export interface StoreDeleteOptions {
  /** The version that the key must have, or `"none"` if it must not exist. Otherwise the error is `version_mismatch`. */
  readonly ifVersion?: string | undefined;
}

export interface StoreSetOptions extends StoreDeleteOptions {
  /** The key expires after this long. Without it, the key does not expire, even if it had a TTL before. */
  readonly ttlMs?: number | undefined;
}

export interface StoreIncrementOptions {
  /** The inclusive bounds of the result. Beyond them the error is `out_of_range`. */
  readonly min?: number | undefined;
  readonly max?: number | undefined;
  /** Applies only if the increment creates the key. */
  readonly ttlMs?: number | undefined;
}

export const deleteOptions: OptionReaders<StoreDeleteOptions> = { ifVersion: readVersion };
export const setOptions: OptionReaders<StoreSetOptions> = { ...deleteOptions, ttlMs: readLimit };
export const incrementOptions: OptionReaders<StoreIncrementOptions> = {
  min: (value, name) => (value === -Infinity ? undefined : readInteger(value, name)),
  max: (value, name) => (value === Infinity ? undefined : readInteger(value, name)),
  ttlMs: readLimit,
};

const VERSION = /^(none|[1-9]\d{0,15})$/;

/** The node would refuse an invalid key too, but only together with the other calls of its request. */
export function readKey(value: unknown): string {
  const key = readText(value, "The key");
  // A UTF-16 unit takes at most three bytes.
  const fits = 3 * key.length <= limits.maxStoreKeyBytes || byteLength(key) <= limits.maxStoreKeyBytes;
  if (fits && key !== "" && key !== "." && key !== ".." && key.isWellFormed()) return key;
  throw wrongValue("The key", `text of 1 to ${limits.maxStoreKeyBytes} bytes of UTF-8 other than . and ..`, key);
}

export function readVersion(value: unknown, name: string): string {
  const version = value === undefined || value === null ? "" : readText(value, name);
  if (VERSION.test(version)) return version;
  throw wrongValue(name, `an entry's version, or "none" for a key that must not exist`, value);
}

function readInteger(value: unknown, name: string): number {
  const number = readNumber(value, name);
  if (Number.isSafeInteger(number)) return number;
  throw wrongValue(name, `an integer within ±${Number.MAX_SAFE_INTEGER}`, value);
}

/** `Infinity` stands for no TTL. */
export function ttlSeconds(ttlMs: number | undefined): number | undefined {
  return ttlMs === Infinity ? undefined : seconds("ttlMs", ttlMs, 1, limits.maxStoreTtlMs);
}

/** Serialises a value, so that a later change to its object is not written. */
export function valueJson(caller: Caller, key: string, value: unknown): RawJson {
  if (value === undefined) {
    throw new MufakatError(
      "bad_request",
      `Key ${describeValue(key)} cannot be set to undefined: delete it, or set null.`,
    );
  }
  let json: RawJson;
  try {
    json = caller.stringify(value);
  } catch (error) {
    throw reworded(error, (message) => `Key ${describeValue(key)}: ${message}`, { key });
  }
  if (typeof value === "number" && json.text === "null") {
    throw new MufakatError(
      "bad_request",
      `Key ${describeValue(key)} cannot be set to ${value}, which JSON cannot hold.`,
    );
  }
  const maxBytes = limits.maxTransactionBytes;
  if (3 * (key.length + json.text.length) <= maxBytes || byteLength(key) + byteLength(json.text) <= maxBytes)
    return json;
  throw tooLarge(`key ${describeValue(key)}`, { key });
}

export function tooLarge(subject: string, details: object): MufakatError {
  const maxBytes = limits.maxTransactionBytes;
  const message = `With ${subject}, the write exceeds ${maxBytes} bytes. Keep large data elsewhere, and store a reference.`;
  return new MufakatError("too_large", message, {
    details: { limit: "maxTransactionBytes", max_bytes: maxBytes, ...details },
  });
}

/** Copies one of the client's errors, with another message and further details. */
export function reworded<Thrown>(
  error: Thrown,
  reword: (message: string) => string,
  more: object,
): Thrown | MufakatError {
  if (!(error instanceof MufakatError)) return error;
  const { code, message, outcome, retryable, status, details, url, traceId, cause } = error;
  const facts = { outcome, retryable, status, url, traceId, cause, details: { ...details, ...more } };
  return new MufakatError(code, reword(message), facts);
}

export function setOperation(caller: Caller, key: string, value: unknown, options: StoreSetOptions): Operation {
  const { ttlMs, ifVersion } = options;
  return { op: "set", key, value: valueJson(caller, key, value), ttl: ttlSeconds(ttlMs), if_version: ifVersion };
}

export function deleteOperation(key: string, { ifVersion }: StoreDeleteOptions): Operation {
  return { op: "delete", key, if_version: ifVersion };
}

export function incrementOperation(key: string, by: unknown, { min, max, ttlMs }: StoreIncrementOptions): Operation {
  if (min !== undefined && max !== undefined && min > max) {
    throw new MufakatError("bad_request", `min must not be above max, but ${min} is above ${max}.`);
  }
  const name = `The increment of key ${describeValue(key)}`;
  return { op: "increment", key, by: by === undefined ? 1 : readInteger(by, name), min, max, ttl: ttlSeconds(ttlMs) };
}

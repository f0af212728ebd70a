/** Checks the operations on a store's keys, and converts them to the API's names and units. */
import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import { byteLength, RawJson } from "../json.ts";
import type { Input } from "../operations.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import { seconds } from "../queue/messages.ts";
import { describeValue, readLimit, readNumber, readText, wrongValue } from "../values.ts";

export type Operation = Input<"stores.transaction">["operations"][number];

export interface StoreDeleteOptions {
  /**
   * The version that the key must have, or `"none"` if it must not exist. Otherwise the error is `version_mismatch`.
   * `undefined` is refused, so write `entry?.version ?? "none"`.
   */
  readonly ifVersion?: string;
}

export interface StoreSetOptions extends StoreDeleteOptions {
  /** The key expires after this long. Without it, the key does not expire, even if it had a TTL before. */
  readonly ttlMs?: number | undefined;
}

export interface StoreIncrementOptions {
  /** The inclusive bounds of the result. Beyond them the error is `out_of_range`. `undefined` is refused. */
  readonly min?: number;
  readonly max?: number;
  /** Applies only if the increment creates the key. */
  readonly ttlMs?: number | undefined;
}

export const deleteOptions: OptionReaders<StoreDeleteOptions> = { ifVersion: readVersion };
export const setOptions: OptionReaders<StoreSetOptions> = { ...deleteOptions, ttlMs: readLimit };
export const incrementOptions: OptionReaders<StoreIncrementOptions> = {
  min: (value, name) => (value === -Infinity ? value : readInteger(value, name)),
  max: (value, name) => (value === Infinity ? value : readInteger(value, name)),
  ttlMs: readLimit,
};

const VERSION = /^(none|[1-9]\d{0,15})$/;
/** The options that make a write conditional, and what each must be. */
const CONDITIONS = Object.entries({
  ifVersion: `an entry's version, or "none" for a key that must not exist`,
  min: "an integer, or -Infinity for no bound",
  max: "an integer, or Infinity for no bound",
});

/**
 * Like `readOptions`, but refuses a condition that is named and has no value. Otherwise `{ ifVersion: entry?.version }`
 * would overwrite a key that was created after the read.
 */
export function readWriteOptions<Options extends object>(
  method: string,
  given: Options | undefined,
  known: OptionReaders<NoInfer<Options>>,
  next?: unknown,
): Options {
  const options = readOptions(method, given, known, next);
  if (typeof given !== "object" || given === null) return options;
  for (const [name, expected] of CONDITIONS) {
    const isNamed = name in known && (name in options || name in given);
    if (isNamed && Reflect.get(options, name) === undefined) throw wrongValue(name, expected, Reflect.get(given, name));
  }
  return options;
}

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
  const lost = json.text.includes("null") && !(value instanceof RawJson) ? findNulled(caller, value) : undefined;
  if (lost !== undefined) {
    const message = `Key ${describeValue(key)} cannot be set to ${String(lost)}, or to a value that contains it. JSON would turn it into null.`;
    throw new MufakatError("bad_request", message, { details: { key } });
  }
  const maxBytes = limits.maxTransactionBytes;
  if (3 * (key.length + json.text.length) <= maxBytes || byteLength(key) + byteLength(json.text) <= maxBytes)
    return json;
  throw tooLarge(`key ${describeValue(key)}`, { key });
}

/** Finds a NaN, an infinity or an invalid Date that the client's `stringify` writes as null. */
function findNulled(caller: Caller, value: unknown): number | Date | undefined {
  const pending = [value];
  // A user's `stringify` may accept cycles.
  const seen = new Set<object>();
  while (pending.length > 0) {
    const each = pending.pop();
    if (typeof each === "number" || each instanceof Date) {
      if (!Number.isFinite(Number(each)) && caller.stringify(each).text === "null") return each;
    } else if (typeof each === "object" && each !== null && !seen.has(each)) {
      seen.add(each);
      const { toJSON } = each as { readonly toJSON?: unknown };
      const written: unknown = typeof toJSON === "function" ? toJSON.call(each, "") : each;
      const members = typeof written === "object" && written !== null ? Object.values(written) : [written];
      for (const member of members) pending.push(member);
    }
  }
  return undefined;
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
  const bounds = { min: min === -Infinity ? undefined : min, max: max === Infinity ? undefined : max };
  return { op: "increment", key, by: by === undefined ? 1 : readInteger(by, name), ...bounds, ttl: ttlSeconds(ttlMs) };
}

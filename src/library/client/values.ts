// Callers in plain JavaScript have no compiler to enforce the client's types. Each public function therefore passes its
// arguments through these readers, and the code behind them can trust its types.
import { truthOfWord } from "../../api/text/truth.ts";
import { limits } from "./api/limits.ts";
import { inRange, MufakatError } from "./errors.ts";
import { warnOnce } from "./warnings.ts";

/** Converts an argument to its declared type. @throws {MufakatError} `bad_request`, with `name` in its message */
export type Reader<Value = unknown> = (value: unknown, name: string) => Value;

const DECIMAL = /^\s*-?\d+(\.\d+)?\s*$/;
const API_SWITCH_VALUES: readonly unknown[] = [true, false, 1, 0, "true", "false", "1", "0"];

/** Reads a name, a key or other text. A number, or an object such as a URL or a database id, stands for its text. */
export function readText(value: unknown, name: string): string {
  if (typeof value === "string") return value;
  const plain = primitiveOf(value);
  if (typeof plain === "string" || typeof plain === "bigint" || Number.isFinite(plain)) return String(plain);
  throw wrongValue(name, "text", value);
}

/** Reads a finite number. Environment variables give it as text, and database drivers also as a bigint. */
export function readNumber(value: unknown, name: string): number {
  const plain = primitiveOf(value);
  const isNumeric = typeof plain === "bigint" || (typeof plain === "string" && DECIMAL.test(plain));
  const number = isNumeric ? Number(plain) : plain;
  if (Number.isFinite(number)) return number as number;
  throw wrongValue(name, "a finite number", value);
}

export function integerInRange(name: string, value: number, min: number, max: number): number {
  if (Number.isInteger(inRange(name, value, min, max))) return value;
  throw new MufakatError("bad_request", `${name} must be an integer, not ${value}.`);
}

/** Reads a number for which `Infinity` means "no limit". */
export function readLimit(value: unknown, name: string): number {
  return value === Infinity ? value : readNumber(value, name);
}

/**
 * The rule for BullMQ's own flags, which BullMQ never refuses. It is JavaScript's truthiness, except that text such as
 * "false" from an environment variable is false.
 */
export function isOn(value: unknown, name: string): boolean {
  if (typeof value !== "string") return Boolean(value);
  const truth = truthOfText(value);
  if (truth === undefined) warnOnce(`${name} is text with no clear meaning, so it counts as true. Pass true or false.`);
  return truth ?? true;
}

function truthOfText(text: string): boolean | undefined {
  return text === "" ? false : truthOfWord(text.trim().toLowerCase());
}

/** Reads a boolean, 0 or 1, or a word such as "off". Empty text counts as absent, like an unset variable. */
export function readFlag(value: unknown, name: string): boolean | undefined {
  return value === "" ? undefined : readSwitch(typeof value === "string" ? (truthOfText(value) ?? value) : value, name);
}

/** Reads a field of an operation. It accepts only the values that the node accepts. */
export function readSwitch(value: unknown, name: string): boolean {
  if (!API_SWITCH_VALUES.includes(value)) throw wrongValue(name, "true or false", value);
  return isOn(value, name);
}

export function readFunction(value: unknown, name: string): unknown {
  if (typeof value !== "function") throw wrongValue(name, "a function", value);
  refuseGenerator(value, name);
  return value;
}

/** Refuses a generator function. Calling one runs none of its body, so the handler would seem to have succeeded. */
export function refuseGenerator(handler: unknown, name: string): void {
  if (!Object.prototype.toString.call(handler).endsWith("GeneratorFunction]")) return;
  throw new MufakatError("bad_request", `${name} must be an ordinary or async function, not a generator.`);
}

/** Reads an optional function. Any falsy value counts as absent, so that a caller can write `isEnabled && hook`. */
export function readHook(value: unknown, name: string): unknown {
  return value ? readFunction(value, name) : undefined;
}

export function readSignal(value: unknown, name: string): AbortSignal | undefined {
  if (!value) return undefined;
  // A signal of another realm or of a polyfill is no instance of `AbortSignal`.
  if (typeof (value as AbortSignal).addEventListener === "function") return value as AbortSignal;
  throw wrongValue(name, "an AbortSignal, such as controller.signal", value);
}

export function readObject(value: unknown, name: string): Readonly<Record<string, unknown>> {
  if (typeof value === "object" && value !== null && !isPromise(value)) return value as Record<string, unknown>;
  throw wrongValue(name, "an object", value);
}

export function readList(value: unknown, name: string): readonly unknown[] {
  // Turn the holes of a sparse array into `undefined`. Otherwise `map` would skip them, and no reader would refuse
  // them.
  if (Array.isArray(value)) return value.includes(undefined) ? Array.from(value) : value;
  // The lists of some libraries, such as Immutable.js, are no arrays.
  const plain = primitiveOf(value);
  if (Array.isArray(plain)) return readList(plain, name);
  throw wrongValue(name, "a list", value);
}

/**
 * The reader for an option that later code validates. `readOptions` leaves such an option unchanged, even if it is
 * `null`.
 */
export function keepAsGiven(value: unknown): unknown {
  return value;
}

/**
 * Reads the argument of a handle, such as a queue's name. Making a handle never throws, so an invalid argument makes
 * the handle's methods fail instead.
 *
 * @returns a function that returns the value that was read, or throws the reader's error
 */
export function readForHandle<Value>(read: Reader<Value>, value: unknown, name: string): () => Value {
  try {
    const result = read(value, name);
    return () => result;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

export function isPromise(value: unknown): boolean {
  // Check with `in` first, because some proxies throw when a member that they lack is read.
  return typeof value === "object" && value !== null && "then" in value && typeof value.then === "function";
}

export function wrongValue(name: string, wanted: string, value: unknown): MufakatError {
  const remedy = isPromise(value) ? ": await it first" : "";
  return new MufakatError("bad_request", `${name} must be ${wanted}, not ${describeValue(value)}${remedy}.`);
}

/** An object's contents are not shown, because they may be secret. */
export function describeValue(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.slice(0, limits.maxShownName));
  if (typeof value === "function" || typeof value === "symbol") return `a ${typeof value}`;
  if (typeof value !== "object" || value === null) return String(value as number);
  if (isPromise(value)) return "a promise";
  if (Array.isArray(value)) return "a list";
  if (ArrayBuffer.isView(value)) return "bytes";
  const type = (value.constructor as { readonly name: string } | undefined)?.name;
  return type && type !== "Object" ? `an instance of ${type}` : "a plain object";
}

/** @returns an object's `toJSON` or `toString` value, or undefined if that would not tell different objects apart */
function primitiveOf(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value) || ArrayBuffer.isView(value) || isPromise(value)) return undefined;
  const { toJSON, toString } = value as { toJSON?: unknown; toString?: unknown };
  // `toJSON` comes first, because a Date's `toString` depends on the time zone and drops the milliseconds.
  if (typeof toJSON === "function") return toJSON.call(value);
  const text: unknown = typeof toString === "function" && !("stack" in value) ? toString.call(value) : undefined;
  return typeof text === "string" && text.startsWith("[object ") ? undefined : text;
}

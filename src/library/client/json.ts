import { type JsonPlaces, JsonSplit } from "../../api/text/json-split.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { brand } from "./brand.ts";
import { MufakatError } from "./errors.ts";
import { type FileContents, isFileContents, readFileText } from "./file-contents.ts";
import { describeValue, isPromise, wrongValue } from "./values.ts";

const BYTE_ORDER_MARK = 0xfeff;
/** From about this length, scanning JSON is faster than parsing it and dropping the result. */
const SCAN_LENGTH = 1024;

/**
 * JSON that the client sends and returns exactly as written, so that integers beyond 2⁵³ survive.
 *
 * @example
 * ```ts
 * await cluster.call("queues.publish", { queue: "ids", data: RawJson.from("12345678901234567890") });
 * ```
 */
export class RawJson {
  static {
    brand(this, "RawJson");
  }

  readonly text: string;

  /** @param text must be valid JSON; {@link from} checks that */
  constructor(text: string) {
    this.text = typeof text === "string" && text.charCodeAt(0) !== BYTE_ORDER_MARK ? text : RawJson.from(text).text;
  }

  /**
   * @param text JSON, or the contents of a file with JSON
   * @throws {MufakatError} `bad_request` unless the text is JSON
   */
  static from(text: FileContents): RawJson {
    if (isPromise(text)) throw wrongValue("The text", "JSON", text);
    return checkedJson(isFileContents(text) ? readFileText(text, "The text") : String(text));
  }

  /** The value as `JSON.parse` reads it. */
  toJSON(): unknown {
    return JSON.parse(this.text);
  }
}

/** Without the DOM's types, `TextEncoder` is not the name of a type. */
export const encoder: { encode(text: string): Uint8Array<ArrayBuffer> } = new TextEncoder();
const decoder = new TextDecoder();
const { Buffer } = globalThis as { Buffer?: { byteLength(text: string): number } };

/** Unlike {@link RawJson.from}, it refuses a byte order mark. @throws {MufakatError} `bad_request` */
export function checkedJson(text: string): RawJson {
  try {
    // If the scan fails, `JSON.parse` runs too, to supply the error message.
    if (text.length < SCAN_LENGTH || !isJson(text)) JSON.parse(text);
  } catch (cause) {
    throw new MufakatError("bad_request", `The text is not JSON: ${messageOf(cause)}`, { cause });
  }
  return new RawJson(text);
}

function isJson(text: string): boolean {
  try {
    JsonSplit.document(encoder.encode(text));
    return true;
  } catch {
    return false;
  }
}

/** @throws {MufakatError} `bad_request` for a value that JSON cannot hold */
export function toRawJson(value: unknown, stringify?: (value: unknown) => string): RawJson {
  if (value instanceof RawJson) return value;
  if (isPromise(value)) throw wrongValue("The value", "JSON", value);
  let text: string | undefined;
  try {
    text = (stringify ?? JSON.stringify)(value);
  } catch (cause) {
    throw new MufakatError("bad_request", `The value cannot be written as JSON: ${messageOf(cause)}`, { cause });
  }
  if (text === undefined) throw new MufakatError("bad_request", `JSON cannot hold a value of type ${typeof value}.`);
  // Invalid text would corrupt the other requests of its frame.
  if (stringify !== undefined) return RawJson.from(text);
  // `JSON.stringify` writes a Map or a Set as if it were empty.
  if (text === "{}" && (value as Set<unknown>).size > 0) {
    throw new MufakatError("bad_request", `JSON cannot hold ${describeValue(value)} as a value.`);
  }
  return new RawJson(text);
}

/** Like `JSON.stringify`, but copies each {@link RawJson} at the given places verbatim. */
export function printJson(value: unknown, places: JsonPlaces | true | undefined): string {
  if (typeof places !== "object" || typeof value !== "object" || value === null) return toRawJson(value).text;
  let text = "";
  if (Array.isArray(value)) {
    // Unlike `join`, concatenation does not copy the bodies.
    for (const element of value) text += `${text && ","}${printJson(element, places)}`;
    return `[${text}]`;
  }
  for (const name of Object.keys(value)) {
    const member = (value as Record<string, unknown>)[name];
    if (member !== undefined) text += `${text && ","}${JSON.stringify(name)}:${printJson(member, places[name])}`;
  }
  return `{${text}}`;
}

/**
 * Parses a reply, with a {@link RawJson} for each body. Bodies are decoded separately, because a substring of the frame
 * would keep the whole frame in memory.
 */
export function parseReplyJson(split: JsonSplit): unknown {
  return split.parse((body) => new RawJson(decoder.decode(body)));
}

/** The length in UTF-8. For a long text, the runtime counts many times faster than a loop. */
export function byteLength(text: string): number {
  return Buffer === undefined ? encoder.encode(text).length : Buffer.byteLength(text);
}

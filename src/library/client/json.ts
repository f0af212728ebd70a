import { valueSlices } from "../../api/text/json-slices.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { brand } from "./brand.ts";
import { MufakatError } from "./errors.ts";
import { type FileContents, isFileContents, readFileText } from "./file-contents.ts";
import { describeValue, isPromise, wrongValue } from "./values.ts";

const BYTE_ORDER_MARK = 0xfeff;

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

/** The members of an input or output that hold the user's own JSON. A list stands for each of its elements. */
export interface JsonPlaces {
  readonly [member: string]: JsonPlaces | true;
}

/** Without the DOM's types, `TextEncoder` is not the name of a type. */
export const encoder: { encode(text: string): Uint8Array<ArrayBuffer> } = new TextEncoder();
const decoder = new TextDecoder();

/** Unlike {@link RawJson.from}, it refuses a byte order mark. @throws {MufakatError} `bad_request` */
export function checkedJson(text: string): RawJson {
  try {
    JSON.parse(text);
  } catch (cause) {
    throw new MufakatError("bad_request", `The text is not JSON: ${messageOf(cause)}`, { cause });
  }
  return new RawJson(text);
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
  if (Array.isArray(value)) return `[${value.map((element) => printJson(element, places)).join()}]`;
  let text = "";
  for (const [name, member] of Object.entries(value)) {
    if (member !== undefined) text += `${text && ","}${JSON.stringify(name)}:${printJson(member, places[name])}`;
  }
  return `{${text}}`;
}

/**
 * Replaces the given places of a parsed reply with their source text. The members of a parsed object keep the order of
 * the text, because a reply has no field twice and none that is named by a number.
 */
export function keepJson(value: unknown, source: Uint8Array, places: JsonPlaces): void {
  if (typeof value !== "object" || value === null) return;
  const members = value as Record<string, unknown>;
  const names = Object.keys(value);
  valueSlices(source).forEach((slice, at) => {
    const name = names[at] ?? "";
    const place = Array.isArray(value) ? places : places[name];
    if (place === true) members[name] = new RawJson(decoder.decode(slice));
    else if (place !== undefined) keepJson(members[name], slice, place);
  });
}

import { limits } from "../../core/kernel/limits.ts";
import { decodeText, decodeUtf8, TextError, withoutMark } from "./decode.ts";
import {
  BACKSLASH,
  CLOSE_LIST,
  CLOSE_OBJECT,
  COLON,
  faultOffset,
  OPEN_LIST,
  OPEN_OBJECT,
  QUOTE,
} from "./json-scanner.ts";
import { type JsonPlaces, JsonSplit } from "./json-split.ts";

/** A parsed JSON document with its original bytes. Store the bytes, because parsing rounds large numbers. */
export interface JsonDocument {
  readonly value: unknown;
  readonly text: string;
  /** A view of the input, without a byte order mark. */
  readonly bytes: Uint8Array;
}

export interface JsonBounds {
  /** Maximum nesting of objects and arrays. */
  readonly maxDepth: number;
  /** Maximum members per object. */
  readonly maxFields: number;
}

const REQUEST: JsonBounds = { maxDepth: limits.maxJsonDepth, maxFields: limits.maxJsonFields };
const keepingMarks = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Parses untrusted bytes as JSON. All external JSON input goes through this function or {@link scanJson}.
 *
 * @param firstLine the number of the first line, for the error message
 * @throws {TextError} `is not JSON: line 3, column 7: …`
 */
export function readJson(bytes: Uint8Array, { firstLine = 1, bounds = REQUEST } = {}): JsonDocument {
  const own = withoutMark(bytes);
  checkBounds(own, bounds);
  const text = decodeUtf8(bytes);
  try {
    return { value: JSON.parse(text) as unknown, text, bytes: own };
  } catch {
    throw notJson(own, firstLine);
  }
}

/**
 * Checks what {@link readJson} checks, with the same errors, but parses nothing.
 *
 * @param json has no byte order mark
 */
export function scanJson(json: Uint8Array, places?: JsonPlaces, firstLine = 1): JsonSplit {
  let split: JsonSplit;
  try {
    split = JsonSplit.document(json, places, REQUEST.maxDepth);
  } catch {
    checkBounds(json);
    throw notJson(json, firstLine);
  }
  if (split.mayExceed(REQUEST.maxDepth, REQUEST.maxFields)) checkBounds(json);
  decodeUtf8(json);
  return split;
}

/** Takes the position from the scanner, because the runtime's parser reports none. @throws {TextError} unless it is text */
function notJson(json: Uint8Array, firstLine: number): TextError {
  if (decodeText(json).trim() === "") return new TextError("is not JSON: it is empty");
  const at = faultOffset(json);
  const lines = keepingMarks.decode(json.subarray(0, at)).split(/\r\n?|\n/);
  const column = Iterator.from(lines.at(-1) ?? "").reduce((count) => count + 1, 1);
  const [found] = keepingMarks.decode(json.subarray(at, at + 4));
  const isUnquoted = /[\p{L}'‘“]/u.test(found ?? "") && json[at - 1] !== BACKSLASH;
  const fault = `unexpected ${shown(found)}${isUnquoted ? ": strings need straight double quotes" : ""}`;
  return new TextError(`is not JSON: line ${firstLine + lines.length - 1}, column ${column}: ${fault}`);
}

function shown(character: string | undefined): string {
  if (character === undefined) return "end";
  if (!/[\p{C}\p{Z}]/u.test(character)) return `"${character}"`;
  return `U+${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}`;
}

/** Runs before the parser, which is fifteen times slower on very deep or wide documents. Tolerates invalid JSON. */
export function checkBounds(json: Uint8Array, { maxDepth, maxFields }: JsonBounds = REQUEST): void {
  if (json.length <= maxDepth) return;
  const fields = new Uint32Array(maxDepth + 1);
  let depth = 0;
  for (let at = 0; at < json.length; at++) {
    const byte = json[at];
    if (byte === QUOTE) at = endOfString(json, at);
    else if (byte === OPEN_OBJECT || byte === OPEN_LIST) {
      depth += 1;
      if (depth > maxDepth) throw new TextError(`has more than ${maxDepth} levels of nesting`);
      fields[depth] = 0;
    } else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) depth = Math.max(0, depth - 1);
    else if (byte === COLON) {
      const count = (fields[depth] ?? 0) + 1;
      if (count > maxFields) throw new TextError(`has an object with more than ${maxFields} fields`);
      fields[depth] = count;
    }
  }
}

/** A native `indexOf` call costs about as much as looping over this many bytes. */
const SHORT_BYTES = 64;

/** @returns the offset of the closing quote, or the end of the input */
function endOfString(json: Uint8Array, start: number): number {
  for (let at = start + 1; ; at++) {
    // After each escape, keep scanning byte by byte for a while. JSON inside a string has an escaped quote every few
    // bytes, and a call of `indexOf` for each would be slower.
    for (let near = at + SHORT_BYTES; at < near && at < json.length; at++) {
      const byte = json[at];
      if (byte === QUOTE) return at;
      if (byte === BACKSLASH) near = ++at + SHORT_BYTES;
    }
    at = json.indexOf(QUOTE, at);
    if (at === -1) return json.length;
    let escapes = 0;
    while (json[at - escapes - 1] === BACKSLASH) escapes += 1;
    if (escapes % 2 === 0) return at;
  }
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

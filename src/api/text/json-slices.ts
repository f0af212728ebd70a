/**
 * Locates values in the bytes of a JSON document, so a client's JSON can be stored verbatim. Parsing and printing it
 * would change a number such as 12345678901234567890. The input must already be validated as JSON.
 */
import { readUtf8 } from "../../core/kernel/utf8.ts";

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COMMA = 0x2c;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const OPEN_LIST = 0x5b;
const CLOSE_LIST = 0x5d;
const SPACE = 0x20;

/**
 * The value of an object's member, without surrounding whitespace. Undefined if it is absent or `json` is not an
 * object.
 */
export function memberSlice(json: Uint8Array, name: string): Uint8Array | undefined {
  let found: Uint8Array | undefined;
  forEachMember(json, (keyStart, keyEnd, value) => {
    // The last duplicate wins, as in `JSON.parse`.
    if (isKey(json, keyStart, keyEnd, name)) found = value;
  });
  return found;
}

/** All members of an object, by their names. */
export function memberSlices(json: Uint8Array): Map<string, Uint8Array> {
  const members = new Map<string, Uint8Array>();
  forEachMember(json, (keyStart, keyEnd, value) => {
    members.set(JSON.parse(readUtf8(json, keyStart, keyEnd) ?? "") as string, value);
  });
  return members;
}

function forEachMember(json: Uint8Array, use: (keyStart: number, keyEnd: number, value: Uint8Array) => void): void {
  let at = skipSpace(json, 0);
  if (json[at] !== OPEN_OBJECT) return;
  at = skipSpace(json, at + 1);
  while (at < json.length && json[at] !== CLOSE_OBJECT) {
    const keyEnd = skipString(json, at);
    const start = skipSpace(json, skipSpace(json, keyEnd) + 1);
    const end = skipValue(json, start);
    use(at, keyEnd, json.subarray(start, end));
    at = skipSpace(json, end);
    if (json[at] === COMMA) at = skipSpace(json, at + 1);
  }
}

/** An array's elements, without surrounding whitespace. Empty if `json` is not an array. */
export function elementSlices(json: Uint8Array): Uint8Array[] {
  return json[skipSpace(json, 0)] === OPEN_LIST ? valueSlices(json) : [];
}

/** The elements of an array or the values of an object, in the order of the text. */
export function valueSlices(json: Uint8Array): Uint8Array[] {
  const slices: Uint8Array[] = [];
  let at = skipSpace(json, 0);
  const close = json[at] === OPEN_LIST ? CLOSE_LIST : CLOSE_OBJECT;
  at = skipSpace(json, at + 1);
  while (at < json.length && json[at] !== close) {
    if (close === CLOSE_OBJECT) at = skipSpace(json, skipSpace(json, skipString(json, at)) + 1);
    const end = skipValue(json, at);
    slices.push(json.subarray(at, end));
    at = skipSpace(json, end);
    if (json[at] === COMMA) at = skipSpace(json, at + 1);
  }
  return slices;
}

/** A key may be written with escapes: `"d\u0061ta"` is `data`. */
function isKey(json: Uint8Array, start: number, end: number, name: string): boolean {
  const key = json.subarray(start + 1, end - 1);
  // An escape takes at most six bytes per character. This check also bounds the spread below.
  if (key.length > name.length * 6) return false;
  if (key.includes(BACKSLASH)) return JSON.parse(`"${String.fromCharCode(...key)}"`) === name;
  if (key.length !== name.length) return false;
  for (let i = 0; i < name.length; i++) if (key[i] !== name.charCodeAt(i)) return false;
  return true;
}

function skipValue(json: Uint8Array, start: number): number {
  let depth = 0;
  let at = start;
  while (at < json.length) {
    const byte = json[at];
    if (byte === QUOTE) {
      at = skipString(json, at);
      if (depth === 0) return at;
      continue;
    }
    if (byte === OPEN_OBJECT || byte === OPEN_LIST) depth += 1;
    else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) {
      // At depth 0 this closes the container around a number or literal.
      if (depth === 0) return at;
      depth -= 1;
      if (depth === 0) return at + 1;
    } else if (depth === 0 && (byte === COMMA || byte === undefined || byte <= SPACE)) return at;
    at += 1;
  }
  return at;
}

/** Returns the offset after the closing quote. The native `indexOf` makes long strings cheap. */
function skipString(json: Uint8Array, start: number): number {
  let at = start + 1;
  for (;;) {
    const quote = json.indexOf(QUOTE, at);
    if (quote === -1) return json.length;
    let escapes = 0;
    while (quote - escapes - 1 > start && json[quote - escapes - 1] === BACKSLASH) escapes += 1;
    if (escapes % 2 === 0) return quote + 1;
    at = quote + 1;
  }
}

function skipSpace(json: Uint8Array, start: number): number {
  let at = start;
  while (at < json.length && (json[at] ?? 0) <= SPACE) at += 1;
  return at;
}

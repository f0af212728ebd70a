export const QUOTE = 0x22;
export const BACKSLASH = 0x5c;
export const COMMA = 0x2c;
export const COLON = 0x3a;
export const OPEN_OBJECT = 0x7b;
export const CLOSE_OBJECT = 0x7d;
export const OPEN_LIST = 0x5b;
export const CLOSE_LIST = 0x5d;
export const SPACE = 0x20;
const MINUS = 0x2d;
const PLUS = 0x2b;
const POINT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;

/**
 * Validates JSON (RFC 8259) and finds where its values end, without building them. It accepts exactly what `JSON.parse`
 * accepts, provided that the bytes are UTF-8. A read past the end gives `undefined`, which no rule accepts.
 */
export class JsonScanner {
  /** The greatest nesting within any skipped value. */
  deepest = 0;
  /** The number of members in all skipped objects together. */
  members = 0;
  private readonly words: DataView;
  /** The closing brackets of the outer containers. The size of the input bounds their number. */
  private readonly closers: number[] = [];

  /** @param maxDepth a value with deeper nesting counts as invalid, so the scan can stop there */
  constructor(
    private readonly json: Uint8Array,
    private readonly maxDepth: number = Infinity,
  ) {
    this.words = new DataView(json.buffer, json.byteOffset, json.length);
  }

  /** Like {@link skipValue}, for a string whose opening quote is at `start`. */
  skipString(start: number): number {
    return skipString(this.json, this.words, start);
  }

  /** Returns the offset after the next value. @throws {SyntaxError} */
  skipValue(start: number): number {
    const { json, closers, words } = this;
    let at = start;
    let depth = 0;
    let closer = 0;
    for (;;) {
      if (closer === CLOSE_OBJECT) {
        if (json[at] !== QUOTE) at = skipTo(json, at, QUOTE);
        at = skipString(json, words, at);
        if (json[at] !== COLON) at = skipTo(json, at, COLON);
        at++;
        this.members++;
      }
      let byte = json[at] as number;
      if (byte <= SPACE) byte = json[(at = skipSpace(json, at))] as number;
      if (byte === QUOTE) at = skipString(json, words, at);
      else if (byte === OPEN_OBJECT || byte === OPEN_LIST) {
        closers[depth++] = closer;
        if (depth > this.deepest && (this.deepest = depth) > this.maxDepth) throw invalid(at);
        closer = byte === OPEN_LIST ? CLOSE_LIST : CLOSE_OBJECT;
        at = skipSpace(json, at + 1);
        if (json[at] !== closer) continue;
      } else at = byte <= NINE ? skipNumber(json, at) : skipLiteral(json, at);
      // A value has ended. Close containers until a comma announces the next one.
      for (;;) {
        if (depth === 0) return at;
        byte = json[at++] as number;
        if (byte === COMMA) break;
        if (byte === closer) closer = closers[--depth] as number;
        else if (!isSpace(byte)) throw invalid(at - 1);
      }
    }
  }
}

function skipString(json: Uint8Array, words: DataView, start: number): number {
  const lastWord = json.length - 4;
  for (let at = start + 1; ;) {
    for (; at <= lastWord; at += 4) {
      const word = words.getInt32(at, true);
      // Finds a quote, backslash or control character in four bytes at once. Each subtraction underflows, and so sets
      // the top bit, in every ASCII byte below its constant. The first XOR maps a quote to 0x20 and keeps control
      // characters below that. The second maps a backslash to 0. The subtraction's borrow can also mark later bytes, so
      // only the lowest marked byte is reliable.
      const special = (((word ^ 0x02020202) - 0x21212121) | ((word ^ 0x5c5c5c5c) - 0x01010101)) & ~word & 0x80808080;
      if (special === 0) continue;
      at += (31 - Math.clz32(special & ~(special - 1))) >> 3;
      break;
    }
    const byte = json[at++] as number;
    if (byte === QUOTE) return at;
    if (byte === BACKSLASH) at = skipEscape(json, at);
    else if (!(byte >= SPACE)) throw invalid(at - 1);
  }
}

const ESCAPES = /* @__PURE__ */ tableOf('"\\/bfnrt');
const HEX_DIGITS = /* @__PURE__ */ tableOf("0123456789abcdefABCDEF");

function tableOf(characters: string): Uint8Array {
  return Uint8Array.from({ length: 256 }, (_, byte) => Number(characters.includes(String.fromCharCode(byte))));
}

/** @param start the offset after the backslash */
function skipEscape(json: Uint8Array, start: number): number {
  if (ESCAPES[json[start] ?? 0] === 1) return start + 1;
  if (json[start] !== 0x75 /* u */) throw invalid(start);
  for (let at = start + 1; at < start + 5; at++) if (HEX_DIGITS[json[at] ?? 0] !== 1) throw invalid(at);
  return start + 5;
}

function skipNumber(json: Uint8Array, start: number): number {
  let at = json[start] === MINUS ? start + 1 : start;
  at = json[at] === ZERO ? at + 1 : skipDigits(json, at);
  if (json[at] === POINT) at = skipDigits(json, at + 1);
  if (((json[at] as number) | 0x20) !== 0x65 /* e or E */) return at;
  return skipDigits(json, json[at + 1] === MINUS || json[at + 1] === PLUS ? at + 2 : at + 1);
}

function skipDigits(json: Uint8Array, start: number): number {
  let at = start;
  for (let byte = json[at] as number; byte >= ZERO && byte <= NINE;) byte = json[++at] as number;
  if (at === start) throw invalid(at);
  return at;
}

function skipLiteral(json: Uint8Array, start: number): number {
  const literal = json[start] === 0x74 /* t */ ? "true" : json[start] === 0x66 /* f */ ? "false" : "null";
  for (let i = 0; i < literal.length; i++) if (json[start + i] !== literal.charCodeAt(i)) throw invalid(start + i);
  return start + literal.length;
}

/** Skips whitespace. @throws {SyntaxError} unless `byte` follows it */
export function skipTo(json: Uint8Array, start: number, byte: number): number {
  const at = skipSpace(json, start);
  if (json[at] !== byte) throw invalid(at);
  return at;
}

export function skipSpace(json: Uint8Array, start: number): number {
  let at = start;
  while (at < json.length && isSpace(json[at] as number)) at++;
  return at;
}

function isSpace(byte: number): boolean {
  return byte <= SPACE && (byte === SPACE || byte === 0x0a || byte === 0x0d || byte === 0x09);
}

class InvalidJsonError extends SyntaxError {
  constructor(readonly offset: number) {
    super(`The JSON is invalid at byte ${offset}.`);
  }
}

function invalid(at: number): SyntaxError {
  return new InvalidJsonError(at);
}

/** The offset of the first byte that makes a document invalid, or the document's length if it is cut short. */
export function faultOffset(json: Uint8Array): number {
  try {
    return skipSpace(json, new JsonScanner(json).skipValue(0));
  } catch (error) {
    if (error instanceof InvalidJsonError) return error.offset;
    throw error;
  }
}

import { readUtf8 } from "../../core/kernel/utf8.ts";

/** Input that cannot be read. The caller supplies the subject of the message: `The body ${error.message}.` */
export class TextError extends Error {
  override name = "TextError";
}

/** A position in a text. Lines and columns start at 1. */
export interface TextPosition {
  readonly line: number;
  readonly column: number;
}

const MARK = [0xef, 0xbb, 0xbf] as const;
/** Keeps byte order marks, because {@link withoutMark} has already removed the leading one. */
const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * Returns a view without the leading byte order marks. Windows programs write one, and a file that was converted twice
 * has two.
 */
export function withoutMark(bytes: Uint8Array): Uint8Array {
  let at = 0;
  while (bytes[at] === MARK[0] && bytes[at + 1] === MARK[1] && bytes[at + 2] === MARK[2]) at += MARK.length;
  return at === 0 ? bytes : bytes.subarray(at);
}

/**
 * Decodes UTF-8, with or without a byte order mark.
 *
 * @param firstLine the number of the first line, for the error message
 * @throws {TextError} naming the actual encoding or the first invalid byte
 */
export function decodeText(bytes: Uint8Array, firstLine = 1): string {
  const text = withoutMark(bytes);
  try {
    // A zero byte is valid UTF-8, but at the start it suggests UTF-16.
    if (text[0] !== 0 && text[1] !== 0) return utf8.decode(text);
  } catch {
    // The `throw` below reports what is wrong with the bytes.
  }
  throw new TextError(foreignEncoding(text) ?? wrongByte(text, firstLine));
}

/** Recognizes other encodings by their first bytes. */
function foreignEncoding(bytes: Uint8Array): string | undefined {
  const [first = -1, second = -1, third = -1, fourth = -1] = bytes;
  const remedy = "save or send it as UTF-8";
  const isMarked = (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);
  if (first === 0x1f && second === 0x8b) return "is compressed with gzip, not text: unpack it first";
  if (first === 0 && second === 0 && third === 0 && fourth === 0) return "is not text: it begins with zero bytes";
  const zeros = [first, second, third, fourth].filter((byte) => byte === 0).length;
  if (zeros >= 2 && (isMarked || zeros === 3 || first === 0)) return `is encoded in UTF-32: ${remedy}`;
  return isMarked || first === 0 || second === 0 ? `is encoded in UTF-16: ${remedy}` : undefined;
}

function wrongByte(bytes: Uint8Array, firstLine: number): string {
  const at = firstInvalid(bytes);
  const { line, column } = placeIn(utf8.decode(bytes.subarray(0, at)), at, firstLine);
  const byte = (bytes[at] ?? 0).toString(16).toUpperCase().padStart(2, "0");
  return `is not UTF-8: line ${line}, column ${column} has the byte ${byte}, as in Windows-1252 or Latin-1; save it as UTF-8`;
}

function firstInvalid(bytes: Uint8Array): number {
  let at = 0;
  while (at < bytes.length) {
    const lead = bytes[at] ?? 0;
    const size = lead < 0x80 ? 1 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
    if (size > 1 && readUtf8(bytes, at, at + size) === undefined) return at;
    at += size;
  }
  return at;
}

/** @param index an offset in UTF-16 code units */
export function placeIn(text: string, index: number, firstLine = 1): TextPosition {
  let line = firstLine;
  let start = 0;
  const before = text.slice(0, index);
  for (const { index: at, 0: end } of before.matchAll(/\r\n|\r|\n/g)) {
    line += 1;
    start = at + end.length;
  }
  let column = 1;
  for (const _character of before.slice(start)) column += 1;
  return { line, column };
}

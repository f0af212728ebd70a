import { TextError, withoutMark } from "./decode.ts";

/** One document from a stream of concatenated JSON documents. */
export interface StreamedJson {
  /** Includes leading whitespace. */
  readonly bytes: Uint8Array;
  /** The line on which `bytes` starts. */
  readonly line: number;
}

const [QUOTE, BACKSLASH, NEWLINE, SPACE] = [0x22, 0x5c, 0x0a, 0x20];
const [OPEN_OBJECT, CLOSE_OBJECT, OPEN_LIST, CLOSE_LIST] = [0x7b, 0x7d, 0x5b, 0x5d];
/** Text outside an object or array is yielded after this many bytes, enough for an error message. */
const BEGINNING_BYTES = 64;

/**
 * Yields the top-level objects and arrays of a stream in any layout, buffering one at a time.
 *
 * @param maxBytes the size limit of one document
 * @throws {TextError}
 */
export async function* jsonDocuments(
  chunks: AsyncIterable<Uint8Array>,
  maxBytes: number,
): AsyncGenerator<StreamedJson> {
  const splitter = new Splitter(maxBytes);
  for await (const chunk of chunks) yield* splitter.take(chunk);
  yield* splitter.rest();
}

class Splitter {
  /** The chunks of the current document. */
  private parts: Uint8Array[] = [];
  private bytes = 0;
  private depth = 0;
  private inString = false;
  /** The previous chunk ended with a backslash inside a string. */
  private isEscaped = false;
  private line = 1;
  private firstLine = 1;

  constructor(private readonly maxBytes: number) {}

  *take(chunk: Uint8Array): Generator<StreamedJson> {
    let start = 0;
    for (let at = this.inString ? this.endOfString(chunk, 0) : 0; at < chunk.length; at++) {
      const byte = chunk[at];
      if (byte === QUOTE) at = this.endOfString(chunk, at + 1) - 1;
      else if (byte === NEWLINE) this.line += 1;
      else if (byte === OPEN_OBJECT || byte === OPEN_LIST) this.depth += 1;
      else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST) {
        this.depth -= 1;
        if (this.depth > 0) continue;
        this.keep(chunk.subarray(start, at + 1));
        yield* this.rest();
        start = at + 1;
      }
    }
    // Copy, because the stream may reuse the chunk.
    this.keep(chunk.slice(start));
    if (this.depth === 0 && this.bytes > BEGINNING_BYTES) yield* this.rest();
  }

  /** Yields the buffered bytes, unless they are all whitespace. */
  *rest(): Generator<StreamedJson> {
    const { parts, firstLine: line } = this;
    this.parts = [];
    this.bytes = 0;
    this.depth = 0;
    this.firstLine = this.line;
    const [only] = parts;
    const bytes = parts.length === 1 && only !== undefined ? only : Buffer.concat(parts);
    const isBlank = withoutMark(bytes).every((byte) => byte <= SPACE && byte !== 0);
    if (!isBlank) yield { bytes, line };
  }

  /** @returns the offset after the closing quote, or the end of the chunk */
  private endOfString(chunk: Uint8Array, start: number): number {
    let at = this.isEscaped ? start + 1 : start;
    for (;;) {
      const quote = chunk.indexOf(QUOTE, at);
      const end = quote === -1 ? chunk.length : quote;
      let escapes = 0;
      while (end - escapes > at && chunk[end - escapes - 1] === BACKSLASH) escapes += 1;
      this.inString = quote === -1;
      this.isEscaped = this.inString && escapes % 2 === 1;
      if (this.inString) return end;
      at = quote + 1;
      if (escapes % 2 === 0) return at;
    }
  }

  private keep(part: Uint8Array): void {
    this.parts.push(part);
    this.bytes += part.length;
    if (this.bytes > this.maxBytes) throw new TextError(`has a JSON document of more than ${this.maxBytes} bytes`);
  }
}

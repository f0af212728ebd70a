import { z } from "zod";
import { FrameBuilder } from "./binary-frame.ts";
import { parseExactly } from "./text/exact-json.ts";
import { withoutMark } from "./text/decode.ts";
import { JsonSplit } from "./text/json-split.ts";
import { scanJson } from "./text/json.ts";
import { Content } from "./cache/content.ts";

declare const isJson: unique symbol;

/**
 * Bytes that hold one JSON value, in UTF-8 without a byte order mark. Replies embed them unchecked, so only the
 * functions of this file, which validate or print JSON, make this type. The queue handlers can store nothing else.
 */
export type JsonBytes = Uint8Array & { readonly [isJson]: true };

/**
 * A client's JSON, validated and kept as received. Parsing and reprinting it would round large numbers and dominate the
 * cost of handling a message.
 */
export class JsonText {
  constructor(readonly bytes: JsonBytes) {}

  /** For `JSON.stringify`; {@link printJson} copies the bytes instead. */
  toJSON(): unknown {
    return parseExactly(utf8.decode(this.bytes));
  }
}

// Keep a byte order mark so that parsing fails: it would be invalid inside an enclosing document.
const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

/**
 * Validates external JSON.
 *
 * @returns a view without a byte order mark
 * @throws {TextError} with a predicate such as `is not JSON: line 1, column 2: …`
 */
export function checkJson(bytes: Uint8Array, firstLine = 1): JsonBytes {
  const json = withoutMark(bytes);
  scanJson(json, undefined, firstLine);
  return json as JsonBytes;
}

/**
 * Parses a request, with a {@link JsonText} in place of each of the user's own JSON values. Those are views of the
 * request's bytes, so copy them before storing them.
 */
export function parseAroundBodies(split: JsonSplit): unknown {
  return split.parse((body) => new JsonText(body as JsonBytes));
}

/** Wraps stored bytes, ignoring the limits on new input. @returns undefined unless they are JSON in UTF-8 */
export function jsonText(bytes: Uint8Array): JsonText | undefined {
  try {
    JsonSplit.document(bytes);
    utf8.decode(bytes);
    return new JsonText(bytes as JsonBytes);
  } catch {
    return undefined;
  }
}

/** Prints a value that came from JSON. */
export function toJsonText(value: NonNullable<unknown> | null): JsonText {
  return new JsonText(encoder.encode(JSON.stringify(value)) as Uint8Array as JsonBytes);
}

/** A field that holds any JSON, either as raw request bytes or as a parsed value. */
export const AnyJson = z.unknown().transform((value, context) => {
  if (value instanceof JsonText) return value;
  if (value !== undefined) return toJsonText(value);
  context.issues.push({ code: "custom", message: "is required and may be any JSON", input: value });
  return z.NEVER;
});

/**
 * JSON values longer than this are copied into a reply as bytes. Shorter values are joined as strings and encoded once.
 */
const MAX_TEXT_BYTES = 4096;
/**
 * Like {@link MAX_TEXT_BYTES}, for a binary frame. It is lower, because a body that is sent as bytes also saves the
 * client from scanning it.
 */
const MAX_FRAME_TEXT_BYTES = 256;

/** Serializes a value, copying any {@link JsonText} in it verbatim. */
export function printJson(value: unknown): Uint8Array<ArrayBuffer> {
  const { parts, text } = new Printer(value, MAX_TEXT_BYTES).printed;
  if (parts.length === 0) return Buffer.from(text);
  return Buffer.concat([...parts, text].map((part) => (typeof part === "string" ? Buffer.from(part) : part)));
}

/** Like {@link printJson}, for a WebSocket text frame. */
export function printJsonText(value: unknown): string {
  return new Printer(value, Number.POSITIVE_INFINITY).printed.text;
}

/** Like {@link printJson}, for a binary frame. */
export function printJsonParts(value: unknown): FrameBuilder {
  return new Printer(value, MAX_FRAME_TEXT_BYTES).printed;
}

class Printer {
  readonly printed = new FrameBuilder();

  constructor(
    value: unknown,
    private readonly maxTextBytes: number,
  ) {
    this.print(value);
  }

  private print(value: unknown): void {
    if (typeof value === "number" && Number.isFinite(value)) this.printed.text += value;
    else if (typeof value !== "object" || value === null) this.printed.text += JSON.stringify(value);
    else if (value instanceof JsonText) this.raw(value.bytes);
    else if (Array.isArray(value)) this.list(value);
    else if (value instanceof Content) this.object(value.toJSON());
    else this.object(value);
  }

  private list(values: readonly unknown[]): void {
    this.printed.text += "[";
    for (const [index, value] of values.entries()) {
      if (index > 0) this.printed.text += ",";
      this.print(value);
    }
    this.printed.text += "]";
  }

  private object(value: object): void {
    let separator = "{";
    for (const name in value) {
      const member: unknown = value[name as keyof typeof value];
      if (member === undefined) continue;
      this.printed.text += separator + nameText(name);
      this.print(member);
      separator = ",";
    }
    this.printed.text += separator === "{" ? "{}" : "}";
  }

  private raw(bytes: Uint8Array): void {
    if (bytes.length <= this.maxTextBytes) this.printed.text += utf8.decode(bytes);
    else this.printed.addBody(bytes);
  }
}

/** Caches printed field names. It is bounded because replies can contain names chosen by clients. */
const nameTexts = new Map<string, string>();
const MAX_NAMES = 1_000;

function nameText(name: string): string {
  const known = nameTexts.get(name);
  if (known !== undefined) return known;
  const text = `${JSON.stringify(name)}:`;
  if (nameTexts.size < MAX_NAMES) nameTexts.set(name, text);
  return text;
}

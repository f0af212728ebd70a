// Decodes file contents that an application passes to the client, as text or bytes. It accepts the same files as the
// CLI.
import { decodeText, NOT_UTF8, TextError } from "../../api/text/decode.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { MufakatError } from "./errors.ts";
import { readText, wrongValue } from "./values.ts";

/** The contents of a file, in UTF-8 if they are bytes. They may begin with a byte order mark. */
export type FileContents = string | Uint8Array | ArrayBuffer;

const PEM_BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END \1-----/g;

export function isFileContents(value: unknown): value is FileContents {
  if (typeof value !== "object") return typeof value === "string";
  // Under Jest, the buffers of Node's own modules are not instances of this realm's classes.
  return ArrayBuffer.isView(value) || Object.prototype.toString.call(value) === "[object ArrayBuffer]";
}

/**
 * @returns the text without a byte order mark
 * @throws {MufakatError} `bad_request` if the file is in another encoding
 */
export function readFileText(value: unknown, name: string): string {
  if (!isFileContents(value)) return readText(value, name);
  try {
    if (typeof value !== "string") return decodeText(bytesOf(value));
    // UTF-16 that was read as UTF-8 has a NUL beside each letter.
    if (value.includes("\0")) throw new TextError(NOT_UTF8);
    return value.replace(/^\uFEFF/, "");
  } catch (cause) {
    throw new MufakatError("bad_request", `${name} ${messageOf(cause)}.`, { cause });
  }
}

/** Returns only the blocks of a PEM file. The runtimes silently skip a block that does not begin its line. */
export function readPem(value: unknown, name: string): string {
  if (!isFileContents(value)) throw wrongValue(name, "the contents of ca.pem", value);
  // The blocks are ASCII, so the encoding of the comments between them does not matter.
  const text = typeof value === "string" ? value : new TextDecoder().decode(bytesOf(value));
  const blocks = Array.from(
    text.matchAll(PEM_BLOCK),
    ([, label, body = ""]) =>
      `-----BEGIN ${label}-----\n${body.trim().replace(/\s+/g, "\n")}\n-----END ${label}-----\n`,
  );
  if (blocks.length > 0) return blocks.join("");
  if (text.includes("\0")) throw new MufakatError("bad_request", `${name} ${NOT_UTF8}, in PEM format.`);
  const isDamaged = text.includes("-----BEGIN");
  const fault = isDamaged ? "is damaged or cut short" : "must be the contents of ca.pem in PEM format, not its path";
  throw new MufakatError("bad_request", `${name} ${fault}.`);
}

function bytesOf(value: Uint8Array | ArrayBuffer): Uint8Array {
  return ArrayBuffer.isView(value)
    ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    : new Uint8Array(value);
}

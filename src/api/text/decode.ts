/** Input that cannot be read. The caller supplies the subject of the message: `The body ${error.message}.` */
export class TextError extends Error {
  override name = "TextError";
}

export const NOT_UTF8 = "is not UTF-8 text: save it as UTF-8";

const utf8 = new TextDecoder("utf-8", { fatal: true });

/** Returns a view without the byte order mark, which Windows programs write at the start of a file. */
export function withoutMark(bytes: Uint8Array): Uint8Array {
  return bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf ? bytes.subarray(3) : bytes;
}

/** Decodes UTF-8, with or without a byte order mark. @throws {TextError} */
export function decodeUtf8(bytes: Uint8Array): string {
  try {
    return utf8.decode(bytes);
  } catch {
    throw new TextError(NOT_UTF8);
  }
}

/**
 * Like {@link decodeUtf8}, but also refuses NUL. UTF-16 without a byte order mark can be valid UTF-8, with a NUL beside
 * each letter.
 *
 * @throws {TextError}
 */
export function decodeText(bytes: Uint8Array): string {
  const text = decodeUtf8(bytes);
  if (text.includes("\0")) throw new TextError(NOT_UTF8);
  return text;
}

import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { readUtf8, utf8Length, utf8Prefix, writeUtf8 } from "../../../../src/core/kernel/utf8.ts";

/** Decodes with the platform's decoder. Undefined for invalid UTF-8. */
function decoded(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

describe("UTF-8", () => {
  test("matches the platform's codec for text of any length", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary", maxLength: 400, size: "max" }), (text) => {
        const bytes = new TextEncoder().encode(text);
        expect(utf8Length(text)).toBe(bytes.length);
        const written = new Uint8Array(bytes.length);
        expect(writeUtf8(written, 0, text)).toBe(bytes.length);
        expect(written).toEqual(bytes);
        expect(readUtf8(bytes, 0, bytes.length)).toBe(decoded(bytes)!);
      }),
    );
  });

  const short = fc.string({
    unit: fc.constantFrom("a", "b", "\0", "é", "€", "😀", "\uFEFF", "\uD800", "\uDC00"),
    maxLength: 60,
    size: "max",
  });

  test("keeps a leading U+FEFF, and stores a lone surrogate as U+FFFD", async () => {
    await fc.assert(
      fc.property(short, (text) => {
        const bytes = new Uint8Array(1 + utf8Length(text));
        expect(writeUtf8(bytes, 1, text)).toBe(bytes.length);
        expect(readUtf8(bytes, 1, bytes.length)).toBe(text.toWellFormed());
      }),
      { numRuns: 1_000 },
    );
  });

  test("cuts a text after the last whole character that fits", async () => {
    await fc.assert(
      fc.property(short, fc.nat(100), (text, maxBytes) => {
        let size = 0;
        const fitting = Array.from(text).filter((character) => (size += utf8Length(character)) <= maxBytes);
        expect(utf8Prefix(text, maxBytes)).toBe(fitting.join(""));
      }),
      { numRuns: 1_000 },
    );
  });

  test("rejects the same input as the platform: overlong, surrogate, truncated and stray bytes", async () => {
    const piece = fc.oneof(
      fc.uint8Array({ minLength: 1, maxLength: 4 }),
      fc.string({ unit: "binary", maxLength: 40 }).map((text) => new TextEncoder().encode(text)),
    );
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 6 }), (pieces) => {
        const bytes = Uint8Array.from(pieces.flatMap((each) => [...each]));
        expect(readUtf8(bytes, 0, bytes.length)).toBe(decoded(bytes) as string);
      }),
      { numRuns: 1_000 },
    );
  });
});

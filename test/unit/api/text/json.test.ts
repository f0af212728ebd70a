import { describe, expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { readJson } from "../../../../src/api/text/json.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

function refusal(document: Uint8Array | string, firstLine = 1): string {
  try {
    readJson(typeof document === "string" ? bytes(document) : document, { firstLine });
  } catch (error) {
    return error instanceof Error && error.name === "TextError" ? error.message : String(error);
  }
  return "taken";
}

describe("readJson", () => {
  test("keeps the bytes, without a byte order mark", () => {
    const text = ' {"id":12345678901234567890}\r\n';
    expect(readJson(bytes(`\ufeff${text}`)).bytes).toEqual(bytes(text));
    expect(readJson(bytes(text))).toEqual({ value: { id: 12345678901234567000 }, text, bytes: bytes(text) });
  });

  test.each([
    ["", "is not JSON: it is empty"],
    ["\ufeff \n", "is not JSON: it is empty"],
    ['{"a": 1,\r\n "b": 2,\n}', 'is not JSON: line 3, column 1: unexpected "}"'],
    ['\ufeff{"é🔒": yes}', 'is not JSON: line 1, column 8: unexpected "y": strings need straight double quotes'],
    ["{“a”: 1}", 'is not JSON: line 1, column 2: unexpected "“": strings need straight double quotes'],
    ['{"a" 1}', 'is not JSON: line 1, column 6: unexpected "1"'],
    ["[10s]", 'is not JSON: line 1, column 4: unexpected "s": strings need straight double quotes'],
    ["[1, 2", "is not JSON: line 1, column 6: unexpected end"],
    ['["a', "is not JSON: line 1, column 4: unexpected end"],
    ["{} // all", 'is not JSON: line 1, column 4: unexpected "/"'],
    ['"C:\\data"', 'is not JSON: line 1, column 5: unexpected "d"'],
    ['"a\nb"', "is not JSON: line 1, column 3: unexpected U+000A"],
    ["\ufeff\ufeff1", "is not JSON: line 1, column 1: unexpected U+FEFF"],
  ])("rejects %j with the position", (text, message) => {
    expect(refusal(text)).toBe(message);
  });

  test("counts lines from firstLine", () => {
    expect(refusal("{a}", 7)).toContain("line 7, column 2");
  });

  test.each([
    ["UTF-16 with a mark", Buffer.from('\ufeff{"a":1}', "utf16le")],
    ["UTF-16 without one", Buffer.from('{"a":1}', "utf16le")],
    ["big-endian UTF-16 without one", Buffer.from('{"a":1}', "utf16le").swap16()],
    ["Windows-1252", Buffer.from('{"a":"café"}', "latin1")],
    ["half a character", Buffer.from('"é"').subarray(0, 2)],
  ])("rejects %s, and asks for UTF-8", (_encoding, document) => {
    expect(refusal(document)).toBe("is not UTF-8 text: save it as UTF-8");
  });

  test("limits nesting depth and fields per object", () => {
    const nested = (depth: number) => "[".repeat(depth) + "]".repeat(depth);
    expect(refusal(nested(limits.maxJsonDepth))).toBe("taken");
    expect(refusal(nested(limits.maxJsonDepth + 1))).toBe("has more than 1000 levels of nesting");
    expect(refusal('{"a":'.repeat(100_000))).toBe("has more than 1000 levels of nesting");
    const object = (fields: number) => `{${Array.from({ length: fields }, (_, i) => `"${i}":{"a":":"}`).join(",")}}`;
    expect(refusal(object(limits.maxJsonFields))).toBe("taken");
    expect(refusal(object(limits.maxJsonFields + 1))).toBe("has an object with more than 50000 fields");
    expect(refusal(`["${"[".repeat(5_000)}\\"${"{".repeat(5_000)}\\\\",[]]`)).toBe("taken");
  });
});

import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { findJsonFault } from "../../../../src/api/text/json-fault.ts";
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
    [
      '{"a": 1,\n "b": 2,\n}',
      'is not JSON: line 3, column 1: expected a name in double quotes, not "}": JSON has no trailing commas',
    ],
    [
      '{"é🔒": nope}',
      'is not JSON: line 1, column 8: expected a value, not "nope": only numbers, true, false and null may be unquoted',
    ],
    [
      "{'a': 1}",
      'is not JSON: line 1, column 2: expected a name in double quotes, not "\'a\'": strings need straight double quotes, "',
    ],
    ['{"a": 1 "b"', 'is not JSON: line 1, column 9: expected "," or "}", not "\\""'],
    ['{"a" 1}', 'is not JSON: line 1, column 6: expected ":", not "1"'],
    ["[1, 2", 'is not JSON: line 1, column 6: expected "," or "]", not the end'],
    ["1 2", 'is not JSON: line 1, column 3: expected the end, not "2"'],
    ["[01]", 'is not JSON: line 1, column 2: expected a value, not "01"'],
    ["{} // all", 'is not JSON: line 1, column 4: expected the end, not "//": JSON has no comments'],
    [
      '"a\nb"',
      "is not JSON: line 1, column 3: a line break, tab or control character in a string must be written \\n, \\t or \\u0000",
    ],
    ['"C:\\data"', "is not JSON: line 1, column 4: a backslash in a string must be written \\\\"],
    ['["a', 'is not JSON: line 1, column 4: a string has no closing "'],
  ])("rejects %j with the position and reason", (text, message) => {
    expect(refusal(text)).toBe(message);
  });

  test("counts lines from firstLine", () => {
    expect(refusal("{a}", 7)).toContain("line 7, column 2");
  });

  test.each([
    ["UTF-16 with a mark", Buffer.from('\ufeff{"a":1}', "utf16le"), "is encoded in UTF-16: save or send it as UTF-8"],
    ["UTF-16 without one", Buffer.from('{"a":1}', "utf16le"), "is encoded in UTF-16: save or send it as UTF-8"],
    [
      "big-endian UTF-16",
      Buffer.from('\ufeff{"a":1}', "utf16le").swap16(),
      "is encoded in UTF-16: save or send it as UTF-8",
    ],
    ["UTF-32", Buffer.from("{\0\0\0}\0\0\0"), "is encoded in UTF-32: save or send it as UTF-8"],
    [
      "UTF-32 with a mark",
      Buffer.from([0xff, 0xfe, 0, 0, 0x7b, 0, 0, 0]),
      "is encoded in UTF-32: save or send it as UTF-8",
    ],
    ["gzip", Bun.gzipSync("{}"), "is compressed with gzip, not text: unpack it first"],
    ["zeros", new Uint8Array(64), "is not text: it begins with zero bytes"],
    [
      "Windows-1252",
      Buffer.from('{\n"a":"ü caf\u00e9"}', "latin1"),
      "is not UTF-8: line 2, column 6 has the byte FC, as in Windows-1252 or Latin-1; save it as UTF-8",
    ],
    [
      "half a character",
      Buffer.from('"é"').subarray(0, 2),
      "is not UTF-8: line 1, column 2 has the byte C3, as in Windows-1252 or Latin-1; save it as UTF-8",
    ],
  ])("rejects %s and names the encoding", (_encoding, document, message) => {
    expect(refusal(document)).toBe(message);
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

test("findJsonFault rejects exactly the texts that JSON.parse rejects", async () => {
  const documents = fc.tuple(
    fc.json(),
    fc.nat(),
    fc.nat(3),
    fc.constantFrom("", ",", '"', "}", "[", "0", "-", "e", "\\", "\t", ":", " "),
  );
  const isJson = (text: string): boolean => {
    try {
      JSON.parse(text);
      return true;
    } catch {
      return false;
    }
  };
  await fc.assert(
    fc.property(documents, ([json, place, removed, added]) => {
      const at = place % (json.length + 1);
      const text = json.slice(0, at) + added + json.slice(at + removed);
      expect([text, findJsonFault(text) === undefined]).toEqual([text, isJson(text)]);
    }),
    { numRuns: 3_000 },
  );
});

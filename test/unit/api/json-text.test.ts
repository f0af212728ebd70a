import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { AnyJson, jsonText, printJson } from "../../../src/api/json-text.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const printed = (value: unknown): string => new TextDecoder().decode(printJson(value));

describe("jsonText", () => {
  test.each(['{"a": 1}', "[]", '"x"', "7", "null", " true\n", '"\\ud800"', "1E400"])("keeps %s verbatim", (text) => {
    expect<unknown>(jsonText(bytes(text))?.bytes).toEqual(bytes(text));
  });

  test.each([
    ["nothing", bytes("")],
    ["half a document", bytes('{"a":')],
    ["two documents", bytes("1 2")],
    ["a comment", bytes("/**/1")],
    ["invalid UTF-8", Uint8Array.of(0x22, 0xff, 0x22)],
    ["a byte order mark, which would be invalid inside a reply", bytes("\ufeff{}")],
  ])("refuses %s", (_case, text) => {
    expect(jsonText(text)).toBeUndefined();
  });
});

describe("printJson", () => {
  test("copies JsonText verbatim and serializes the rest", () => {
    const data = jsonText(bytes('{ "n": 12345678901234567890 }'));
    const value = { a: "ü", data, list: [data, 1, null, { data }], gone: undefined, empty: {}, none: [] };
    expect(printed(value)).toBe(
      '{"a":"ü","data":{ "n": 12345678901234567890 },"list":[{ "n": 12345678901234567890 },1,null,' +
        '{"data":{ "n": 12345678901234567890 }}],"empty":{},"none":[]}',
    );
  });

  test("matches JSON.stringify for values without JsonText", async () => {
    await fc.assert(fc.property(fc.jsonValue(), (value) => expect(printed(value)).toBe(JSON.stringify(value))));
  });
});

test("AnyJson accepts a parsed value and rejects a missing one", () => {
  expect(new TextDecoder().decode(AnyJson.parse({ a: [1] }).bytes)).toBe('{"a":[1]}');
  expect(new TextDecoder().decode(AnyJson.parse(null).bytes)).toBe("null");
  expect(AnyJson.safeParse(undefined).success).toBe(false);
});

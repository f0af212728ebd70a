import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { isSameJson, parseExactly } from "../../../../src/api/text/exact-json.ts";

describe("parseExactly", () => {
  test.each([
    "12345678901234567890",
    "-0.12345678901234567890123",
    "1e999",
    "100000000000000000001",
    "9007199254740993",
  ])("keeps %s as it is written", (number) => {
    expect(JSON.stringify(parseExactly(`{"a":[${number}]}`))).toBe(`{"a":[${number}]}`);
  });

  test("returns plain numbers when they fit a double", () => {
    expect(
      parseExactly("[1.0, 1e2, 0.1, -0, 1e21, 1.7976931348623157e308, 5e-324, 0e9, 12345678901234567000]"),
    ).toEqual([...[1, 100, 0.1, -0, 1e21, Number.MAX_VALUE, 5e-324, 0, 12345678901234567000]]);
  });

  test("matches JSON.parse on any output of JSON.stringify", async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), (value) =>
        expect(parseExactly(JSON.stringify(value))).toEqual(JSON.parse(JSON.stringify(value))),
      ),
    );
  });
});

describe("isSameJson", () => {
  const same = (copy: string, original: string) => isSameJson(parseExactly(copy), parseExactly(original));

  test.each([
    ['{"a":1,"b":[{"c":null,"d":"x"}]}', '{ "b": [{"d":"x","c":null}], "a": 1.0 }'],
    ["12345678901234567000", "12345678901234567890"],
    ["12345678901234567890.0", "12345678901234567890"],
    ["[1e2, 0.5]", "[100, 5e-1]"],
    ["[null, 1.7976931348623157e+308]", "[1e999, 1e999]"],
  ])("treats %s as equal to %s", (copy, original) => {
    expect(same(copy, original)).toBe(true);
  });

  test.each([
    ["12345678901234567891", "12345678901234567890"],
    ["12345678901234567890", "12345678901234567000"],
    ["12345678901234569000", "12345678901234567890"],
    ['{"a":1}', '{"a":1,"b":null}'],
    ['{"a":1,"b":null}', '{"a":1}'],
    ['{"b":1}', '{"a":1}'],
    ["[1,2]", "[2,1]"],
    ["[]", "{}"],
    ["null", "{}"],
    ['"1"', "1"],
    ["null", "0"],
  ])("distinguishes %s from %s", (copy, original) => {
    expect(same(copy, original)).toBe(false);
  });
});

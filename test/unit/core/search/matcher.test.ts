import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { ContentFilter } from "../../../../src/core/search/fields.ts";
import { Matcher } from "../../../../src/core/search/matcher.ts";
import { bytes, NO_CONDITIONS } from "../../../support/jobs/test-table.ts";
import { variedSeeds } from "../../../support/seed.ts";

const matcher = (filter: Partial<ContentFilter>) => new Matcher({ ...NO_CONDITIONS, ...filter });

describe("a text", () => {
  test.each([
    ["ANI@example", '{"to":"ani@Example.com"}', true],
    ['"to":"ani"', '{"to":"ani"}', true],
    ['"to": "ani"', '{"to":"ani"}', true],
    ['"id":7', '{"id": 7}', true],
    ['"n": 12345678,   "tags": [     "a"', '{"n":12345678,"tags":["a"]}', true],
    ['"say": "\\"hi\\""', '{"say":"\\"hi\\""}', true],
    ['"to": "ani"', '{"to":"budi","cc":"ani"}', false],
    ["a, b", '"a,b"', false],
    ["josé", '"JOS\\u00c9"', true],
    ["😀", '"\\ud83d\\ude00"', true],
    ["a&b", '"a\\u0026b"', true],
    ["https://a.b/c", '"https:\\/\\/a.b\\/c"', true],
    ['say "hi"', '"say \\"hi\\""', true],
    ['say \\"hi\\"', '"say \\"hi\\""', true],
    ["C:\\temp", '"C:\\\\temp"', true],
    ["ΟΔΟΣ", '"οδοστρωμα"', true],
    ["İzmir", '"İzmir"', true],
    ["a very long text that differs at its END", '"a very long text that differs at its end"', true],
    ["a very long text that differs at its end", '"a very long text that differs at its tail"', false],
    ["test", '"\\test"', false],
    ["00e9", '"\\u00e9"', false],
    ["a.c", '"abc"', false],
  ])("%s in %s: %p", (text, json, expected) => {
    expect(matcher({ text }).matchesData(bytes(json))).toBe(expected);
  });

  test.each(variedSeeds(0, 1))("is found however JSON escapes it (seed %d)", async (seed) => {
    const escaped = (text: string) =>
      text.replaceAll(/[^]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
    const texts = fc.string({ unit: "grapheme", minLength: 1 });
    const property = fc.property(texts, fc.string(), fc.boolean(), (text, around, isEscaped) => {
      const whole = around + text + around;
      return matcher({ text }).matchesData(bytes(isEscaped ? `"${escaped(whole)}"` : JSON.stringify(whole)));
    });
    await fc.assert(property, { seed, numRuns: 2_000 });
  });
});

test.each([
  ["a.b", "7", '{"a":{"b":7}}', true],
  ["a.b", "7", '{"a":{"b":"7"}}', true],
  ["a.b", "7", '{"a":{"b":7.0}}', true],
  ["a.b", "7", '{"a":{"b":77},"b":7}', false],
  ["a", "19.90", '{"a":19.9}', true],
  ["a", "10.0", '{"a":10}', true],
  ["a", "15000000", '{"a":1.5E7}', true],
  ["a", "1.5E7", '{"a":15000000}', true],
  ["a", "1.5E7", '{"a":"1.5E7"}', true],
  ["a", "1.5E7", '{"a":1.5E6}', false],
  ["a", "0.00005", '{"a":5e-05}', true],
  ["a", "5e-05", '{"a":0.000050}', true],
  ["a", "-123.4", '{"a":-12.34e+1}', true],
  ["a", "-0", '{"a":0.0}', true],
  ["a", "19.9", '{"a":19.899999999999999}', true],
  ["a", "1", '{"a":0.99999999999999999}', true],
  ["a", "1e21", '{"a":1000000000000000000000}', true],
  ["a", "1234567890123456789", '{"a":1.234567890123456789E18}', true],
  ["a", "1234567890123456789", '{"a":1.234567890123456788E18}', false],
  ["a", "1e400", '{"a":10e399}', true],
  ["a", "1e400", '{"a":1e401}', false],
  ["a", "7", '{"a":"\\u0037"}', true],
  ["a", "1.10", '{"a":"1.1"}', false],
  ["a", "007", '{"a":7,"b":"007"}', false],
  ["a", "Ani", '{"a":"ani"}', false],
  ["a", "é", '{"a":"\\u00e9"}', true],
  ["a", "", '{"a":""}', true],
  ["a", "", '{"a":0}', false],
  ["a", "null", '{"a":null}', true],
  ["a", "null", '{"b":null}', false],
  ["a", "true", '{"a":true}', true],
  ["tags", "x", '{"tags":["w","x"]}', true],
  ["items.sku", "x", '{"items":[{"sku":"w"},{"sku":"x"}]}', true],
  ["items.0.sku", "x", '{"items":[{"sku":"w"},{"sku":"x"}]}', false],
  ["id", "1234567890123456789", '{"id":1234567890123456789}', true],
  ["id", "1234567890123456788", '{"id":1234567890123456789,"prev":1234567890123456788}', false],
  ["constructor.name", "Object", '{"a":"Object"}', false],
  ["a", "7", "7 is not JSON", false],
])("the field %s is %p in %s: %p", (path, value, json, expected) => {
  expect(matcher({ field: { path, value } }).matchesData(bytes(json))).toBe(expected);
});

describe("an error", () => {
  test("is found by a part of its text or of its group", () => {
    expect(matcher({ error: "ANI@" }).matchesError("No mailbox ani@example.com")).toBe(true);
    expect(matcher({ error: "mailbox <email>" }).matchesError("No mailbox ani@example.com")).toBe(true);
  });

  test("is found by text that spans its lines", () => {
    expect(matcher({ error: "call: Unique" }).matchesError("Invalid call:\n\n  Unique constraint")).toBe(true);
  });

  test("is not found in a job that has never failed", () => {
    expect(matcher({ errorGroup: "" }).matchesError(undefined)).toBe(false);
  });
});

test.each(variedSeeds(0, 1))("a number matches in each of its spellings (seed %d)", async (seed) => {
  const spellings = (number: number): string[] => [
    String(number),
    number.toExponential().toUpperCase(),
    number.toPrecision(17),
  ];
  const property = fc.property(fc.double({ min: -1e15, max: 1e15, noNaN: true }), (number) =>
    spellings(number).every((value) =>
      spellings(number).every((stored) =>
        matcher({ field: { path: "a", value } }).matchesData(bytes(`{"a":${stored}}`)),
      ),
    ),
  );
  await fc.assert(property, { seed, numRuns: 500 });
});

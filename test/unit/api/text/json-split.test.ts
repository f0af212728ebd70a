/** The scanner and its users, with `JSON.parse` as the reference. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { checkJson } from "../../../../src/api/json-text.ts";
import { memberSlices } from "../../../../src/api/text/json-slices.ts";
import { type JsonPlaces, JsonSplit } from "../../../../src/api/text/json-split.ts";
import { checkBounds, isObject, readJson, scanJson } from "../../../../src/api/text/json.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";

const RUNS = { seed: 89, numRuns: 2_000 };
const PLACES: JsonPlaces = { data: true, list: { data: true } };
const bytes = (text: string): Uint8Array => Buffer.from(text);
const textOf = (slice: Uint8Array): string => Buffer.from(slice).toString();
const wrap = (body: Uint8Array) => ({ body: JSON.parse(textOf(body)) as unknown });

/** Wraps the bodies of a parsed value. */
function wrapped(value: unknown, places: JsonPlaces | true | undefined): unknown {
  if (typeof places !== "object") return places ? { body: value } : value;
  const known = new Map(Object.entries(places));
  const inObject = (each: unknown) =>
    isObject(each)
      ? Object.fromEntries(Object.entries(each).map(([name, member]) => [name, wrapped(member, known.get(name))]))
      : each;
  return Array.isArray(value) ? value.map(inObject) : inObject(value);
}

function outcome(read: () => unknown, shown: "message" | "name" = "message"): string {
  try {
    return JSON.stringify(read());
  } catch (error) {
    return `throws ${(error as Error)[shown]}`;
  }
}

function expectSameAsParser(json: Uint8Array): void {
  expect(outcome(() => scanJson(json, PLACES).parse(wrap))).toBe(outcome(() => wrapped(readJson(json).value, PLACES)));
  expect(outcome(() => Boolean(scanJson(json)))).toBe(outcome(() => Boolean(readJson(json))));
}

const space = fc.constantFrom("", "", "", " ", "\r\n\t");
const spaced = (text: fc.Arbitrary<string>) => fc.tuple(space, text, space).map((parts) => parts.join(""));
const listOf = (item: fc.Arbitrary<string>) => spaced(fc.array(item, { maxLength: 4 }).map((items) => items.join()));
const names = fc.constantFrom(
  "data",
  "data",
  "list",
  "d\\u0061ta",
  "\\u006cist",
  "dat",
  "datas",
  'data\\"',
  "",
  "7",
  "__proto__",
);
const { value: values, object: objects } = fc.letrec<{ value: string; object: string }>((tie) => ({
  object: listOf(fc.tuple(spaced(names.map((name) => `"${name}"`)), tie("value")).map((pair) => pair.join(":"))).map(
    (text) => `{${text}}`,
  ),
  value: spaced(
    fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(
        "true",
        "false",
        "null",
        "0",
        "-0.50",
        "1E+9",
        "2e-3",
        '"\\\\"',
        '"}\\"]\\/\\uD83d"',
        `"${"é#".repeat(50)}"`,
      ),
      fc.json({ maxDepth: 1, stringUnit: "binary" }),
      tie("object"),
      listOf(tie("value")).map((text) => `[${text}]`),
    ),
  ),
}));

/** The text with up to two bytes inserted, replaced or removed. */
function damaged(texts: fc.Arbitrary<string>): fc.Arbitrary<Uint8Array> {
  const byte = fc.oneof(fc.constantFrom(...bytes('{}[]",:\\0-.e ')), fc.nat(255));
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(1), fc.array(byte, { maxLength: 1 })), { maxLength: 2 });
  return fc.tuple(texts, edits).map(([text, changes]) => {
    const all = [...bytes(text)];
    for (const [at, removed, added] of changes) all.splice(at % (all.length + 1), removed, ...added);
    return Uint8Array.from(all);
  });
}

test("a document has the parser's value or the parser's error", async () => {
  await fc.assert(fc.property(damaged(fc.oneof(objects, values)), expectSameAsParser), RUNS);
});

test("every byte at every position, and every truncation, is judged as the parser judges it", () => {
  const sample = '{"data":[-10.5e+3,{"a":true},"abcdé\\n\\u00aF"],"":"z"}';
  for (let at = 0; at < bytes(sample).length; at++) {
    expectSameAsParser(bytes(sample).subarray(0, at));
    for (let byte = 0; byte < 256; byte++) expectSameAsParser(bytes(sample).with(at, byte));
  }
});

test("a frame has bodies only in the calls that have places", async () => {
  const name = spaced(fc.constantFrom('"put"', '"p\\u0075t"', '"get"', "200"));
  const call = fc
    .tuple(fc.nat(), name, spaced(objects), fc.array(values, { maxLength: 1 }))
    .map((parts) => `[${parts.flat().join()}]`);
  const placesOf = (_: unknown, second: unknown) => (second === "put" || second === 200 ? PLACES : undefined);
  const inCall = (each: unknown) =>
    Array.isArray(each) && each.length > 2 ? each.with(2, wrapped(each[2], placesOf(each[0], each[1]))) : each;
  const inFrame = (frame: unknown) => (Array.isArray(frame) ? frame.map(inCall) : frame);
  await fc.assert(
    fc.property(damaged(listOf(fc.oneof(call, values)).map((text) => `[${text}]`)).map(textOf), (text) => {
      expect(outcome(() => JsonSplit.frame(bytes(text), placesOf).parse(wrap), "name")).toBe(
        outcome(() => inFrame(JSON.parse(text)), "name"),
      );
    }),
    RUNS,
  );
});

test("bodies keep their text, however many there are", () => {
  const list = Array.from({ length: 600 }, (_, n) => ({ data: n % 2 ? "1" : `[ 12345678901234567890${n}, 1.50 ]` }));
  const json = bytes(`{"list":[${list.map(({ data }) => `{"data": ${data}\n}`).join()}]}`);
  expect(JsonSplit.document(json, PLACES).parse(textOf)).toEqual({ list });
});

test("the bounds apply to the whole document, and come before other errors", () => {
  for (const over of [0, 1]) {
    const depth = limits.maxJsonDepth - 3 + over;
    const wide = `{${'"a":1,'.repeat(limits.maxJsonFields - 1 + over)}"data":1}`;
    for (const text of [`{"list":[{"data":${"[".repeat(depth)}${"]".repeat(depth)}}]}`, wide, `{"data":${wide}}`]) {
      expect(outcome(() => Boolean(scanJson(bytes(text), PLACES)))).toMatch(over ? /more than/ : /true/);
      expectSameAsParser(bytes(text));
      expectSameAsParser(bytes(`${text}x`));
    }
  }
});

test("the slices of an object parse to its members", async () => {
  await fc.assert(
    fc.property(spaced(objects), (text) => {
      const members = [...memberSlices(bytes(text))].map(([name, slice]) => [name, wrap(slice).body]);
      expect(JSON.stringify(Object.fromEntries(members))).toBe(JSON.stringify(JSON.parse(text)));
    }),
    RUNS,
  );
});

test("checked JSON never begins with a byte order mark", () => {
  expect(textOf(checkJson(bytes("\ufeff[1]")))).toBe("[1]");
  expect(() => checkJson(bytes("\ufeff\ufeff[1]"))).toThrow("is not JSON");
});

test("a scan gives up at the limit on nesting, however long the document is", () => {
  expect(() => JsonSplit.document(bytes("[".repeat(100_000)), undefined, 1_000)).toThrow("at byte 1000.");
  const nested = (depth: number) => bytes("[".repeat(depth) + "]".repeat(depth));
  expect(() => scanJson(nested(limits.maxJsonDepth))).not.toThrow();
  expect(() => scanJson(nested(limits.maxJsonDepth + 1))).toThrow("has more than 1000 levels of nesting");
});

test("the bounds count no bracket inside a string, and every one after it", async () => {
  const parts = fc.array(
    fc.oneof(
      fc.constantFrom('"', "\\", "[["),
      fc.nat(70).map((length) => "x".repeat(length)),
    ),
  );
  await fc.assert(
    fc.property(parts, (all) => {
      const check = (rest: string) => () =>
        checkBounds(bytes(`[${JSON.stringify(all.join(""))}${rest}]`), { maxDepth: 1, maxFields: 1 });
      expect(check("")).not.toThrow();
      expect(check(",[]")).toThrow("nesting");
    }),
    RUNS,
  );
});

import { expect, test } from "bun:test";
import { cacheDirectives, deltaSeconds } from "../../../../src/api/text/cache-control.ts";

test.each<[string, Record<string, string | undefined>]>([
  ["", {}],
  [" , ,", {}],
  ["no-store", { "no-store": undefined }],
  ["Public,MAX-AGE=60", { public: undefined, "max-age": "60" }],
  ['max-age="60" , s-maxage=5', { "max-age": "60", "s-maxage": "5" }],
  ["max-age=1, max-age=2", { "max-age": "1" }],
  ['private="set-cookie, x", no-cache', { private: "set-cookie, x", "no-cache": undefined }],
  ['a="\\"max-age=1, ", b', { a: '"max-age=1, ', b: undefined }],
  ['a="max-age=1, b', { a: "" }],
  ["x-max-age=5", { "x-max-age": "5" }],
  ["max-age = 60, max-stale=", { "max-age": "", "max-stale": "" }],
  ["=5", {}],
])("%p has the directives %p", (field, directives) => {
  expect(Object.fromEntries(cacheDirectives(field))).toEqual(directives);
});

test("deltaSeconds accepts only integers and clamps large ones", () => {
  const texts = ["0", "60", "007", "4294967296", "9".repeat(400), "", "-5", "1.5", "1e3", " 1", undefined];
  const [a, b, c, d, e, ...others] = texts.map(deltaSeconds);
  expect([a, b, c, d, e]).toEqual([0, 60, 7, 2 ** 31, 2 ** 31]);
  expect(others).toEqual(others.map(() => undefined));
});

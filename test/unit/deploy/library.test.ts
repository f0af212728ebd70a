import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { clientFiles } from "../../../deploy/build/describe-client.ts";
import { fromHex, groupBy, toHex } from "../../../src/core/kernel/portable.ts";
import { nextInstantOf } from "../../../src/node/server/features/queues/schedules/next-instant.ts";
import { base64UrlOf } from "../../../src/api/text/base64.ts";

test("src/library/client/api is what `npm run openapi` generates", () => {
  for (const [path, text] of clientFiles()) expect(readFileSync(path, "utf8"), path).toBe(text);
});

/** Hides a built-in that Node 20 lacks. */
function without(owner: object, name: string): Disposable {
  const builtIn: unknown = Reflect.get(owner, name);
  Object.assign(owner, { [name]: undefined });
  return { [Symbol.dispose]: () => void Object.assign(owner, { [name]: builtIn }) };
}

test("encoding and grouping give the same results without the built-ins", () => {
  const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
  const hex = bytes.toHex();
  const base64 = base64UrlOf(bytes.subarray(2));
  using _toHex = without(Uint8Array.prototype, "toHex");
  using _toBase64 = without(Uint8Array.prototype, "toBase64");
  using _fromHex = without(Uint8Array, "fromHex");
  expect(toHex(bytes)).toBe(hex);
  for (const text of [hex, hex.toUpperCase()]) expect(fromHex(text)).toEqual(bytes);
  for (const text of ["0", "0g"]) expect(() => fromHex(text)).toThrow(SyntaxError);
  expect(base64UrlOf(bytes.subarray(2))).toBe(base64);
  expect(groupBy(bytes, (byte) => byte % 3)).toEqual(Map.groupBy(bytes, (byte) => byte % 3));
});

test.each([
  ["Europe/Berlin", "2026-03-28"],
  ["Europe/Berlin", "2026-10-24"],
  ["America/St_Johns", "2026-03-07"],
  ["Australia/Lord_Howe", "2026-04-03"],
  ["Pacific/Apia", "2011-12-29"],
  ["UTC", "2026-01-01"],
  ["-05:30", "2026-01-01"],
])("a schedule in %s from %s fires at the same instants without Temporal", (zone, from) => {
  const instants = (): number[][] =>
    ["30 2 * * *", "45 * * * *", "0,30 1,2 * * 0", "0 0 1 * *"].map((cron) => {
      const next = nextInstantOf(cron, zone);
      let atMs = Date.parse(from);
      return Array.from({ length: 50 }, () => (atMs = next(atMs)!));
    });
  const expected = instants();
  using _temporal = without(globalThis, "Temporal");
  expect(instants()).toEqual(expected);
});

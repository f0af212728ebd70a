import { expect, spyOn, test } from "bun:test";
import { readFileSync } from "node:fs";
import { clientFiles } from "../../../deploy/build/describe-client.ts";
import { appendByte, appendHex, Bytes, fromHex, groupBy, instantAt } from "../../../deploy/build/npm/substitutes.ts";
import { nextInstantOf } from "../../../src/server/queues/schedules/next-instant.ts";

test("src/client/api is what `npm run openapi` generates", () => {
  for (const [path, text] of clientFiles()) expect(readFileSync(path, "utf8"), path).toBe(text);
});

test("the substitutes for encoding and grouping agree with the built-ins", () => {
  const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
  expect(bytes.reduce(appendHex, "")).toBe(bytes.toHex());
  expect(fromHex(bytes.toHex())).toEqual(bytes);
  for (const text of ["0", "0g"]) expect(() => fromHex(text)).toThrow(SyntaxError);
  for (const options of [undefined, { alphabet: "base64url", omitPadding: true }] as const) {
    expect(bytes.reduce(appendByte, new Bytes()).toBase64(options)).toBe(bytes.toBase64(options));
  }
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
  using substitute = spyOn(Temporal.Instant, "fromEpochMilliseconds");
  substitute.mockImplementation(instantAt as typeof Temporal.Instant.fromEpochMilliseconds);
  expect(instants()).toEqual(expected);
  expect(substitute).toHaveBeenCalled();
});

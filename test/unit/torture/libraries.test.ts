import { expect, test } from "bun:test";
import { checkLibraries } from "../../torture/checks/libraries.ts";
import type { HistoryRecord, LibraryRecord } from "../../torture/history.ts";

function rules(...events: Partial<LibraryRecord>[]): string[] {
  const records = events.map((event, n) => ({ type: "library", n, client: "Python", name: "a", to_us: 0, ...event }));
  const end = { type: "end", n: events.length, healed_us: 0, at_us: 0 };
  return checkLibraries({ records: [...records, end] as HistoryRecord[] }).map(({ rule }) => rule);
}

const held = (token: number, granted_us: number, held_us: number, shared = false) =>
  ({ event: "held", token, granted_us, held_us, shared }) as const;

test("holds may follow each other, be shared, or be lost before they are used", () => {
  expect(rules(held(2, 20, 30, true), held(2, 25, 40, true), held(1, 0, 20), held(3, 90, 0), held(4, 50, 60))).toEqual(
    [],
  );
});

test("a hold that outlasts a later grant, or shares an exclusive token, is a violation", () => {
  const rule = "a client holds a lock only until its successor gets it";
  expect(rules(held(1, 0, 50), held(2, 60, 0), held(3, 40, 0))).toEqual([rule]);
  expect(rules(held(1, 0, 10), held(1, 20, 30, true))).toEqual([rule]);
});

test("a claim has one winner, and a confirmed message is handled under one id", () => {
  expect(rules({ event: "claimed" }, { event: "claimed", name: "b" })).toEqual([]);
  expect(rules({ event: "claimed" }, { event: "claimed" })).toEqual(["a claim has one winner"]);
  expect(rules({ event: "published" })).toEqual(["a worker gets every confirmed message"]);
  expect(rules({ event: "published" }, { event: "handled", id: "1" }, { event: "handled", id: "1" })).toEqual([]);
  expect(rules({ event: "handled", id: "1" }, { event: "handled", id: "2" })).toEqual([
    "a client publishes a message once",
  ]);
});

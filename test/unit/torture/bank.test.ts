import { describe, expect, test } from "bun:test";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { checkBank } from "../../torture/checks/stores/bank.ts";
import type { BooksRecord, HistoryRecord } from "../../torture/history.ts";
import {
  ACCOUNTS,
  BANK,
  EVENTS,
  OPENING_BALANCE,
  RECEIPTS,
  TOTAL,
  totalOf,
  transferOf,
} from "../../torture/workload/stores/plan.ts";

// Ten transfers are ordered. Transfer N has the version 10 × N, and is confirmed at N µs. The tenth has an event and a job.
type Step = Partial<HistoryRecord>;
const TEN = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];

function entriesAfter(numbers: readonly number[], ordered = 10): BooksRecord["entries"] {
  const entries: Record<string, BooksRecord["entries"][string]> = { ordered: { value: ordered, version: 1 } };
  const add = (key: string, by: number, version: number) =>
    (entries[key] = { value: (entries[key]?.value ?? 0) + by, version });
  for (const key of ACCOUNTS) add(key, OPENING_BALANCE, 1);
  for (const number of numbers) {
    const { from, to, amount } = transferOf(number);
    add(from, -amount, 10 * number);
    add(to, amount, 10 * number);
    add(`applied:${number}`, 1, 10 * number);
  }
  return entries;
}

const effects = { receipt: TEN, event: [10], job: [10] };
const books = (more: Partial<BooksRecord> = {}): Step => ({
  type: "books",
  entries: entriesAfter(TEN),
  effects,
  copies: [],
  ...more,
});
const nine = (ordered: number) =>
  books({ entries: entriesAfter(TEN.slice(0, 9), ordered), effects: { receipt: TEN.slice(0, 9), event: [], job: [] } });
const committed = (number: number, more = {}): Step => ({
  type: "commit",
  kind: "transfer",
  number,
  version: 10 * number,
  to_us: number,
  ...more,
});
const restored = (backup_us: number): Step => ({ type: "restored", backup_us });

function found(...steps: readonly Step[]): string[] {
  const records = steps.map((step, n) => ({ n, ...step })) as HistoryRecord[];
  return [...new Set(checkBank({ records }).map(({ rule }) => rule))];
}

test.each([RECEIPTS, EVENTS, "bull"])("the target %s is in another shard than the store", (target) => {
  expect(shardOf(target, 8)).not.toBe(shardOf(BANK, 8));
});

describe("a transfer", () => {
  test("that is applied once passes, whether it was confirmed or not", () => {
    expect(found(committed(1), committed(10), books())).toEqual([]);
  });

  test("is not applied twice", () => {
    expect(found(committed(3), books({ entries: entriesAfter([...TEN, 3]) }))).toEqual([
      "S3 a transfer takes effect once",
    ]);
  });

  test("is not lost", () => {
    expect(found(nine(10))).toEqual(["S3 no transfer is lost"]);
  });

  test("has an order", () => {
    expect(found(nine(8))).toEqual(["S1 a transaction is whole"]);
  });

  test("changes both accounts", () => {
    const entries = { ...entriesAfter(TEN), [transferOf(1).to]: { value: -1, version: 1 } };
    expect(found(books({ entries }))).toEqual(["S1 a transaction is whole"]);
  });

  test("keeps the version that was confirmed", () => {
    expect(found(committed(3, { version: 25 }), books())).toEqual(["a confirmed transaction stays"]);
  });

  test("shares its version with no other", () => {
    expect(found(committed(1), committed(2, { version: 10 }))).toEqual(["a version never repeats"]);
  });
});

describe("an order", () => {
  test("stays once it is confirmed", () => {
    expect(found(committed(10, { kind: "order" }), nine(9))).toEqual(["a confirmed transaction stays"]);
  });

  test("that is repeated has the version of the first", () => {
    expect(found(committed(10, { kind: "order" }), committed(10, { kind: "order" }))).toEqual([]);
  });
});

describe("an effect", () => {
  const withEffects = (changed: Partial<typeof effects>) => found(books({ effects: { ...effects, ...changed } }));

  test.each(["receipt", "event", "job"] as const)("of the kind %s is not lost", (kind) => {
    expect(withEffects({ [kind]: effects[kind].slice(1) })).toEqual(["S4 no effect is lost"]);
  });

  test("enters once", () => {
    expect(withEffects({ receipt: [...TEN, 4] })).toEqual(["S4 an effect enters its target once"]);
  });

  test("is not overtaken", () => {
    expect(withEffects({ receipt: [2, 1, ...TEN.slice(2)] })).toEqual(["S4 effects keep the order of their commits"]);
  });

  test("has a commit", () => {
    expect(withEffects({ job: [10, 20] })).toEqual(["S1 a transaction is whole"]);
  });
});

describe("the total", () => {
  test("passes while it is unchanged", () => {
    expect(found({ type: "total", total: TOTAL }, { type: "total", listener: "l", total: TOTAL })).toEqual([]);
  });

  test("never changes in a read", () => {
    expect(found({ type: "total", total: TOTAL - 1 })).toEqual(["S1 the total never changes"]);
  });

  test("never changes in a listener's copy", () => {
    expect(found({ type: "total", listener: "l", total: TOTAL + 1 })).toEqual([
      "S5 a listener sees whole transactions",
    ]);
  });

  test("is wrong if an account is missing", () => {
    expect(totalOf([TOTAL, undefined])).not.toBe(TOTAL);
  });
});

describe("a listener's copy", () => {
  const withCopy = (values: Record<string, number>) =>
    found(books({ copies: [{ listener: "l", prefix: "applied:1", values }] }));

  test("passes with the keys of its prefix", () => {
    expect(withCopy({ "applied:1": 1, "applied:10": 1 })).toEqual([]);
  });

  test.each([
    ["lacks no key", { "applied:1": 1 }],
    ["has no other value", { "applied:1": 1, "applied:10": 2 }],
    ["has no deleted key", { "applied:1": 1, "applied:10": 1, "applied:11": 1 }],
    ["has no key outside its prefix", { "applied:1": 1, "applied:10": 1, "applied:2": 1 }],
  ])("%s", (_, values) => {
    expect(withCopy(values)).toEqual(["S5 a listener's copy ends equal to the store"]);
  });
});

describe("a restore", () => {
  test("may discard what was confirmed after the backup was requested", () => {
    expect(found(committed(10), books(), restored(9), nine(9))).toEqual([]);
  });

  test("keeps what was confirmed before", () => {
    expect(found(committed(10), books(), restored(11), nine(9))).toEqual(["a confirmed transaction stays"]);
  });

  test("does not issue a discarded version again", () => {
    expect(found(committed(10), restored(9), committed(10))).toEqual(["a version never repeats"]);
  });
});

import { expect, test } from "bun:test";
import { checkLinearizability } from "../../torture/checks/linearizability.ts";
import type { KeyAnswer, KeyCall, KeyRecord } from "../../torture/history.ts";

/** The Nth call begins at 10 × N, and lasts 5 unless it says otherwise. */
type Call = readonly [input: KeyCall, output: KeyAnswer | undefined, lastsUs?: number];

const set = (value: number, version?: number, lastsUs = 5): Call => [
  { call: "set", value },
  version === undefined ? undefined : { version },
  lastsUs,
];
const setIf = (if_version: number, output: KeyAnswer): Call => [{ call: "set", value: 7, if_version }, output];
const read = (value: number, version: number): Call => [{ call: "read" }, { value, version }];
const missed: Call = [{ call: "read" }, {}];
const increment = (value?: number): Call => [{ call: "increment", by: 1 }, value === undefined ? undefined : { value }];
const deleted = (existed: boolean): Call => [{ call: "delete" }, { existed }];
const MISMATCH = { is_mismatch: true } as const;

function found(calls: readonly Call[]): string[] {
  const records = calls.map(([input, output, lastsUs = 5], n): KeyRecord => {
    return { type: "key", n, key: "k", input, ...(output && { output }), from_us: 10 * n, to_us: 10 * n + lastsUs };
  });
  return checkLinearizability(records).map(({ rule }) => rule);
}

test.each<[string, Call[]]>([
  [
    "calls in turn",
    [missed, set(1, 10), read(1, 10), increment(2), read(2, 11), deleted(true), deleted(false), increment(1)],
  ],
  [
    "conditions that hold and fail",
    [setIf(0, { version: 10 }), setIf(0, MISMATCH), setIf(10, { version: 11 }), setIf(10, MISMATCH)],
  ],
  ["an old value during a write", [set(1, 10), set(2, 20, 50), read(1, 10), read(2, 20)]],
  ["an uncertain write that takes effect late", [set(1), set(2, 20), read(1, 30)]],
  ["an uncertain write that takes no effect", [set(1), missed]],
])("a key's history with %s is linearizable", (_, calls) => {
  expect(found(calls)).toEqual([]);
});

test.each<[string, Call[]]>([
  ["a stale read", [set(1, 10), set(2, 20), read(1, 10)]],
  ["an old value after the new one", [set(1, 10), set(2, 20, 50), read(2, 20), read(1, 10)]],
  ["a lost write", [set(1, 10), missed]],
  ["a deleted value that returns", [set(1, 10), deleted(true), read(1, 10)]],
  ["a delete that misses the key", [set(1, 10), deleted(false)]],
  ["a value with two versions", [set(1, 10), read(1, 11)]],
  ["a version that falls", [set(1, 10), deleted(true), set(2, 9)]],
  ["an increment that keeps the version", [set(1, 10), increment(2), read(2, 10)]],
  ["a lost increment", [increment(1), increment(1)]],
  ["an uncertain increment that counts twice", [increment(), increment(3)]],
  ["two winners of one condition", [set(1, 10), setIf(10, { version: 11 }), setIf(10, { version: 12 })]],
  ["a true condition that fails", [set(1, 10), setIf(10, MISMATCH)]],
])("a key's history with %s is not linearizable", (_, calls) => {
  expect(found(calls)).toEqual(["histories are linearizable"]);
});

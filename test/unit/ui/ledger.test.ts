import { expect, test } from "bun:test";
import type { Caller } from "../../../src/library/client/caller.ts";
import { MufakatError } from "../../../src/library/client/errors.ts";
import { RawJson } from "../../../src/library/client/json.ts";
import { entryNumberOf, type EntryQuery, findEntries } from "../../../src/ui/data/ledger.ts";

/** Every even entry anchors an audit log, and entry 7 only looks like one. The entries up to `lostTo` are lost. */
function ledgerOf(last: number, lostTo = 0): Caller {
  const entry = (sequence: number) => ({
    sequence,
    public_key: sequence % 2 === 0 ? "node" : "client",
    operation: new RawJson(sequence % 2 === 0 || sequence === 7 ? '{"audit":{}}' : `{"invoice":"${sequence}"}`),
  });
  const call = async (name: string, { from, limit }: { from: number; limit: number }) => {
    if (name === "ledger.validators") return { validators: [{ public_key: "node" }] };
    if (from <= lostTo) throw new MufakatError("unknown_entry", "Lost.", { details: { lost_to: lostTo } });
    return { entries: Array.from({ length: Math.min(limit, last - from + 1) }, (_, at) => entry(from + at)) };
  };
  return { call } as unknown as Caller;
}

async function pagesOf(caller: Caller, query: EntryQuery): Promise<number[][]> {
  const { entries, next } = (await Array.fromAsync(findEntries(caller, query))).at(-1)!;
  const rest = next === 0 ? [] : await pagesOf(caller, { ...query, from: next });
  return [entries.map(({ sequence }) => sequence), ...rest];
}

test("the pages hold every entry once, the newest first", async () => {
  const pages = await pagesOf(ledgerOf(130), { from: 130, text: "", hasAudit: true });
  expect(pages.flat()).toEqual(Array.from({ length: 130 }, (_, at) => 130 - at));
});

test("only the validators' own audit entries are hidden", async () => {
  expect(await pagesOf(ledgerOf(9), { from: 9, text: "", hasAudit: false })).toEqual([[9, 7, 5, 3, 1]]);
});

test("lost entries are passed over", async () => {
  expect(await pagesOf(ledgerOf(9, 6), { from: 9, text: "", hasAudit: true })).toEqual([[9, 8, 7]]);
});

test("a long search ends its page, and goes on with the next", async () => {
  expect(await pagesOf(ledgerOf(10_500), { from: 10_500, text: '"invoice": "3"', hasAudit: true })).toEqual([[], [3]]);
});

test.each([
  [" 1,234 ", 1234],
  ["#7", 7],
  ['"7"', undefined],
])("the search %j names the entry %p", (typed, sequence) => {
  expect(entryNumberOf(typed)).toBe(sequence);
});

import type { Predecessor } from "./genesis.ts";

/** The numbers of a first and a last entry. The range is empty if `to` is below `from`. */
export interface EntryRange {
  readonly from: number;
  readonly to: number;
}

export function entriesOf({ genesis, ledgerEnd }: Pick<Predecessor, "genesis" | "ledgerEnd">): EntryRange {
  return { from: (genesis.sequenceBefore ?? 0) + 1, to: ledgerEnd.sequence };
}

export function hasEntries({ from, to }: EntryRange): boolean {
  return from <= to;
}

/** For example "entry 3", or "entries 1 to 8 and 12". */
export function rangesText(ranges: readonly EntryRange[]): string {
  const numbers = ranges.map(({ from, to }) => (from === to ? `${from}` : `${from} to ${to}`));
  const isSingle = ranges.length === 1 && ranges.every(({ from, to }) => from === to);
  return `${isSingle ? "entry" : "entries"} ${numbers.join(" and ")}`;
}

// This is separate from `backup-caveats.ts`, which the in-memory cluster imports. That bundle must not include
// `genesis.ts`, which uses the disk.
import { entriesOf, hasEntries, rangesText } from "../server/features/ledger/entry-range.ts";
import { type LedgerGenesis, predecessorsOf } from "../server/features/ledger/genesis.ts";

/**
 * Says which entries of earlier ledgers a backup lacks.
 * @param ledgers those in the backup, oldest first
 * @returns undefined if the backup has every ledger that the newest one continues
 */
export function whyLedgerHasGaps(ledgers: readonly LedgerGenesis[]): string | undefined {
  const newest = ledgers.at(-1);
  const gaps = (newest === undefined ? [] : predecessorsOf(newest))
    .filter(({ genesis }) => !ledgers.some(({ clusterId }) => clusterId === genesis.clusterId))
    .map(entriesOf)
    .filter(hasEntries);
  if (gaps.length === 0) return undefined;
  return `lacks the ledger's ${rangesText(gaps)}, so keep any earlier backup or export that has them`;
}

/**
 * Moves a data directory from the ledger that it currently runs to the ledger of another genesis file. A rerun
 * completes an interrupted move.
 */
import { existsSync } from "node:fs";
import type { Engine } from "../../../engine/engine.ts";
import { LEDGER_GROUP } from "../../../engine/ledger/ledger-host.ts";
import { RecordLog } from "../../../engine/ledger/record-log.ts";
import type { InspectedDirectory } from "../../../io/disk/data-directory.ts";
import { SqliteLedger } from "../../../io/sqlite/ledger.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { SegmentedLog } from "../../../../core/wal/log.ts";
import { type LedgerIdentity, type Predecessor, predecessorsOf } from "./genesis.ts";
import { isCreatedAfter } from "./key-use.ts";
import { reachesEnd } from "./ledger-copy.ts";
import { ledgerPath, notePresentLedger, presentLedger } from "./ledger-files.ts";
import { readArchive } from "./open-validator.ts";
import { sha256 } from "./sha256.ts";

type Directory = Pick<InspectedDirectory, "path" | "identity">;

/**
 * Checks, read-only, that the directory may run under the genesis.
 *
 * @returns the present ledger if the genesis continues it, or `unrelated` if new keys replace a closed ledger
 * @throws {StartError}
 */
export function checkLedger(
  { path, identity: owner }: Directory,
  identity: LedgerIdentity,
): Predecessor | "unrelated" | undefined {
  const { genesis, genesisPath } = identity;
  const present = presentLedger(path);
  if (present === undefined || present.clusterId === genesis.clusterId) return undefined;
  const continued = predecessorsOf(genesis).find((earlier) => earlier.genesis.clusterId === present.clusterId);
  if (continued !== undefined) {
    if (genesis.predecessor?.runsIn === owner.clusterId) return continued;
    throw new StartError(
      `The genesis file ${genesisPath} continues this ledger in another cluster: start with the earlier genesis file, and run "mufakat ledger continue" again.`,
    );
  }
  const isNew = present.closedAtMs > 0 && isCreatedAfter(identity, present.closedAtMs);
  if (isNew && !existsSync(ledgerPath(path, genesis.clusterId))) return "unrelated";
  throw new StartError(
    `The ledger in ${ledgerPath(path, present.clusterId)} belongs to another genesis file: use the one with the cluster id ${present.clusterId}.`,
  );
}

/**
 * Switches the data directory to the genesis file's ledger. Call this before the engine first writes to the log. The
 * earlier ledger's database is kept.
 *
 * @throws {StartError}
 */
export async function succeedLedger(
  directory: Directory,
  identity: LedgerIdentity,
  engine: Engine,
  log: SegmentedLog,
): Promise<void> {
  const earlier = checkLedger(directory, identity);
  if (earlier === undefined) return;
  if (earlier !== "unrelated") seal(directory.path, earlier, engine);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  log.forget(LEDGER_GROUP, (error) => (error === undefined ? resolve() : reject(error)));
  await promise;
  notePresentLedger(directory.path, { clusterId: identity.genesis.clusterId, closedAtMs: 0 });
}

/**
 * Moves the earlier ledger's batches after its last checkpoint from the log to its database. If this node lacks some
 * batches, it fetches them from its peers later.
 */
function seal(directory: string, { genesis, ledgerEnd }: Predecessor, engine: Engine): void {
  const store = new SqliteLedger(ledgerPath(directory, genesis.clusterId), genesis.clusterId, sha256);
  try {
    // Keeps the key from ever signing again, even if the log records are gone and the node is restarted with the
    // earlier genesis (rule P5).
    store.markSigned();
    if (store.batches === ledgerEnd.batch && reachesEnd(store, ledgerEnd)) return;
    const archive = readArchive(genesis, store, engine);
    for (const record of new RecordLog(engine.log, LEDGER_GROUP).read(sha256)) {
      if (record.type === "decided") archive.decided(record.certificate);
    }
    const { newest, lastCertified } = archive;
    if (lastCertified > ledgerEnd.batch) {
      throw new StartError(
        `This node has ${lastCertified} batches of the earlier ledger, but the new genesis keeps only ${ledgerEnd.batch}: start it with its earlier keys. ` +
          'If no node has started with the new ones, run "mufakat ledger continue" again. Otherwise save its entries with ' +
          '"mufakat ledger export", and replace it.',
      );
    }
    if (newest?.outcome.chainHash !== ledgerEnd.chainHash) return;
    const rest = Array.from({ length: ledgerEnd.batch - store.batches }, (_, i) => archive.find(store.batches + 1 + i));
    store.append(
      rest.flatMap((kept) =>
        kept?.batch === ledgerEnd.batch ? { ...kept, executed: kept.executed ?? newest } : (kept ?? []),
      ),
    );
  } finally {
    store.close();
  }
}

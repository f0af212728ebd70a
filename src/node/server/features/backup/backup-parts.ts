/** Produces the sections of a backup that follow the Raft groups' snapshots: the ledgers and the audit log. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ApiError } from "../../../../api/errors.ts";
import type { Logger } from "../../../../core/kernel/logger.ts";
import { errorCode } from "../../../../core/kernel/thrown.ts";
import type { Archive } from "../../../engine/ledger/archive.ts";
import { encodeCertificate } from "../../../engine/ledger/batch-record.ts";
import type { LedgerHost } from "../../../engine/ledger/ledger-host.ts";
import { ByteWriter } from "../../../../core/kernel/bytes.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { BackupPart } from "../../../../core/wal/backup-format.ts";
import { nodeLimits } from "../../../limits.ts";
import { fileName, fileNumbers } from "../audit/files.ts";
import type { LedgerGenesis } from "../ledger/genesis.ts";
import { encodeLoggedBatch } from "../ledger/ledger-copy.ts";
import type { PastLedgers } from "../ledger/past-ledgers.ts";

const POLL_MS = 10;

export interface LedgerSource {
  readonly genesis: LedgerGenesis;
  readonly host: LedgerHost;
  readonly past: PastLedgers | undefined;
}

/**
 * Fixes the end of the ledger at its last certified batch. The batches are read later, on demand.
 *
 * @throws {ApiError} if this node knows that it lacks entries
 */
export async function holdLedger(
  { genesis, host, past }: LedgerSource,
  log: Pick<Logger, "warn">,
): Promise<Iterable<BackupPart>> {
  const { proposed } = host.replica.progress;
  const isBehind = (): boolean => {
    const { executed, checkpoint } = host.replica;
    const unproven = executed - host.archive.lastCertified;
    return (checkpoint?.batch ?? 0) > executed || unproven > limits.checkpointEvery || past?.isFetching === true;
  };
  const untilMs = performance.now() + nodeLimits.backupLedgerMs;
  while ((isBehind() || host.archive.lastCertified < proposed) && performance.now() < untilMs) await Bun.sleep(POLL_MS);
  if (isBehind()) {
    const message =
      "This node is still fetching the ledger from the others: retry later, or use another node. If the validators " +
      'that have its entries are gone for good, remove them from the cluster, run "mufakat ledger continue", and ' +
      "restart with the new keys first.";
    throw new ApiError("backup_failed", { message, details: { reason: "ledger" } });
  }
  const { archive } = host;
  const { newest } = archive;
  const { checkpoint } = host.replica;
  return (function* () {
    for (const earlier of past?.all ?? []) {
      if (earlier.archive !== undefined) yield* ledgerParts(earlier.genesis, earlier.archive, earlier.archive.newest);
      else
        log.warn(
          {},
          `a backup lacks the entries up to ${earlier.ledgerEnd.sequence}: no node has sent them to this one`,
        );
    }
    yield* ledgerParts(genesis, archive, newest);
    if (checkpoint !== undefined) yield { kind: "checkpoint", bytes: encodeCertificate(checkpoint) };
  })();
}

function* ledgerParts(genesis: LedgerGenesis, archive: Archive, last: Archive["newest"]): Generator<BackupPart> {
  yield { kind: "genesis", bytes: Buffer.from(JSON.stringify(genesis.file)) };
  for (let batch = 1; last !== undefined && batch <= last.batch; batch++) {
    const kept = archive.find(batch);
    if (kept === undefined) throw new Error(`batch ${batch} of the ledger is missing`);
    yield {
      kind: "batch",
      bytes: encodeLoggedBatch(batch === last.batch ? { ...kept, executed: kept.executed ?? last } : kept),
    };
  }
}

/** Copies the files as they are, so that a verification finds what it would have found on the node. */
export function* auditParts(nodeId: string, folder: string): Generator<BackupPart> {
  for (const number of fileNumbers(folder)) {
    const content = readUnlessRotated(join(folder, fileName(number)));
    for (let at = 0; at < content.length; at += limits.maxSnapshotChunkBytes) {
      const writer = new ByteWriter();
      writer.string(nodeId);
      writer.varint(number);
      writer.blob(content.subarray(at, at + limits.maxSnapshotChunkBytes));
      yield { kind: "audit", bytes: writer.written() };
    }
  }
}

function readUnlessRotated(path: string): Uint8Array {
  try {
    return readFileSync(path);
  } catch (error) {
    if (errorCode(error) === "ENOENT") return new Uint8Array(0);
    throw error;
  }
}

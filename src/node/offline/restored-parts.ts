/** Verifies the ledgers of a backup, and writes them and the audit logs into a new data directory. */
import { closeSync, fsyncSync, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BatchText } from "../../api/ledger/certificate.ts";
import { decodeCertificate } from "../engine/ledger/batch-record.ts";
import { makeDirectory, RESTORED_AUDIT } from "../io/disk/data-directory.ts";
import { syncDirectory } from "../io/disk/durable-file.ts";
import { SqliteLedger } from "../io/sqlite/ledger.ts";
import { unreachable } from "../../core/kernel/assert.ts";
import { BackupError } from "../../core/wal/backup-error.ts";
import { ByteReader, DecodeError, demand } from "../../core/kernel/bytes.ts";
import { limits } from "../../core/kernel/limits.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import type { LoggedBatch } from "../../core/ledger/log-verifier.ts";
import type { ValidatorSet } from "../../core/ledger/validator-sets.ts";
import type { LedgerRecord } from "../../core/pbft/records.ts";
import type { ExecutedCertificate } from "../../core/pbft/types.ts";
import type { BackupPart } from "../../core/wal/backup-format.ts";
import { nodeLimits } from "../limits.ts";
import { AUDIT_FOLDER, fileName } from "../server/features/audit/files.ts";
import { type LedgerEnd, genesisOf, type LedgerGenesis, predecessorsOf } from "../server/features/ledger/genesis.ts";
import { decodeLoggedBatch, LedgerCopy, requireEnd } from "../server/features/ledger/ledger-copy.ts";
import { ledgerPath } from "../server/features/ledger/ledger-files.ts";
import { sha256 } from "../server/features/ledger/sha256.ts";
import { NotProvenError, valuesOf } from "../server/features/ledger/verify-text.ts";
import type { KeptLedger } from "./kept-ledger.ts";

/** The ledger of a backup, after its verification. */
export interface RestoredLedger extends KeptLedger {
  readonly genesis: LedgerGenesis;
  /** The number of its last entry. */
  readonly sequence: number;
  /** The node ids of its last validator set. */
  readonly validators: readonly string[];
}

export class RestoredParts {
  /** The nodes whose audit logs have been read. */
  readonly audited = new Set<string>();
  /** The ledgers that have been read, oldest first. */
  readonly ledgers: LedgerGenesis[] = [];
  /** Where each earlier ledger ended, by its cluster id. */
  private readonly ends = new Map<string, LedgerEnd>();
  private copy: LedgerCopy | undefined;
  private store: SqliteLedger | undefined;
  /** The newest batches of the last ledger, up to the number that can follow a stable checkpoint. */
  private tail: LoggedBatch[] = [];
  private checkpoint: ExecutedCertificate | undefined;

  /** @param directory returns the directory to write to; undefined writes nothing */
  constructor(private readonly directory?: () => string) {}

  /** @throws {BackupError} */
  take({ kind, bytes }: BackupPart): void {
    asDamage(() => {
      switch (kind) {
        case "genesis":
          return void this.begin(readEmbeddedGenesis(bytes));
        case "batch":
          return this.add(decodeLoggedBatch(bytes));
        case "checkpoint":
          this.checkpoint = decodeCertificate(bytes);
          return undefined;
        case "audit":
          return this.takeAudit(new ByteReader(bytes));
        default:
          return unreachable(kind);
      }
    });
  }

  /** Takes the output of `ledger export` in place of a backup's ledger. @throws {NotProvenError} {@link StartError} */
  async import(genesis: LedgerGenesis, exported: AsyncIterable<Uint8Array>): Promise<void> {
    if (this.copy !== undefined) throw new StartError("The backup has a ledger of its own: drop --ledger.");
    const copy = this.begin(genesis);
    for await (const value of valuesOf(exported)) {
      const text = BatchText.safeParse(value).data;
      if (text === undefined) throw new NotProvenError('this is not the output of "mufakat ledger export".');
      this.add(copy.read(text));
    }
    if (copy.end.batch === 0) throw new NotProvenError("this is empty.");
    copy.finish();
  }

  /** Starts the next ledger, which must continue all the ledgers read before it. @throws {NotProvenError} */
  private begin(genesis: LedgerGenesis): LedgerCopy {
    const { copy, ends } = this;
    copy?.finish();
    if (copy !== undefined) ends.set(copy.genesis.clusterId, copy.end);
    for (const [clusterId, end] of ends) {
      const continued = predecessorsOf(genesis).find((earlier) => earlier.genesis.clusterId === clusterId);
      if (continued === undefined) throw new NotProvenError("its genesis files do not continue each other.");
      requireEnd(end, continued.ledgerEnd);
    }
    this.close();
    const { clusterId } = genesis;
    this.store = this.directory && new SqliteLedger(ledgerPath(this.directory(), clusterId), clusterId, sha256);
    // Keeps the key from signing again, even if the log with its `silenced` record is lost (rule P5).
    this.store?.markSigned();
    this.copy = new LedgerCopy(genesis, this.store);
    this.ledgers.push(genesis);
    this.tail = [];
    return this.copy;
  }

  /** @throws {NotProvenError} */
  private add(batch: LoggedBatch): void {
    if (this.copy === undefined) throw new NotProvenError("a batch has no genesis.");
    this.copy.add(batch);
    if (this.tail.push(batch) > limits.maxBatchesAhead) this.tail.shift();
  }

  /** @returns undefined if there was no ledger @throws {BackupError} */
  finish(): RestoredLedger | undefined {
    const { copy } = this;
    if (copy === undefined) return undefined;
    asDamage(() => copy.finish());
    this.close();
    const { genesis, end } = copy;
    const { batch, sequence } = end;
    return {
      genesis,
      sequence,
      validators: copy.sets.at(-1)?.nodes ?? genesis.nodes,
      clusterId: genesis.clusterId,
      batches: batch,
      certified: batch,
      records: this.records(copy.sets),
    };
  }

  close(): void {
    this.store?.close();
    this.store = undefined;
  }

  /**
   * Builds the log records of a replica that has executed all batches, so that the restored node can pass the batches
   * on to joining nodes. An export has no stable checkpoint. The last batch's certificate then takes the checkpoint's
   * place, although only this replica accepts that substitute.
   */
  private records(sets: readonly ValidatorSet[]): LedgerRecord[] {
    const last = this.tail.at(-1)?.executed;
    if (last === undefined) return [];
    const { number = 1, start = 0 } = sets.at(-1) ?? {};
    const records: LedgerRecord[] = number > 1 ? [{ type: "set", number, start }] : [];
    const known = Math.max(start, this.checkpoint?.batch ?? 0);
    const stable = last.batch - known > this.tail.length ? last : this.checkpoint;
    if (stable !== undefined && stable.batch > start) records.push({ type: "stable", certificate: stable });
    for (const { commit, body } of this.tail.filter(
      (each) => each.commit.batch > Math.max(start, stable?.batch ?? 0),
    )) {
      records.push({ type: "body", batch: commit.batch, body }, { type: "decided", certificate: commit });
    }
    return [...records, { type: "certified", certificate: last }];
  }

  private takeAudit(reader: ByteReader): void {
    const node = reader.string();
    const number = reader.varint();
    const content = reader.blob();
    reader.finish();
    // The node name becomes a folder name, so it must not be able to escape the directory.
    demand(/^[^/\0]{1,255}$/.test(node) && !/^\.\.?$/.test(node), "an audit log has an invalid node name");
    demand(this.audited.add(node).size <= nodeLimits.maxBackupAuditLogs, "there are too many audit logs");
    if (this.directory === undefined) return;
    const folder = join(this.directory(), RESTORED_AUDIT, node, AUDIT_FOLDER);
    makeDirectory(folder);
    const descriptor = openSync(join(folder, fileName(number)), "a", 0o600);
    try {
      writeFileSync(descriptor, content);
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
    syncDirectory(folder);
  }
}

/** @throws {DecodeError} */
export function readEmbeddedGenesis(bytes: Uint8Array): LedgerGenesis {
  demand(bytes.length <= nodeLimits.maxSettingsFileBytes, "its genesis is too large");
  try {
    return genesisOf(JSON.parse(new TextDecoder().decode(bytes)), "in it");
  } catch (error) {
    if (error instanceof StartError || error instanceof SyntaxError) throw new DecodeError("its genesis was changed");
    throw error;
  }
}

function asDamage(work: () => void): void {
  try {
    work();
  } catch (error) {
    if (!(error instanceof NotProvenError || error instanceof DecodeError)) throw error;
    throw new BackupError(
      "damaged_backup",
      `is damaged in its ledger or audit log: ${error.message.replace(/\.$/, "")}`,
    );
  }
}

import { Database, SQLiteError } from "bun:sqlite";
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import {
  type BatchContent,
  decodeCertificate,
  decodeContent,
  encodeCertificate,
  encodeContent,
  joinDigests,
  splitDigests,
} from "../../engine/ledger/batch-record.ts";
import type { KeptBatch, LedgerStore } from "../../engine/ledger/ledger-store.ts";
import type { Sha256 } from "../../../core/kernel/digest.ts";
import type { ExecutedCertificate } from "../../../core/pbft/types.ts";
import { isNoRoom } from "../../../core/wal/errors.ts";
import { syncDirectory } from "../disk/durable-file.ts";
import { openDatabaseFile, openUnchanged, writeError } from "./files.ts";
import { platform } from "../platform.ts";

const CACHE_KIB = 4096;
const KEPT_STATES = 2;

const SCHEMA = `
  CREATE TABLE IF NOT EXISTS fact (name TEXT PRIMARY KEY, value TEXT NOT NULL) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS batch (
    id INTEGER PRIMARY KEY, first INTEGER NOT NULL, entries INTEGER NOT NULL,
    content BLOB NOT NULL, subtrees BLOB NOT NULL, executed BLOB
  );
  CREATE INDEX IF NOT EXISTS batch_first ON batch (first) WHERE entries > 0;
  CREATE TABLE IF NOT EXISTS state (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL);
`;

interface Row {
  readonly id: number;
  readonly first: number;
  readonly content: Uint8Array;
  readonly subtrees: Uint8Array;
  readonly executed: Uint8Array | null;
}

/** The path of an in-memory database, as used by tests. */
const IN_MEMORY = ":memory:";
/** The id of the cluster that owns a ledger file, or undefined if none is recorded. The file may be in use. */
export function ownerOfLedger(path: string): string | undefined {
  const isReadable = platform.readsWithoutWalIndex || existsSync(`${path}-shm`);
  const database = isReadable ? new Database(path, { readonly: true }) : openUnchanged(path);
  try {
    return database.query<{ value: string }, []>("SELECT value FROM fact WHERE name = 'cluster'").get()?.value;
  } catch {
    return undefined;
  } finally {
    database.close();
  }
}

/** A {@link LedgerStore} in one SQLite file. Commits are durable, because `synchronous=FULL` syncs the WAL. */
export class SqliteLedger implements LedgerStore {
  batches: number;
  private database: Database;
  /** Set while the disk is too full to open the file for writing. */
  private isReadOnly = false;
  private spoken: boolean;

  /** @throws {OtherLedgerError} if the file belongs to a cluster other than `clusterId` */
  constructor(
    private readonly path: string,
    private readonly clusterId: string,
    private readonly sha256: Sha256,
  ) {
    try {
      this.database = this.open();
    } catch (error) {
      if (!(error instanceof Error) || !isNoRoom(error)) throw error;
      this.database = readable(path);
      this.isReadOnly = true;
    }
    const owner = fact(this.database, "cluster");
    if (owner !== undefined && owner !== clusterId) {
      this.database.close();
      throw new OtherLedgerError(owner);
    }
    this.spoken = fact(this.database, "spoken") !== undefined;
    this.batches =
      this.database.query<{ last: number | null }, []>("SELECT max(id) AS last FROM batch").get()?.last ?? 0;
  }

  private open(): Database {
    return this.translated(() => {
      const database = this.path === IN_MEMORY ? new Database(IN_MEMORY) : openDatabaseFile(this.path);
      try {
        database.run("PRAGMA journal_mode = WAL");
        database.run("PRAGMA synchronous = FULL");
        database.run(`PRAGMA cache_size = -${CACHE_KIB}`);
        database.transaction(() => {
          database.run(SCHEMA);
          if (fact(database, "cluster") === undefined) remember(database, "cluster", this.clusterId);
        })();
        syncDirectory(dirname(this.path));
        return database;
      } catch (error) {
        database.close();
        throw error;
      }
    });
  }

  /**
   * Runs one transaction, durable on return. After an `isNoRoom` error nothing has changed and the caller may retry.
   */
  private change(work: (database: Database) => void): void {
    if (this.isReadOnly) {
      const database = this.open();
      this.database.close();
      this.database = database;
      this.isReadOnly = false;
    }
    const { database } = this;
    this.translated(() => database.transaction(() => work(database))());
  }

  private translated<Value>(work: () => Value): Value {
    try {
      return work();
    } catch (error) {
      throw (error instanceof SQLiteError && writeError(this.path, error)) || error;
    }
  }

  get hasSigned(): boolean {
    return this.spoken;
  }

  markSigned(): void {
    if (this.spoken) return;
    this.change((database) => remember(database, "spoken", "yes"));
    this.spoken = true;
  }

  /** Whether every validator has said that it has no copy of this closed ledger, which a later ledger continues. */
  get isLost(): boolean {
    return fact(this.database, "lost") !== undefined;
  }

  markLost(): void {
    this.change((database) => remember(database, "lost", "yes"));
  }

  append(batches: readonly KeptBatch[]): void {
    this.change((database) => {
      const insert = database.query("INSERT INTO batch VALUES (?, ?, ?, ?, ?, ?)");
      for (const { batch, firstSequence, executed, subtrees, ...content } of batches) {
        const certificate = executed === undefined ? null : encodeCertificate(executed);
        const { length } = content.results;
        insert.run(batch, firstSequence, length, encodeContent(content), joinDigests(subtrees), certificate);
      }
    });
    this.batches = batches.at(-1)?.batch ?? this.batches;
  }

  read(batch: number): KeptBatch | undefined {
    const row = this.database.query<Row, [number]>("SELECT * FROM batch WHERE id = ?").get(batch);
    if (row === null) return undefined;
    const content: BatchContent = decodeContent(row.content, this.sha256);
    const executed = row.executed === null ? undefined : decodeCertificate(row.executed);
    return { batch, firstSequence: row.first, ...content, subtrees: splitDigests(row.subtrees), executed };
  }

  batchOf(sequence: number): number | undefined {
    const query = "SELECT id, first, entries FROM batch WHERE entries > 0 AND first <= ? ORDER BY first DESC LIMIT 1";
    const row = this.database.query<{ id: number; first: number; entries: number }, [number]>(query).get(sequence);
    return row === null || sequence >= row.first + row.entries ? undefined : row.id;
  }

  subtrees(batch: number): readonly Uint8Array[] | undefined {
    const row = this.database
      .query<Pick<Row, "subtrees">, [number]>("SELECT subtrees FROM batch WHERE id = ?")
      .get(batch);
    return row === null ? undefined : splitDigests(row.subtrees);
  }

  certificateFrom(batch: number): ExecutedCertificate | undefined {
    const query = "SELECT executed FROM batch WHERE id >= ? AND executed IS NOT NULL ORDER BY id LIMIT 1";
    const row = this.database.query<{ executed: Uint8Array }, [number]>(query).get(batch);
    return row === null ? undefined : decodeCertificate(row.executed);
  }

  saveState(batches: number, state: Uint8Array): void {
    this.change((database) => {
      database.query("INSERT OR REPLACE INTO state VALUES (?, ?)").run(batches, state);
      const old = "DELETE FROM state WHERE id NOT IN (SELECT id FROM state ORDER BY id DESC LIMIT ?)";
      database.query(old).run(KEPT_STATES);
    });
  }

  stateUpTo(batches: number): { batches: number; state: Uint8Array } | undefined {
    const query = "SELECT id, bytes FROM state WHERE id <= ? ORDER BY id DESC LIMIT 1";
    const row = this.database.query<{ id: number; bytes: Uint8Array }, [number]>(query).get(batches);
    return row === null ? undefined : { batches: row.id, state: row.bytes };
  }

  close(): void {
    this.database.close();
  }
}

function fact(database: Database, name: string): string | undefined {
  return database.query<{ value: string }, [string]>("SELECT value FROM fact WHERE name = ?").get(name)?.value;
}

function remember(database: Database, name: string, value: string): void {
  database.query("INSERT OR REPLACE INTO fact VALUES (?, ?)").run(name, value);
}

/** Opens the file read-only, or an empty in-memory database if the file's schema was never created. */
function readable(path: string): Database {
  if (existsSync(path)) {
    const database = openUnchanged(path);
    if (database.query("SELECT name FROM sqlite_master WHERE name = 'fact'").get() !== null) return database;
    database.close();
  }
  const empty = new Database(IN_MEMORY);
  empty.run(SCHEMA);
  return empty;
}

/** The file holds the ledger of another genesis. */
export class OtherLedgerError extends Error {
  override name = "OtherLedgerError";

  constructor(readonly clusterId: string) {
    super(`ledger belongs to cluster ${clusterId}`);
  }
}

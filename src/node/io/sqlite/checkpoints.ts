import { type Database, SQLiteError, type Statement } from "bun:sqlite";
import { existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { asError } from "../../../core/kernel/thrown.ts";
import type { CheckpointDatabases, CheckpointRows, RowTable } from "../../../core/wal/checkpoint-rows.ts";
import { DatabaseDamagedError, isNoRoom } from "../../../core/wal/errors.ts";
import { diskSpaceOf } from "../disk/disk-space.ts";
import { syncDirectory } from "../disk/durable-file.ts";
import { fileSize, openDatabaseFile, openUnchanged, writeError } from "./files.ts";
import { countConnection, finishRemovals, isRemoved, removeEvenIfOpen } from "./removals.ts";

/** SQLite's page size. It is large, so that a page of a shard's state takes few reads. */
const PAGE_BYTES = 16 * 1024;
/**
 * The size of SQLite's cache for each connection. A node has two connections for each shard with a backlog. Rows are
 * large and read once, so caching gains little.
 */
const CACHE_KIB = 512;
/** SQLite's busy timeout. A reader blocks a commit only for the time that it takes to read one row. */
const BUSY_MS = 10_000;
/** Smaller databases are not worth rewriting. */
const MIN_WASTE_BYTES = 64 * 1024 * 1024;
const WASTE_FACTOR = 4;
/** One transaction of `shrink` moves at most 2 MiB, which need space in the WAL. */
const SHRINK_PAGES = 128;
/** The suffix of an empty marker file, which tells the next start that a read has found damage in the database. */
const SUSPECT = ".suspect";

function checkpointsIn(directory: string): string[] {
  return readdirSync(directory).filter((name) => name.endsWith(".checkpoints") && !isRemoved(join(directory, name)));
}

/** {@link CheckpointDatabases} backed by SQLite files in a directory, for use by one thread. */
export class SqliteCheckpoints implements CheckpointDatabases {
  /** Databases opened without a WAL because the disk had no space for one. They must not be modified again. */
  private readonly frozen = new Set<string>();

  /**
   * @param mayShrink whether a new database gets the pointer map of SQLite's `auto_vacuum`, without which it cannot
   * shrink
   */
  constructor(
    private readonly directory: string,
    private readonly mayShrink: boolean = false,
  ) {}

  list(): string[] {
    finishRemovals(this.directory);
    // An empty file holds no snapshot, and could not be opened on a full disk.
    return checkpointsIn(this.directory).filter((name) => fileSize(join(this.directory, name)) > 0);
  }

  makeDurable(name: string): void {
    const rows = this.open(name);
    try {
      rows.commit((error) => {
        // SQLite syncs its WAL before copying from it, and reads uncopied pages from the WAL.
        if (error !== undefined && !isNoRoom(error)) throw error;
      });
    } finally {
      rows.close();
    }
  }

  open(name: string): CheckpointRows {
    const path = join(this.directory, name);
    if (isRemoved(path)) throw new Error(`${path} cannot be replaced while it is open`);
    const isNew = fileSize(path) === 0;
    try {
      return new SqliteRows(this.directory, name, this.mayShrink);
    } catch (error) {
      // The next start would have to finish a half-created database, which needs space too.
      if (isNew) this.remove(name);
      if (!(error instanceof Error) || !isNoRoom(error) || isNew || fileSize(`${path}-wal`) > 0) throw error;
      this.frozen.add(name);
      return new SqliteReads(path, () => openUnchanged(path), error);
    }
  }

  remove(name: string): void {
    this.frozen.delete(name);
    removeEvenIfOpen(join(this.directory, name));
    rmSync(join(this.directory, name + SUSPECT), { force: true });
  }

  setSuspect(name: string, isSuspect: boolean): void {
    const path = join(this.directory, name + SUSPECT);
    try {
      if (isSuspect) writeFileSync(path, "", { mode: 0o600 });
      else rmSync(path, { force: true });
    } catch {
      // If the marker file cannot be written, the next process just finds the damage again.
    }
  }

  isSuspect(name: string): boolean {
    return existsSync(join(this.directory, name + SUSPECT));
  }

  isWasteful(name: string, usedBytes: number, isRead: boolean = false): boolean {
    if (this.frozen.has(name)) return true;
    const fileBytes = fileSize(join(this.directory, name));
    if (fileBytes <= Math.max(MIN_WASTE_BYTES, WASTE_FACTOR * usedBytes)) return false;
    // Rewriting the database needs space for a copy. If that filled the disk, the log would stop, and consumers could
    // not drain the backlog that makes the copy so large.
    const freeBytes = diskSpaceOf(this.directory)?.freeBytes ?? Infinity;
    const sizes = this.list().map((each) => fileSize(join(this.directory, each)));
    const allBytes = sizes.reduce((sum, bytes) => sum + bytes, 0);
    // All shards may decide to rewrite at the same time. So each may use only a fraction of the free space, in
    // proportion to the size of its file.
    if (2 * usedBytes > (freeBytes * fileBytes) / allBytes) return false;
    return !isRead || !this.canShrink(name);
  }

  /** Returns false for a database that cannot be opened, so that it is replaced. */
  private canShrink(name: string): boolean {
    try {
      using database = openDatabaseFile(join(this.directory, name));
      return pragma(database, "auto_vacuum") !== 0;
    } catch {
      return false;
    }
  }
}

/** Read-only access to the checkpoint databases of a stopped node. */
export class SqliteCheckpointReads implements CheckpointDatabases {
  constructor(private readonly directory: string) {}

  list(): string[] {
    return existsSync(this.directory) ? checkpointsIn(this.directory) : [];
  }

  open(name: string): CheckpointRows {
    const path = join(this.directory, name);
    return new SqliteReads(path, () => openUnchanged(path));
  }

  /** Does nothing, because a command that only reads the databases acknowledges no entries. */
  makeDurable(): void {}

  remove(): void {}

  /**
   * Always true, so that the pages are verified at once. Unlike a running node, a CLI command cannot verify them later.
   */
  isSuspect(): boolean {
    return true;
  }

  isWasteful(): boolean {
    return false;
  }
}

interface Queries {
  readonly ids: Statement<{ id: number }, []>;
  readonly read: Statement<{ bytes: Uint8Array }, [number]>;
}

/** Read-only access to the rows of a database. */
class SqliteReads implements CheckpointRows {
  protected readonly database: Database;
  private readonly queries: Readonly<Record<RowTable, Queries>>;
  private isClosed = false;

  /** @param refusal thrown on every write; by default a write is treated as the caller's bug */
  constructor(
    private readonly path: string,
    open: () => Database,
    private readonly refusal: Error = new Error("database is read-only"),
  ) {
    this.database = this.translated(open);
    try {
      this.queries = this.translated(() => ({ outline: this.prepare("outline"), piece: this.prepare("piece") }));
    } catch (error) {
      this.database.close();
      throw error;
    }
    countConnection(path, 1);
  }

  ids(table: RowTable): number[] {
    return this.translated(() => this.queries[table].ids.all().map(({ id }) => id));
  }

  read(table: RowTable, id: number): Uint8Array | undefined {
    return this.translated(() => this.queries[table].read.get(id)?.bytes);
  }

  put(_table: RowTable, _id: number, _bytes: Uint8Array): void {
    throw this.refusal;
  }

  remove(_table: RowTable, _id: number): void {
    throw this.refusal;
  }

  commit(done: (error?: Error) => void): void {
    done();
  }

  rollback(): void {}

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.database.close();
    countConnection(this.path, -1);
  }

  /** Translates SQLite errors to the error types that callers handle. */
  protected translated<Value>(work: () => Value): Value {
    try {
      return work();
    } catch (error) {
      if (!(error instanceof SQLiteError)) throw error;
      const { code = "", message } = error;
      const unwritten = writeError(this.path, error);
      if (unwritten !== undefined) throw unwritten;
      if (/^SQLITE_(CORRUPT|NOTADB|ERROR|BUSY|LOCKED)/.test(code)) throw new DatabaseDamagedError(message);
      throw error;
    }
  }

  private prepare(table: RowTable): Queries {
    return {
      ids: this.database.query(`SELECT id FROM ${table} ORDER BY id`),
      read: this.database.query(`SELECT bytes FROM ${table} WHERE id = ?`),
    };
  }
}

/**
 * A writable database whose WAL is checkpointed only in `commit`. A transaction is durable only once
 * `wal_checkpoint(TRUNCATE)` has returned (rule D8).
 */
class SqliteRows extends SqliteReads {
  private isChanging = false;

  constructor(directory: string, name: string, mayShrink: boolean) {
    const path = join(directory, name);
    const isNew = fileSize(path) === 0;
    super(path, () => openDatabase(path, mayShrink && isNew));
    if (isNew) syncDirectory(directory);
  }

  override put(table: RowTable, id: number, bytes: Uint8Array): void {
    this.change(() => this.database.query(`INSERT OR REPLACE INTO ${table} (id, bytes) VALUES (?, ?)`).run(id, bytes));
  }

  override remove(table: RowTable, id: number): void {
    this.change(() => this.database.query(`DELETE FROM ${table} WHERE id = ?`).run(id));
  }

  override commit(done: (error?: Error) => void): void {
    try {
      if (this.isChanging) this.translated(() => this.database.run("COMMIT"));
      this.isChanging = false;
      this.sync();
    } catch (error) {
      done(asError(error));
      return;
    }
    done();
  }

  shrink(bytes: number): void {
    const { database } = this;
    this.translated(() => {
      if (pragma(database, "auto_vacuum") === 0) return;
      for (
        let left = Math.min(bytes / PAGE_BYTES, pragma(database, "freelist_count"));
        left > 0;
        left -= SHRINK_PAGES
      ) {
        database.run(`PRAGMA incremental_vacuum(${SHRINK_PAGES})`);
        this.sync();
      }
    });
  }

  override rollback(): void {
    if (!this.isChanging) return;
    this.isChanging = false;
    // Some errors have already rolled back the transaction.
    if (this.database.inTransaction) this.translated(() => this.database.run("ROLLBACK"));
  }

  private change(work: () => void): void {
    this.translated(() => {
      if (!this.isChanging) this.database.run("BEGIN IMMEDIATE");
      this.isChanging = true;
      work();
    });
  }

  private sync(): void {
    const result = this.translated(() =>
      this.database.query<{ busy: number }, []>("PRAGMA wal_checkpoint(TRUNCATE)").get(),
    );
    if (result?.busy !== 0) throw new DatabaseDamagedError("checkpoint database is blocked by a reader");
  }
}

function pragma(database: Database, name: "auto_vacuum" | "freelist_count"): number {
  return Number(database.query(`PRAGMA ${name}`).values()[0]?.[0]);
}

function openDatabase(path: string, addsPageMap: boolean): Database {
  const database = openDatabaseFile(path);
  try {
    database.run(`PRAGMA busy_timeout = ${BUSY_MS}`);
    database.run(`PRAGMA page_size = ${PAGE_BYTES}`);
    if (addsPageMap) database.run("PRAGMA auto_vacuum = INCREMENTAL");
    database.run(`PRAGMA cache_size = -${CACHE_KIB}`);
    database.run("PRAGMA journal_mode = WAL");
    database.run("PRAGMA synchronous = NORMAL");
    database.run("PRAGMA wal_autocheckpoint = 0");
    // An empty database is either new or has lost its data. The log's start index shows which.
    for (const table of ["outline", "piece"]) {
      database.run(`CREATE TABLE IF NOT EXISTS ${table} (id INTEGER PRIMARY KEY, bytes BLOB NOT NULL)`);
    }
    return database;
  } catch (error) {
    database.close();
    throw error;
  }
}

import { Database, SQLiteError } from "bun:sqlite";
import { StartError } from "../../../core/kernel/start-error.ts";

/** A key of an export or an import. */
export interface SpooledEntry {
  readonly key: string;
  /** The value's JSON. */
  readonly text: string;
  /** When the key expires: in an import after it is written, and in an export on the command's own clock. */
  readonly expiryMs: number | null;
  /** The line in the imported file. */
  readonly line: number;
}

/** Beyond this, the entries go to disk. */
const MEMORY_KIB = 32 * 1024;
const PAGE_KEYS = 1_000;
const COLUMNS = "key, text, expiryMs, line";

/**
 * Holds any number of entries in bounded memory, sorted by the UTF-8 bytes of their keys as in a store. It is a
 * temporary database, whose file SQLite deletes even if the process is killed.
 */
export class Spool {
  private readonly database = new Database("");

  private constructor() {
    this.database.run(`PRAGMA journal_mode = OFF; PRAGMA cache_size = -${MEMORY_KIB}`);
    // A key is kept as bytes, because SQLite's text ends at a NUL.
    this.database.run(
      "CREATE TABLE entries (key BLOB NOT NULL UNIQUE, text TEXT NOT NULL, expiryMs REAL, line INTEGER)",
    );
    this.database.run("BEGIN");
  }

  /** @throws {StartError} if the temporary file cannot be written */
  static async with<Result>(use: (spool: Spool) => Promise<Result>): Promise<Result> {
    const spool = new Spool();
    try {
      return await use(spool);
    } catch (error) {
      if (!(error instanceof SQLiteError)) throw error;
      throw new StartError(
        `The keys do not fit into a temporary file (${error.message}): set TMPDIR to a writable directory with room for them.`,
      );
    } finally {
      spool.database.close();
    }
  }

  get size(): number {
    return this.database.query<{ size: number }, []>("SELECT count(*) AS size FROM entries").get()?.size ?? 0;
  }

  /** @returns undefined if the spool lacks the key */
  lineOf(key: string): number | undefined {
    return this.database
      .query<{ line: number }, [Buffer]>("SELECT line FROM entries WHERE key = ?")
      .get(Buffer.from(key))?.line;
  }

  set({ key, text, expiryMs, line }: SpooledEntry): void {
    this.database
      .query(`REPLACE INTO entries (${COLUMNS}) VALUES (?, ?, ?, ?)`)
      .run(Buffer.from(key), text, expiryMs, line);
  }

  delete(key: string): void {
    this.database.query("DELETE FROM entries WHERE key = ?").run(Buffer.from(key));
  }

  clear(): void {
    this.database.run("DELETE FROM entries");
  }

  /**
   * Yields the entries in order. The spool may be changed between two pages.
   *
   * @param maxBytes the most that the entries of a page weigh together, unless it has only one
   */
  *pages(maxBytes: number, bytesOf: (entry: SpooledEntry) => number): Generator<SpooledEntry[]> {
    const sql = `SELECT ${COLUMNS} FROM entries WHERE key > ? ORDER BY key LIMIT ${PAGE_KEYS}`;
    for (let after: Uint8Array = new Uint8Array(); ;) {
      const page: SpooledEntry[] = [];
      let bytes = 0;
      {
        using rows = this.database.prepare<Omit<SpooledEntry, "key"> & { key: Uint8Array }, [Uint8Array]>(sql);
        for (const row of rows.iterate(after)) {
          const entry = { ...row, key: Buffer.from(row.key).toString() };
          if ((bytes += bytesOf(entry)) > maxBytes && page.length > 0) break;
          page.push(entry);
          after = row.key;
        }
      }
      if (page.length === 0) return;
      yield page;
    }
  }
}

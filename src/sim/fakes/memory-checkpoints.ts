import { assert } from "../../core/kernel/assert.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { CheckpointDatabases, CheckpointRows, RowTable } from "../../core/wal/checkpoint-rows.ts";
import { NO_ROOM } from "./memory-volume.ts";
import { MemoryDevice } from "./memory-device.ts";

interface Change {
  readonly table: RowTable;
  readonly id: number;
  /** Undefined deletes the row. */
  readonly bytes: Uint8Array | undefined;
}

export type Tables = Readonly<Record<RowTable, Map<number, Uint8Array>>>;

/** One database, with its visible and its durable state. */
class MemoryDatabase {
  /** The committed rows. */
  readonly tables: Tables = { outline: new Map(), piece: new Map() };
  /** The rows that survive any power cut. Undefined if even the file may be lost. */
  durable: Tables | undefined;
  /** Transactions committed since the last sync, oldest first. A power cut keeps a prefix of them. */
  steps: (readonly Change[])[] = [];
  private lastStep = 0;

  /** @returns the transaction's sequence number, for `sync` */
  commit(changes: readonly Change[]): number {
    apply(this.tables, changes);
    this.steps.push(changes);
    return ++this.lastStep;
  }

  /** Makes all transactions up to `step` durable. */
  sync(step: number): void {
    const count = Math.max(0, this.steps.length - (this.lastStep - step));
    this.durable ??= { outline: new Map(), piece: new Map() };
    for (const changes of this.steps.splice(0, count)) apply(this.durable, changes);
  }

  syncAll(): void {
    this.sync(this.lastStep);
  }

  crashPower(next: () => number): void {
    const kept = Math.floor(next() * (this.steps.length + 1));
    if (this.durable === undefined && kept === 0) return;
    this.sync(this.lastStep - (this.steps.length - kept));
    this.steps = [];
    for (const table of ["outline", "piece"] as const) {
      this.tables[table].clear();
      for (const [id, bytes] of this.durable?.[table] ?? []) this.tables[table].set(id, bytes);
    }
  }
}

/**
 * A deterministic in-memory stand-in for `SqliteCheckpoints`. A process crash keeps all committed transactions. A power
 * cut keeps the synced ones and a random prefix of the rest.
 */
export class MemoryCheckpoints extends MemoryDevice implements CheckpointDatabases {
  private readonly names = new Map<string, MemoryDatabase>();
  /** Databases removed since the last crash. A power cut may bring them back. */
  private removed = new Map<string, MemoryDatabase>();

  list(): string[] {
    return [...this.names.keys()];
  }

  /** A no-op: {@link crashProcess} has already synced everything. */
  makeDurable(): void {}

  open(name: string): CheckpointRows {
    let database = this.names.get(name);
    if (database === undefined) this.names.set(name, (database = new MemoryDatabase()));
    return new MemoryRows(this, database);
  }

  remove(name: string): void {
    const database = this.names.get(name);
    if (database !== undefined) this.removed.set(name, database);
    this.names.delete(name);
  }

  /** Unlike the SQLite version, this has no minimum file size, so that short runs also replace databases. */
  isWasteful(name: string, usedBytes: number): boolean {
    let bytes = 0;
    for (const row of this.names.get(name)?.tables.piece.values() ?? []) bytes += row.length;
    return bytes > 4 * usedBytes;
  }

  /** Syncs everything, as the next process would before reading (rule D5). */
  crashProcess(): void {
    this.forgetPending();
    for (const database of this.names.values()) database.syncAll();
    this.removed.clear();
  }

  crashPower(next: () => number): void {
    this.forgetPending();
    for (const [name, database] of this.removed) {
      if (database.durable !== undefined && !this.names.has(name) && next() < 0.5) this.names.set(name, database);
    }
    this.removed.clear();
    for (const [name, database] of this.names) {
      database.crashPower(next);
      if (database.durable === undefined) this.names.delete(name);
    }
  }

  /** Yields each database's name, durable rows and current rows. */
  *durable(): Generator<readonly [name: string, durable: Tables, present: Tables]> {
    for (const [name, { durable, tables }] of this.names) if (durable !== undefined) yield [name, durable, tables];
  }

  /** Flips a bit in one row, on disk and in the cache. @returns the row's location, or undefined if there is none */
  corrupt(random: Prng): string | undefined {
    const rows = [...this.names].flatMap(([name, { tables }]) =>
      (["outline", "piece"] as const).flatMap((table) => [...tables[table].keys()].map((id) => ({ name, table, id }))),
    );
    if (rows.length === 0) return undefined;
    const { name, table, id } = random.pick(rows);
    const database = this.names.get(name);
    const bytes = database?.tables[table].get(id)?.slice();
    assert(database !== undefined && bytes !== undefined, "a listed row exists");
    if (bytes.length === 0) return undefined;
    const at = random.int(bytes.length);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << random.int(8));
    database.tables[table].set(id, bytes);
    database.durable?.[table].set(id, bytes);
    return `${name}, ${table} ${id}`;
  }

  /** @param done called when all transactions so far are durable, or with the error */
  finishStep(database: MemoryDatabase, changes: readonly Change[], done: (error?: Error) => void): void {
    const bytes = changes.reduce((sum, change) => sum + (change.bytes?.length ?? 0), 0);
    if (bytes > this.roomBytes) {
      done(NO_ROOM);
      return;
    }
    const step = database.commit(changes);
    this.begin(() => {
      const failure = this.takeSyncFailure();
      if (failure === undefined) database.sync(step);
      done(failure);
    });
  }
}

class MemoryRows implements CheckpointRows {
  private changes: Change[] = [];

  constructor(
    private readonly disk: MemoryCheckpoints,
    private readonly database: MemoryDatabase,
  ) {}

  ids(table: RowTable): number[] {
    return [...this.database.tables[table].keys()].toSorted((a, b) => a - b);
  }

  read(table: RowTable, id: number): Uint8Array | undefined {
    return this.database.tables[table].get(id);
  }

  put(table: RowTable, id: number, bytes: Uint8Array): void {
    this.changes.push({ table, id, bytes: bytes.slice() });
  }

  remove(table: RowTable, id: number): void {
    this.changes.push({ table, id, bytes: undefined });
  }

  commit(done: (error?: Error) => void): void {
    const { changes } = this;
    this.changes = [];
    this.disk.finishStep(this.database, changes, done);
  }

  rollback(): void {
    this.changes = [];
  }

  close(): void {
    this.changes = [];
  }
}

function apply(tables: Tables, changes: readonly Change[]): void {
  for (const { table, id, bytes } of changes) {
    if (bytes === undefined) tables[table].delete(id);
    else tables[table].set(id, bytes);
  }
}

import { assert } from "../kernel/assert.ts";
import { runAtOnce, type Steps } from "../kernel/steps.ts";
import { asError } from "../kernel/thrown.ts";
import type { GroupLog } from "../raft/storage.ts";
import type { GroupId, Snapshot } from "../raft/types.ts";
import type { CheckpointTarget } from "./checkpoint-writer.ts";
import type { Checkpoints } from "./checkpoints.ts";
import { DatabaseDamagedError, SnapshotLostError } from "./errors.ts";
import { type FoundDatabase, GroupDatabases, readDatabaseName, scanDatabases } from "./group-databases.ts";
import { PartialSnapshot, type PieceStored } from "./partial-snapshot.ts";
import { contentOf, readKept, type SnapshotContent } from "./snapshot-content.ts";
import type { SnapshotFiles } from "./snapshot-files.ts";
import { isSameSnapshot, snapshotName } from "./snapshot-header.ts";
import { type FoundSnapshots, type ScannedFiles, scanSnapshots } from "./snapshot-scan.ts";

/** How many snapshots a group keeps: the newest, and the previous one in case the newest becomes unreadable. */
const KEPT = 2;
const NOTHING: FoundSnapshots = { whole: [], partial: undefined, damaged: [] };

interface Kept {
  readonly snapshot: Snapshot;
  /** The database that holds the snapshot; undefined for a snapshot file. */
  database: string | undefined;
  readers: number;
}

interface GroupSnapshots {
  /** Durable snapshots, oldest first. */
  kept: Kept[];
  partial: PartialSnapshot | undefined;
  /** The names of damaged files. */
  damaged: readonly string[];
  /** Undefined if the group's snapshots are files. */
  readonly databases: GroupDatabases | undefined;
}

/** One group's snapshots at startup. */
export interface RecoveredSnapshots {
  /** The newest complete, verified snapshot. */
  readonly newest: Snapshot | undefined;
  /** A snapshot that the previous process had partly received. */
  readonly incoming: { readonly snapshot: Snapshot; readonly durableBytes: number } | undefined;
}

/** The result of scanning a node's snapshot directory. */
export interface FoundStore {
  readonly found: ReadonlyMap<GroupId, FoundSnapshots>;
  readonly databases: ReadonlyMap<GroupId, readonly FoundDatabase[]>;
}

/**
 * Verifies the stored snapshots, except for the old pages of large checkpoints, and deletes files left by a crash.
 *
 * @throws {SnapshotFormatError} for a snapshot of a newer release
 */
export function* scanStore(
  files: ScannedFiles,
  pathOf: (name: string) => string,
  checkpoints: Checkpoints | undefined,
): Steps<FoundStore> {
  const found = yield* scanSnapshots(files, pathOf);
  return { found, databases: checkpoints === undefined ? new Map() : yield* scanDatabases(checkpoints, pathOf) };
}

/**
 * Tracks a node's snapshots by group: the durable ones, those that can be deleted, and the one being received. It
 * belongs to the main thread. Other threads write with a `SnapshotWriter` or `CheckpointWriter` and read pinned
 * snapshots. A snapshot from a leader is always a file, even if the group's own snapshots are in a database.
 *
 * Disk errors arrive through callbacks. Lack of space (`isNoRoom`) fails only the current snapshot; any other error is
 * fatal (rule D9).
 */
export class SnapshotStore {
  readonly recovered: ReadonlyMap<GroupId, RecoveredSnapshots>;
  /** Called when chunks of an incoming snapshot become durable or cannot be stored. */
  stored: (group: GroupId, ...piece: Parameters<PieceStored>) => void = () => {};
  private readonly groups = new Map<GroupId, GroupSnapshots>();

  /** @param found the result of {@link scanStore}; by default the constructor scans synchronously */
  constructor(
    readonly files: SnapshotFiles,
    private readonly pathOf: (name: string) => string = (name) => name,
    readonly checkpoints?: Checkpoints,
    { found, databases }: FoundStore = runAtOnce(scanStore(files, pathOf, checkpoints)),
  ) {
    const recovered = new Map<GroupId, RecoveredSnapshots>();
    for (const group of new Set([...found.keys(), ...databases.keys()])) {
      recovered.set(group, this.take(group, found.get(group) ?? NOTHING, databases.get(group) ?? []));
    }
    this.recovered = recovered;
  }

  /** The newest durable snapshot. */
  newest(group: GroupId): Snapshot | undefined {
    return this.groups.get(group)?.kept.at(-1)?.snapshot;
  }

  /** The stored snapshot that precedes the given one. */
  previous(group: GroupId, { index }: Snapshot): Snapshot | undefined {
    return this.groups.get(group)?.kept.findLast(({ snapshot }) => snapshot.index < index)?.snapshot;
  }

  /**
   * The index up to which the log may be compacted (rule D8): that of the second newest snapshot, or 0 if there are
   * fewer than two. That snapshot and the entries after it can replace an unreadable newest snapshot.
   */
  compactableIndex(group: GroupId): number {
    const kept = this.groups.get(group)?.kept ?? [];
    return kept.length < KEPT ? 0 : (kept.at(-KEPT)?.snapshot.index ?? 0);
  }

  /** The paths of damaged snapshot files. They are deleted once two good snapshots exist. */
  damaged(group: GroupId): readonly string[] {
    return (this.groups.get(group)?.damaged ?? []).map((name) => this.pathOf(name));
  }

  /** @throws {SnapshotLostError} if a group's log starts after its newest readable snapshot */
  requireFor(logs: ReadonlyMap<GroupId, GroupLog>): void {
    for (const [group, { compacted }] of logs) {
      if (compacted === undefined || compacted.index <= (this.newest(group)?.index ?? 0)) continue;
      throw new SnapshotLostError(group, compacted.index, this.damaged(group));
    }
  }

  /** The database for the next snapshot, or undefined to write a file. */
  target(group: GroupId): CheckpointTarget | undefined {
    const { databases, kept } = this.group(group);
    return databases?.target(this.newest(group), (name) =>
      kept.filter(({ database }) => database === name).map(({ snapshot }) => snapshot.index),
    );
  }

  /** Makes the next checkpoint start a new database, after a failure in the current database. */
  closeTarget(group: GroupId): void {
    const { databases, kept } = this.group(group);
    databases?.close();
    databases?.prune((name) => kept.some(({ database }) => database === name));
  }

  /** The database that holds a stored snapshot; undefined for a snapshot file. */
  database(group: GroupId, snapshot: Snapshot): string | undefined {
    return this.find(group, snapshot)?.database;
  }

  /** Registers a durable snapshot file, or a durable checkpoint in `database`. */
  adopt(group: GroupId, snapshot: Snapshot, database?: string): void {
    const state = this.group(group);
    const { kept } = state;
    // A rebuilt snapshot has the same file name as the damaged snapshot. If the name stayed listed, the rebuilt file
    // would be deleted.
    const name = snapshotName(group, snapshot, "snapshot");
    state.damaged = state.damaged.filter((other) => other !== name);
    const same = this.find(group, snapshot);
    if (same !== undefined) {
      // The snapshot was rebuilt because the stored copy was unreadable.
      if (same.database === undefined && database !== undefined) this.files.remove(name, () => {});
      same.database = database;
      return;
    }
    const at = kept.findIndex((other) => other.snapshot.index > snapshot.index);
    kept.splice(at < 0 ? kept.length : at, 0, { snapshot, database, readers: 0 });
  }

  /**
   * Reads a byte range of a snapshot, or returns undefined if it is no longer stored. Throws disk errors.
   *
   * @param length at most `limits.maxSnapshotChunkBytes` on a latency-sensitive thread
   */
  read(group: GroupId, snapshot: Snapshot, offset: number, length: number): Uint8Array | undefined {
    const kept = this.find(group, snapshot);
    if (kept === undefined) return undefined;
    try {
      return readKept(this, group, snapshot, kept.database, [offset, length]);
    } catch (error) {
      // Start a new database with the next checkpoint. That copies every live page, which reveals whether the state
      // machine still uses the damaged page.
      if (error instanceof DatabaseDamagedError) this.closeTarget(group);
      throw error;
    }
  }

  /** Opens a stored snapshot for restoring local state. */
  content(group: GroupId, snapshot: Snapshot): SnapshotContent {
    return contentOf(this, group, snapshot, this.database(group, snapshot));
  }

  /** The path to show in messages. */
  path(group: GroupId, snapshot: Snapshot): string {
    return this.pathOf(this.database(group, snapshot) ?? snapshotName(group, snapshot, "snapshot"));
  }

  /** Keeps the snapshot for a reader on another thread. @returns a function to call once to release the pin */
  pin(group: GroupId, snapshot: Snapshot): () => void {
    const kept = this.find(group, snapshot);
    assert(kept !== undefined, "cannot pin a snapshot that is not stored");
    kept.readers++;
    return () => {
      kept.readers--;
    };
  }

  /** Deletes all but the two newest snapshots, unless they are pinned or needed. Called periodically. */
  prune(group: GroupId, isNeeded: (snapshot: Snapshot) => boolean): void {
    const state = this.group(group);
    const old = state.kept.slice(0, -KEPT).filter(({ readers, snapshot }) => readers === 0 && !isNeeded(snapshot));
    state.kept = state.kept.filter((kept) => !old.includes(kept));
    for (const { snapshot, database } of old) {
      // A checkpoint is deleted when the next one is written to its database.
      if (database === undefined) this.files.remove(snapshotName(group, snapshot, "snapshot"), () => {});
    }
    // Keep damaged files for inspection until two good snapshots exist.
    if (state.kept.length < KEPT) return;
    this.removeDamaged(state);
    state.databases?.prune((name) => state.kept.some(({ database }) => database === name));
  }

  /** Deletes the group's unpinned snapshots. The log must have durably discarded the group first. */
  forget(group: GroupId): void {
    this.abandonIncoming(group);
    const state = this.group(group);
    const unread = state.kept.filter(({ readers }) => readers === 0);
    state.kept = state.kept.filter(({ readers }) => readers > 0);
    const files = unread.filter(({ database }) => database === undefined);
    for (const { snapshot } of files) this.files.remove(snapshotName(group, snapshot, "snapshot"), () => {});
    this.removeDamaged(state);
    state.databases?.forget((name) => state.kept.some(({ database }) => database === name));
  }

  /** Stores the next chunk of an incoming snapshot. Offset 0 starts a new snapshot and discards any partial one. */
  receive(group: GroupId, snapshot: Snapshot, offset: number, bytes: Uint8Array): void {
    try {
      if (offset === 0) this.begin(group, snapshot, this.group(group));
    } catch (error) {
      this.stored(group, asError(error), snapshot, 0);
      return;
    }
    this.incoming(group, snapshot).write(offset, bytes);
  }

  /** Whether the incoming snapshot is fully durable and matches the sender's checksum. */
  isIntact(group: GroupId, snapshot: Snapshot): boolean {
    return this.incoming(group, snapshot).isIntact;
  }

  readIncoming(group: GroupId, snapshot: Snapshot, offset: number, length: number): Uint8Array {
    return this.incoming(group, snapshot).read(offset, length);
  }

  /**
   * Verifies the fully received snapshot and adopts it. On error the snapshot is deleted; {@link SnapshotDamagedError}
   * means a checksum mismatch.
   */
  complete(group: GroupId, snapshot: Snapshot, done: (error?: Error) => void): void {
    const partial = this.incoming(group, snapshot);
    this.group(group).partial = undefined;
    partial.complete((error) => {
      if (error === undefined) this.adopt(group, snapshot);
      else partial.abandon();
      done(error);
    });
  }

  /** Deletes the partly received snapshot. */
  abandonIncoming(group: GroupId): void {
    const state = this.group(group);
    state.partial?.abandon();
    state.partial = undefined;
  }

  /** Deletes damaged files only. `GroupDatabases` deletes databases. */
  private removeDamaged(state: GroupSnapshots): void {
    for (const name of state.damaged) if (readDatabaseName(name) === undefined) this.files.remove(name, () => {});
    state.damaged = [];
  }

  private incoming(group: GroupId, snapshot: Snapshot): PartialSnapshot {
    const { partial } = this.group(group);
    assert(partial !== undefined && isSameSnapshot(partial.snapshot, snapshot), "this snapshot is not being received");
    return partial;
  }

  private begin(group: GroupId, snapshot: Snapshot, state: GroupSnapshots): void {
    this.abandonIncoming(group);
    const stored: PieceStored = (...piece) => this.stored(group, ...piece);
    state.partial = PartialSnapshot.begin(this.files, group, snapshot, stored);
  }

  private take(
    group: GroupId,
    { whole, partial, damaged }: FoundSnapshots,
    databases: readonly FoundDatabase[],
  ): RecoveredSnapshots {
    const state = this.group(group, databases);
    const damagedDatabases = databases.filter(({ isDamaged }) => isDamaged).map(({ name }) => name);
    state.damaged = [...damaged, ...damagedDatabases];
    for (const snapshot of whole) this.adopt(group, snapshot);
    for (const { name, whole: found } of databases) for (const snapshot of found) this.adopt(group, snapshot, name);
    const newest = this.newest(group);
    if (partial === undefined) return { newest, incoming: undefined };
    const stored: PieceStored = (...piece) => this.stored(group, ...piece);
    state.partial = PartialSnapshot.resume(this.files, group, partial, stored);
    const { snapshot, heldBytes: durableBytes } = partial;
    if (snapshot.index > (newest?.index ?? 0)) return { newest, incoming: { snapshot, durableBytes } };
    this.abandonIncoming(group);
    return { newest, incoming: undefined };
  }

  private find(group: GroupId, snapshot: Snapshot): Kept | undefined {
    return this.groups.get(group)?.kept.find((kept) => isSameSnapshot(kept.snapshot, snapshot));
  }

  private group(group: GroupId, found: readonly FoundDatabase[] = []): GroupSnapshots {
    let state = this.groups.get(group);
    if (state === undefined) {
      const { checkpoints } = this;
      const databases = checkpoints?.isFor(group) === true ? new GroupDatabases(group, checkpoints, found) : undefined;
      state = { kept: [], partial: undefined, damaged: [], databases };
      this.groups.set(group, state);
    }
    return state;
  }
}

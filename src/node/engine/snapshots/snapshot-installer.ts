import { assert } from "../../../core/kernel/assert.ts";
import { DecodeError } from "../../../core/kernel/bytes.ts";
import type { StoredChunk } from "../../../core/raft/outbox.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { GroupId, Snapshot } from "../../../core/raft/types.ts";
import { isNoRoom } from "../../../core/wal/errors.ts";
import type { SnapshotStore } from "../../../core/wal/snapshot-store.ts";
import type { StateMachine, StateRestoration } from "../consensus/state-machine.ts";

export interface InstallerDependencies {
  readonly group: GroupId;
  readonly raft: Raft;
  readonly machine: StateMachine<unknown>;
  readonly store: SnapshotStore;
  readonly nowMs: () => number;
  /** Requests a turn. */
  readonly wake: () => void;
  /** The snapshot has replaced the state. */
  readonly installed: (snapshot: Snapshot) => void;
  /** The snapshot was rejected, because it is invalid or the disk is full. */
  readonly refused: (snapshot: Snapshot, error: Error) => void;
  /** The disk failed (rule D9). */
  readonly failed: (error: Error) => void;
}

/** A fully received snapshot that is being restored. */
interface Installation {
  readonly snapshot: Snapshot;
  readonly restoration: StateRestoration;
  takenBytes: number;
  /** The store is making the snapshot durable under its final name. */
  completing: boolean;
  completed: boolean;
}

/** The time per turn for restoring snapshots, shared by all groups (rule D10). */
const RESTORE_BUDGET_MS = 5;
/** The bytes restored between two clock reads, about 3 ms of work. */
const RESTORE_BYTES = 64 * 1024;

/**
 * Stores and installs a snapshot from the leader. It restores the snapshot alongside the current state, one slice per
 * turn, makes it durable, and only then swaps the state. Nothing is lost if the snapshot turns out to be damaged or
 * from a newer release.
 */
export class SnapshotInstaller {
  private installation: Installation | undefined;
  /** A chunk did not fit on the disk, so the chunks after it are skipped. */
  private short = false;

  constructor(private readonly deps: InstallerDependencies) {}

  store(chunks: readonly StoredChunk[]): void {
    const { store, group } = this.deps;
    this.short = false;
    for (const { snapshot, offset, bytes } of chunks) {
      if (this.short && offset > 0) continue;
      this.short = false;
      store.receive(group, snapshot, offset, bytes);
    }
  }

  /** Called when a chunk is durable, or could not be written. @param bytes see `PieceStored` */
  stored(error: Error | undefined, snapshot: Snapshot, bytes: number): void {
    const { raft, refused, failed, wake } = this.deps;
    if (error === undefined) raft.snapshots.stored(snapshot, bytes);
    else if (isNoRoom(error)) {
      raft.snapshots.notStored(snapshot, bytes);
      // Report only the first failure; the following chunks fail too.
      if (!this.short) refused(snapshot, error);
      this.short = true;
    } else failed(error);
    wake();
  }

  begin(snapshot: Snapshot): void {
    const { machine, store, group } = this.deps;
    assert(this.installation === undefined, "one snapshot is installed at a time");
    if (!store.isIntact(group, snapshot)) {
      this.refuse(snapshot, new Error("the snapshot does not match the sender's checksum"));
      return;
    }
    const restoration = machine.restore();
    this.installation = { snapshot, restoration, takenBytes: 0, completing: false, completed: false };
  }

  /** Deletes a partly received snapshot once Raft has abandoned it. */
  tidy(): void {
    const { raft, store, group } = this.deps;
    if (raft.snapshots.receiving === undefined) store.abandonIncoming(group);
  }

  /**
   * Continues the installation for up to `fraction` of `RESTORE_BUDGET_MS`. @returns false if another turn is needed
   */
  proceed(fraction: number): boolean {
    const { installation } = this;
    if (installation === undefined) return true;
    const { snapshot } = installation;
    if (installation.completed) {
      this.finish(installation);
      return false;
    }
    if (installation.completing) return true;
    try {
      this.restore(installation, fraction);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.refuse(snapshot, error);
      return false;
    }
    if (installation.takenBytes === snapshot.totalBytes) this.complete(installation);
    return false;
  }

  private restore(installation: Installation, fraction: number): void {
    const { store, group, nowMs } = this.deps;
    const { snapshot, restoration } = installation;
    const untilMs = nowMs() + fraction * RESTORE_BUDGET_MS;
    while (installation.takenBytes < snapshot.totalBytes && nowMs() < untilMs) {
      const length = Math.min(RESTORE_BYTES, snapshot.totalBytes - installation.takenBytes);
      restoration.take(store.readIncoming(group, snapshot, installation.takenBytes, length));
      installation.takenBytes += length;
    }
  }

  private complete(installation: Installation): void {
    const { store, group, wake } = this.deps;
    installation.completing = true;
    store.complete(group, installation.snapshot, (error) => {
      if (error === undefined) installation.completed = true;
      else if (isNoRoom(error)) this.refuse(installation.snapshot, error);
      else this.deps.failed(error);
      wake();
    });
  }

  private finish({ snapshot, restoration }: Installation): void {
    const { raft, installed } = this.deps;
    this.installation = undefined;
    // The log may have overtaken the snapshot meanwhile.
    if (!raft.snapshots.installed(snapshot)) return;
    restoration.finish();
    installed(snapshot);
  }

  private refuse(snapshot: Snapshot, error: Error): void {
    const { raft, store, group, refused } = this.deps;
    this.installation = undefined;
    store.abandonIncoming(group);
    raft.snapshots.failed(snapshot);
    refused(snapshot, error);
  }
}

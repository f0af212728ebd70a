import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { SnapshotStore } from "../../../core/wal/snapshot-store.ts";
import { nodeLimits } from "../../limits.ts";
import type { SnapshotMade } from "../snapshots/snapshot-maker.ts";
import { OVERTAKEN, type SnapshotMark } from "../snapshots/snapshot-marks.ts";

interface Kept {
  /** The node that takes the backup. */
  readonly owner: ReplicaId;
  readonly snapshotId: number;
  readonly group: GroupId;
  readonly mark: SnapshotMark;
  heardAtMs: number;
  /** Set when the build has ended. */
  result: Parameters<SnapshotMade> | undefined;
  readonly waiting: SnapshotMade[];
  unpin: (() => void) | undefined;
}

/**
 * The snapshots that this node provides for a backup, whether its own or a peer's. It keeps one for each group and
 * *owner*, the node that takes the backup, until the owner drops it or stops sending `keep`.
 */
export class KeptSnapshots {
  private readonly all = new Set<Kept>();

  constructor(private readonly store: Pick<SnapshotStore, "pin">) {}

  add(owner: ReplicaId, snapshotId: number, group: GroupId, mark: SnapshotMark, nowMs: number): void {
    for (const kept of this.all) if (kept.owner === owner && kept.group === group) this.remove(kept);
    this.all.add({
      owner,
      snapshotId,
      group,
      mark,
      heardAtMs: nowMs,
      result: undefined,
      waiting: [],
      unpin: undefined,
    });
  }

  /** Starts to build the snapshot, unless that has begun, and extends the time for which it is kept. */
  keep(snapshotId: number, group: GroupId, nowMs: number): void {
    const kept = this.find(snapshotId, group);
    if (kept === undefined) return;
    kept.heardAtMs = nowMs;
    this.build(kept);
  }

  /** Calls `done` once. The snapshot is pinned during the call. */
  snapshot(snapshotId: number, group: GroupId, done: SnapshotMade): void {
    const kept = this.find(snapshotId, group);
    if (kept === undefined) done(OVERTAKEN, undefined);
    else if (kept.result !== undefined) done(...kept.result);
    else {
      kept.waiting.push(done);
      this.build(kept);
    }
  }

  drop(snapshotId: number, group: GroupId): void {
    const kept = this.find(snapshotId, group);
    if (kept !== undefined) this.remove(kept);
  }

  sweep(nowMs: number): void {
    for (const kept of this.all) if (nowMs - kept.heardAtMs > nodeLimits.backupKeepMs) this.remove(kept);
  }

  private find(snapshotId: number, group: GroupId): Kept | undefined {
    return [...this.all].find((kept) => kept.snapshotId === snapshotId && kept.group === group);
  }

  private build(kept: Kept): void {
    if (kept.result !== undefined || kept.mark.isWanted) return;
    kept.mark.build((failure, snapshot) => {
      kept.result = [failure, snapshot];
      kept.unpin = snapshot && this.store.pin(kept.group, snapshot);
      for (const done of kept.waiting.splice(0)) done(failure, snapshot);
    });
  }

  private remove(kept: Kept): void {
    this.all.delete(kept);
    kept.mark.cancel();
    kept.unpin?.();
    for (const done of kept.waiting.splice(0)) done(OVERTAKEN, undefined);
  }
}

import { limits } from "../../kernel/limits.ts";
import type { StateMachine } from "../consensus/state-machine.ts";

/** When and how snapshots are taken. `limits` explains the fields and supplies the defaults; tests use smaller ones. */
export interface SnapshotPace {
  readonly snapshotEveryEntries: number;
  readonly snapshotEveryBytes: number;
  readonly largeStateRecords?: number;
  readonly maxCaptureRecords?: number;
  readonly maxSnapshotSlotMs?: number;
  readonly maxTrailingBytes?: number;
}

/**
 * Selects the *points*, the entries of which every replica takes a snapshot. A point is a multiple of
 * `snapshotEveryEntries`, or completes `snapshotEveryBytes` since the previous point. The choice depends on the log and
 * the state, and not on when this replica's builds end. Otherwise the replicas' snapshots would differ, and a change of
 * leader would make a follower discard the part that it has received.
 *
 * A replica that starts from a backup's snapshot, which is no point, counts bytes differently until the next multiple.
 */
export class SnapshotPoints {
  /** The applied bytes at the previous point. */
  private previousBytes = 0;

  constructor(
    private readonly pace: SnapshotPace,
    private readonly machine: Pick<StateMachine<unknown>, "records">,
  ) {}

  /** Call after each entry. @returns whether the entry is a point */
  advance(index: number, appliedBytes: number): boolean {
    const bytes = appliedBytes - this.previousBytes;
    // The first test spares most entries the counting of records.
    if (!this.isDue(index, bytes, 1) || !this.isDue(index, bytes, this.stretch())) return false;
    this.previousBytes = appliedBytes;
    return true;
  }

  /** Counts from a snapshot that has replaced the state. */
  restart(appliedBytes: number): void {
    this.previousBytes = appliedBytes;
  }

  /** The bytes stretch at most twofold, because they bound the size of the log and the time of a restart. */
  private isDue(index: number, bytes: number, stretch: number): boolean {
    const { snapshotEveryEntries, snapshotEveryBytes } = this.pace;
    return index % (stretch * snapshotEveryEntries) === 0 || bytes >= Math.min(stretch, 2) * snapshotEveryBytes;
  }

  /** A large state costs more to load and write than its entries cost to replay, so its points are further apart. */
  private stretch(): number {
    const { largeStateRecords = limits.largeStateRecords } = this.pace;
    const { records = 0 } = this.machine;
    if (records < largeStateRecords) return 1;
    return records < 2 * largeStateRecords ? 2 : 4;
  }
}

import { isServed } from "../../../core/kernel/feature-level.ts";
import type { Entry } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { StateMachine } from "../consensus/state-machine.ts";

/** When and how snapshots are taken. `limits` explains the fields and supplies the defaults; tests use smaller ones. */
export interface SnapshotPace {
  readonly snapshotEveryEntries: number;
  readonly snapshotEveryBytes: number;
  readonly largeStateRecords?: number;
  readonly maxCaptureRecords?: number;
  readonly maxSnapshotSlotMs?: number;
  readonly maxTrailingBytes?: number;
  readonly maxReplayWork?: number;
  readonly maxHeldSegments?: number;
}

/** What a replica has applied since its start. */
export interface Applied {
  readonly bytes: number;
  /** Measures the time that a replay takes: see {@link workOf}. */
  readonly work: number;
  /** The part of `work` that came from current client writes and not from catching up: see `LiveWork`. */
  readonly liveWork: number;
  /** The part of `work` that only enlarged a backlog of messages: see `BacklogGrowth`. */
  readonly growthWork: number;
  /** The bytes written to the state's page file (`PageFile.writtenBytes`), if it has one. */
  readonly pageBytes?: number | undefined;
}

/** Copying and checksumming this many bytes takes about as long as one change of the state. */
const BYTES_PER_CHANGE = 128;

export function workOf(changes: number, bytes: number): number {
  return changes + Math.floor(bytes / BYTES_PER_CHANGE);
}

/**
 * Selects the *points*, the entries at which every replica takes a snapshot. The choice depends on the log and the
 * state, and not on when this replica's builds end. Otherwise the replicas could not confirm each other's captures, and
 * a change of leader would make a follower discard the part of a snapshot that it has received.
 *
 * A point is an entry whose index is a multiple of `snapshotEveryEntries`, or a `point` entry, which a leader proposes
 * when a replica asks for it. A group below the base level has no points, because this release cannot write its state.
 */
export class SnapshotPoints {
  /** The counters of applied bytes and work at the previous snapshot point. */
  previous: Applied = { bytes: 0, work: 0, liveWork: 0, growthWork: 0 };

  /** @param previousIndex the previous point, or the snapshot from which the replica has started */
  constructor(
    private readonly pace: SnapshotPace,
    private readonly machine: Pick<StateMachine<unknown>, "records" | "featureLevel">,
    public previousIndex: number,
  ) {}

  /** Call after each entry. */
  isPoint({ index, kind }: Pick<Entry, "index" | "kind">): boolean {
    if (!isServed(this.machine.featureLevel)) return false;
    if (kind === "point") return true;
    const { snapshotEveryEntries } = this.pace;
    // `stretch()` counts the records, which is slow, so the first test rules out most entries without it.
    return index % snapshotEveryEntries === 0 && index % (this.stretch() * snapshotEveryEntries) === 0;
  }

  /** Restarts the count towards the next snapshot, at a snapshot point or at a snapshot that has replaced the state. */
  restart(index: number, applied: Applied): void {
    this.previousIndex = index;
    this.previous = applied;
  }

  /**
   * Whether enough log has been applied since the previous snapshot point to take another snapshot. A large state at
   * most doubles the threshold, because the threshold bounds the size of the log.
   */
  hasEnoughBytes(appliedBytes: number): boolean {
    const { snapshotEveryBytes } = this.pace;
    const bytes = appliedBytes - this.previous.bytes;
    return bytes >= snapshotEveryBytes && bytes >= Math.min(this.stretch(), 2) * snapshotEveryBytes;
  }

  /**
   * The factor by which snapshots are further apart: 1, 2 or 4. A large state costs more to load and write than its
   * entries cost to replay, so it gets fewer snapshots.
   */
  private stretch(): number {
    const { largeStateRecords = nodeLimits.largeStateRecords } = this.pace;
    const { records = 0 } = this.machine;
    if (records < largeStateRecords) return 1;
    return records < 2 * largeStateRecords ? 2 : 4;
  }
}

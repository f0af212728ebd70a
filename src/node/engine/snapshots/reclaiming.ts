/** Estimates a group's use of the disk. */
export interface CheckpointSize {
  /** The records and bodies in memory, which every snapshot writes again. */
  readonly stateBytes: number;
  /** The pages that no checkpoint has yet. */
  readonly newPageBytes: number;
  /** The newest checkpoint and the working copy of its pages, which a drain would free. */
  readonly backlogBytes: number;
}

/** Two snapshots are kept, and the third deletes what only their predecessor had. */
const SNAPSHOTS_TO_FREE = 3;
/** A group that has never been larger has nothing to free, and its builds would delay those of the others. */
const SMALL_BYTES = 1024 * 1024;
const SHORT_REST_MS = 1_000;
/** All replicas build each snapshot, so a disk that merely stays nearly full must not keep them busy. */
const LONG_REST_MS = 60_000;

/** Decides when a group takes further snapshots, to delete old entries and pages from a disk that is nearly full (rule D12). */
export class Reclaiming {
  /** How much space the node wants back, or 0. */
  wantedBytes = 0;
  /** A shard's writers wait while more than this of the log written since the limit began has no snapshot. */
  maxLogBytes = Infinity;
  private isUrgent = false;
  private quickSnapshots = 0;
  private seenChanges = 0;
  private takenAtMs = Number.NEGATIVE_INFINITY;

  /** @param largestBytes the size of the snapshot from which the group has started */
  constructor(private largestBytes: number) {}

  /** @param isUrgent the node has no space for new data */
  want(bytes: number, isUrgent: boolean): void {
    if (this.wantedBytes === 0 || (isUrgent && !this.isUrgent)) this.quickSnapshots = SNAPSHOTS_TO_FREE;
    this.wantedBytes = bytes;
    this.isUrgent = isUrgent;
  }

  /**
   * Call only while space is wanted, and every point has its snapshot.
   *
   * @param changes differs from the last call's if the state has changed
   * @param holdsLog whether the group's entries keep too many segments on disk
   */
  isDue(changes: number, holdsLog: boolean, nowMs: number): boolean {
    if (this.isUrgent && changes !== this.seenChanges) this.quickSnapshots = SNAPSHOTS_TO_FREE;
    this.seenChanges = changes;
    const isQuick = holdsLog || (this.quickSnapshots > 0 && this.largestBytes > SMALL_BYTES);
    return nowMs - this.takenAtMs >= (isQuick ? SHORT_REST_MS : LONG_REST_MS);
  }

  taken(bytes: number, nowMs: number): void {
    this.largestBytes = Math.max(this.largestBytes, bytes);
    this.quickSnapshots--;
    this.takenAtMs = nowMs;
  }
}

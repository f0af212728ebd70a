/** Estimates a group's use of the disk. */
export interface CheckpointSize {
  /** The records and bodies in memory, which every snapshot writes again. */
  readonly stateBytes: number;
  /** The size of the pages that no stored snapshot has yet. */
  readonly newPageBytes: number;
  /** The size of the newest snapshot plus the working copy of its pages. Draining the queues would free this space. */
  readonly backlogBytes: number;
}

/**
 * The number of snapshots after which deleted data has left the disk. Two are kept, so the third deletes the pages that
 * only an older one used.
 */
const SNAPSHOTS_TO_FREE = 3;
/**
 * A group whose snapshots have never exceeded this size has little to free, so it takes no quick extra snapshots. They
 * would delay the builds of other groups.
 */
const SMALL_BYTES = 1024 * 1024;
const SHORT_REST_MS = 1_000;
/** All replicas build each snapshot, so a disk that merely stays nearly full must not keep them busy. */
const LONG_REST_MS = 60_000;

/**
 * Decides when a group takes further snapshots, to delete old entries and pages from a disk that is nearly full
 * (rule D12).
 */
export class Reclaiming {
  /** How many bytes of disk space the node needs to free, or 0. */
  wantedBytes = 0;
  /**
   * The most log, in bytes, that a shard may have without a snapshot before its writes are paused. Only log written
   * since the limit was set counts. Infinity while the disk has room.
   */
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
   * Whether to request another snapshot now. Call it only while `wantedBytes` is above 0 and no snapshot is pending.
   *
   * @param changes a counter that differs from the last call's if the state has changed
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

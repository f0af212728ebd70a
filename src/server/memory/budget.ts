/** Shares of the budget. The rest is for the work that goes on. */
const SHORT_SHARE = 0.8;
const RECOVERED_SHARE = 0.7;
/** Above this share, a node refuses work without waiting for a collection. */
const URGENT_SHARE = 0.9;
/** The runtime returns freed memory to the system within this time after a collection. */
const SETTLE_MS = 500;
/** A collection takes a core, so it is followed by a pause of this length, or of several times its own duration. */
const MIN_PAUSE_MS = 1_000;
const PAUSE_FACTOR = 4;

/** The snapshot worker loads a second copy of a group's records. */
export interface SnapshotCopy {
  /** An estimate for the largest group. */
  readonly bytes: number;
  /** Whether a build is running, whose copy is then part of the resident memory. */
  readonly isLoaded: boolean;
}

export interface ProcessMemory {
  residentBytes(): number;
  /** Starts to free all garbage. */
  collectAll(): void;
  isCollecting(): boolean;
}

/**
 * Decides whether a node is short of memory. Resident memory includes garbage, and an idle runtime may keep that
 * indefinitely. So the budget collects before it reports a shortage, and repeatedly during one.
 *
 * It keeps room for the next snapshot. Otherwise a backlog that grew between two snapshots could make every later one
 * end the process, also after a restart.
 */
export class MemoryBudget {
  isShort = false;
  /** The start of the collection that is running. */
  private startedAtMs: number | undefined;
  private collectAtMs = Number.NEGATIVE_INFINITY;
  private settledAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    readonly bytes: number,
    private readonly memory: ProcessMemory,
  ) {}

  /** Call a few times a second. */
  check(nowMs: number, copy: SnapshotCopy): void {
    const { memory } = this;
    if (this.startedAtMs !== undefined && !memory.isCollecting()) {
      this.settledAtMs = nowMs + SETTLE_MS;
      this.collectAtMs = nowMs + Math.max(MIN_PAUSE_MS, PAUSE_FACTOR * (nowMs - this.startedAtMs));
      this.startedAtMs = undefined;
    }
    const residentBytes = memory.residentBytes();
    // A build that has only begun to load its copy must not end a shortage.
    const share = (residentBytes + (copy.isLoaded && !this.isShort ? 0 : copy.bytes)) / this.bytes;
    if (share < (this.isShort ? RECOVERED_SHARE : SHORT_SHARE)) {
      this.isShort = false;
      return;
    }
    if (nowMs >= this.collectAtMs) {
      memory.collectAll();
      this.startedAtMs = nowMs;
      this.collectAtMs = Number.POSITIVE_INFINITY;
      this.settledAtMs = Number.POSITIVE_INFINITY;
    }
    if (residentBytes >= URGENT_SHARE * this.bytes || nowMs >= this.settledAtMs) this.isShort = true;
  }
}

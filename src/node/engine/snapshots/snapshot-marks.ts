import type { Snapshot } from "../../../core/raft/types.ts";
import type { SnapshotFailure, SnapshotMade } from "./snapshot-maker.ts";
import type { Applied } from "./snapshot-points.ts";

/** An applied index with a known state hash. */
export interface Position {
  readonly index: number;
  readonly stateHash: number;
  /** The bytes and the replay work of the entries applied from startup up to this index. */
  readonly applied: Applied;
}

export const OVERTAKEN: SnapshotFailure = { reason: "overtaken", message: "the replica has passed the marked entry" };

/**
 * Reserves a snapshot of exactly one entry. A build starts from the newest snapshot and cannot go backwards, so the
 * replica takes no later snapshot until the mark is built or cancelled.
 */
export class SnapshotMark {
  /** Set when the replica has applied the entry. */
  position: Position | undefined;
  failure: SnapshotFailure | undefined;
  isOpen = true;
  private done: SnapshotMade | undefined;

  /** @param term the term that the entry at `index` must have */
  constructor(
    readonly index: number,
    readonly term: number,
  ) {}

  get isWanted(): boolean {
    return this.done !== undefined;
  }

  /** Asks for the snapshot. Calls `done` once, unless the mark is cancelled first. */
  build(done: SnapshotMade): void {
    if (this.failure === undefined) this.done = done;
    else done(this.failure, undefined);
  }

  cancel(): void {
    this.isOpen = false;
  }

  end(failure: SnapshotFailure | undefined, snapshot?: Snapshot): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.failure = failure;
    this.done?.(failure, snapshot);
  }
}

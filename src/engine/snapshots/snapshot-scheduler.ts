import { assert } from "../../kernel/assert.ts";
import { limits } from "../../kernel/limits.ts";
import type { Raft } from "../../raft/raft.ts";
import type { GroupId, ReplicaId, Snapshot } from "../../raft/types.ts";
import type { WriteAheadLog } from "../../wal/records.ts";
import type { SnapshotStore } from "../../wal/snapshot-store.ts";
import type { SnapshotFailure, SnapshotMaker, SnapshotOrder } from "./snapshot-maker.ts";
import { type Checkpoint, OVERTAKEN, SnapshotMark } from "./snapshot-marks.ts";
import type { SnapshotPace } from "./snapshot-points.ts";
import type { StateCaptures } from "./state-captures.ts";

/** The newest point that has no snapshot yet. */
interface Pending extends Checkpoint {
  readonly captured: readonly Uint8Array[] | undefined;
  /** When this replica starts to replay, unless a capture has been confirmed by then. */
  readonly replayAtMs: number;
}

export interface SchedulerOptions {
  readonly self: ReplicaId;
  readonly captures: StateCaptures;
  readonly group: GroupId;
  readonly raft: Raft;
  readonly log: WriteAheadLog;
  readonly store: SnapshotStore;
  readonly maker: SnapshotMaker;
  readonly pace: SnapshotPace;
  /** The checkpoint at the last applied entry. */
  readonly present: () => Checkpoint;
  readonly nowMs: () => number;
  readonly taken: (snapshot: Snapshot, durationMs: number, isCaptured: boolean) => void;
  /** @param isUnrecoverable neither of the two kept snapshots is usable, because it or the log after it is unreadable */
  readonly failed: (index: number, failure: SnapshotFailure, isUnrecoverable: boolean) => void;
}

/** Bounds of the exponential backoff after a failed build. */
const FIRST_RETRY_MS = 1_000;
const LAST_RETRY_MS = 60_000;
/**
 * Caps the pause between builds. On a busy machine a build can take a minute. During an equal pause the log would grow
 * by gigabytes, which a restart has to read.
 */
const MAX_REST_MS = 5_000;

/**
 * Decides when and how to build the snapshot of a point. A confirmed capture is written at once. Otherwise the worker
 * replays the log, and the replicas do that one after the other, so that a majority keeps its full speed. A replica
 * that falls behind skips to the newest point.
 */
export class SnapshotScheduler {
  private pending: Pending | undefined;
  private previousPointMs: number;
  /** `appliedBytes` at the newest snapshot. */
  private snapshotBytes = 0;
  private isMaking = false;
  private notBeforeMs = Number.NEGATIVE_INFINITY;
  private retryMs = FIRST_RETRY_MS;
  /** The newest snapshot, if it was unreadable. The next build starts from the previous one. */
  private damaged: Snapshot | undefined;
  /** The builds that found damage since the last success. */
  private unreadable = 0;
  /** The entries of which backups want a snapshot, in ascending order. */
  private marks: SnapshotMark[] = [];

  constructor(private readonly options: SchedulerOptions) {
    this.previousPointMs = options.nowMs();
  }

  get making(): boolean {
    return this.isMaking;
  }

  /** Called when the entry just applied is a point. */
  reached(): void {
    const { raft, self, present, captures, pace } = this.options;
    const point = present();
    const { voters } = raft.log.configurations.at(point.index);
    // A node that joined later does not know the members before the first change in its log. A snapshot of this point
    // would pass an empty configuration to other replicas.
    if (voters.length === 0) return;
    // A sole voter has no peer to confirm its capture.
    const captured = raft.configuration.voters.length > 1 ? captures.take(point.index) : undefined;
    const nowMs = this.options.nowMs();
    const { maxSnapshotSlotMs = limits.maxSnapshotSlotMs } = pace;
    const slotMs = Math.min((nowMs - this.previousPointMs) / voters.length, maxSnapshotSlotMs);
    // The peers get one slot to confirm a capture.
    const slots = voters.filter((voter) => voter < self).length + (captured === undefined ? 0 : 1);
    // Keep an earlier time. Otherwise each new point would postpone the replay, and the log would never be compacted.
    const replayAtMs = Math.min(nowMs + slots * slotMs, this.pending?.replayAtMs ?? Infinity);
    this.pending = { ...point, captured, replayAtMs };
    this.previousPointMs = nowMs;
  }

  /** Resets the counters after a snapshot from the leader has replaced the state. */
  restart(): void {
    this.pending = undefined;
    this.snapshotBytes = this.options.present().appliedBytes;
    for (const mark of this.marks) if (mark.index <= this.options.raft.log.appliedIndex) mark.end(OVERTAKEN);
  }

  get hasMarks(): boolean {
    return this.marks.length > 0;
  }

  mark(index: number, term: number): SnapshotMark {
    const mark = new SnapshotMark(index, term);
    this.marks = [...this.marks, mark].toSorted((one, other) => one.index - other.index);
    const { appliedIndex } = this.options.raft.log;
    if (index < appliedIndex) mark.end(OVERTAKEN);
    else this.noteMarks(appliedIndex);
    return mark;
  }

  /** Records the state for the marks of the entry that was applied last. */
  noteMarks(appliedIndex: number): void {
    const { raft, present } = this.options;
    for (const mark of this.marks) {
      if (mark.index !== appliedIndex) continue;
      if (raft.log.term(appliedIndex) === mark.term) mark.checkpoint = present();
      else mark.end(OVERTAKEN);
    }
  }

  /** Fails the marks, because the group has stopped applying. */
  stop(): void {
    for (const mark of this.marks.splice(0)) mark.end({ reason: "died", message: "the group has stopped" });
  }

  tick(nowMs: number): void {
    const { raft, captures } = this.options;
    if (this.isMaking || raft.snapshots.isInstalling) return;
    if (this.hasMarks && this.serveMarks(nowMs)) return;
    const { pending } = this;
    if (pending === undefined || nowMs < this.notBeforeMs) return;
    // A retry replays, in case the capture was at fault.
    const hasFailed = this.retryMs > FIRST_RETRY_MS;
    if (pending.captured !== undefined && !hasFailed && captures.isConfirmed(pending.index)) {
      this.make(pending, nowMs, pending.captured);
    } else if (nowMs >= pending.replayAtMs) this.make(pending, nowMs);
  }

  /** Answers the marks of the newest snapshot, and builds the next one. @returns whether later snapshots must wait */
  private serveMarks(nowMs: number): boolean {
    const newest = this.options.raft.log.snapshot;
    for (const mark of this.marks) if (mark.isWanted && mark.index === newest?.index) mark.end(undefined, newest);
    this.marks = this.marks.filter(({ isOpen }) => isOpen);
    const [first] = this.marks;
    if (first?.checkpoint === undefined) return false;
    if (first.isWanted) this.make(first.checkpoint, nowMs);
    return true;
  }

  private make(checkpoint: Checkpoint, startMs: number, captured?: readonly Uint8Array[]): void {
    const { group, raft, log, store, maker } = this.options;
    const { index, stateHash, appliedBytes } = checkpoint;
    const base = captured === undefined ? this.base() : undefined;
    const pinned = captured === undefined ? log.pin(group, (base?.index ?? 0) + 1, index) : undefined;
    const excerpt = pinned?.excerpt ?? { group, from: index + 1, to: index, segments: [], positions: [] };
    const release = base === undefined ? (): void => {} : store.pin(group, base);
    const configuration = raft.log.configurations.at(index);
    assert(configuration.voters.length > 0, "a snapshot's configuration has voters");
    const point = { ...raft.log.point(index), configuration };
    const baseDatabase = base && store.database(group, base);
    const target = store.target(group);
    const order: SnapshotOrder = { group, base, baseDatabase, target, captured, excerpt, point, stateHash };
    const { pending } = this;
    if (pending !== undefined && pending.index <= index) this.pending = undefined;
    this.isMaking = true;
    maker.make(order, (failure, snapshot) => {
      this.isMaking = false;
      pinned?.release();
      release();
      const durationMs = this.options.nowMs() - startMs;
      if (snapshot !== undefined) return this.made(snapshot, order, appliedBytes, durationMs);
      // Retry the point, unless an installed snapshot has passed it.
      if (pending !== undefined && pending.index > (raft.log.snapshot?.index ?? 0)) {
        this.pending ??= pending;
      }
      this.failed(order, failure);
    });
  }

  /** The snapshot from which the next build starts. */
  private base(): Snapshot | undefined {
    const { group, raft, store } = this.options;
    const newest = raft.log.snapshot;
    if (newest === undefined || newest !== this.damaged) return newest;
    const previous = store.previous(group, newest);
    return (previous?.index ?? 0) >= raft.log.compacted.index ? previous : newest;
  }

  private made(snapshot: Snapshot, order: SnapshotOrder, appliedBytes: number, durationMs: number): void {
    const { group, raft, store, nowMs, taken, pace } = this.options;
    store.adopt(group, snapshot, order.target?.database);
    // Pause for as long as the build took, so that builds use about half a core under full load.
    this.notBeforeMs = nowMs() + Math.min(durationMs, MAX_REST_MS);
    this.retryMs = FIRST_RETRY_MS;
    this.unreadable = 0;
    const { maxTrailingBytes = limits.maxTrailingBytes } = pace;
    // Bound the trailing entries by size. Otherwise thousands of large batches would make a restart read gigabytes.
    const entryBytes =
      Math.max(1, appliedBytes - this.snapshotBytes) / Math.max(1, snapshot.index - (raft.log.snapshot?.index ?? 0));
    const trailing = Math.floor(maxTrailingBytes / entryBytes);
    if (!raft.snapshots.taken(snapshot, store.compactableIndex(group), trailing)) return;
    this.snapshotBytes = appliedBytes;
    taken(snapshot, durationMs, order.captured !== undefined);
  }

  private failed({ base, point, captured }: SnapshotOrder, failure: SnapshotFailure | undefined): void {
    const { group, store, nowMs, failed } = this.options;
    this.notBeforeMs = nowMs() + this.retryMs;
    this.retryMs = Math.min(2 * this.retryMs, LAST_RETRY_MS);
    const found = failure ?? { reason: "died", message: "the build ended without a result" };
    if (found.reason === "damaged") store.closeTarget(group);
    if (found.reason === "damaged" && captured === undefined) {
      this.damaged = base;
      this.unreadable += 1;
    }
    failed(point.index, found, this.unreadable > 1);
    for (const mark of this.marks) if (mark.index === point.index) mark.end(found);
  }
}

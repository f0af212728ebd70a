import { assert } from "../../../core/kernel/assert.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { PagePlace } from "../../../core/kernel/snapshot-pages.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { GroupId, ReplicaId, Snapshot } from "../../../core/raft/types.ts";
import type { WriteAheadLog } from "../../../core/wal/records.ts";
import type { SnapshotStore } from "../../../core/wal/snapshot-store.ts";
import { nodeLimits } from "../../limits.ts";
import type { Capture } from "./capture.ts";
import type { CapturedState, SnapshotFailure, SnapshotMaker, SnapshotOrder } from "./snapshot-maker.ts";
import { type Position, OVERTAKEN, SnapshotMark } from "./snapshot-marks.ts";
import type { Applied, SnapshotPace } from "./snapshot-points.ts";
import type { StateCaptures } from "./state-captures.ts";

/** A log entry at which a snapshot is due, but has not been built yet. */
interface Pending extends Position {
  capture: Capture | undefined;
  /**
   * When this replica starts to build the snapshot by replaying the log, unless a majority has confirmed the checksum
   * of the captured state by then.
   */
  replayAtMs: number;
  /**
   * The delay before the snapshot is built by replaying the log. It restarts with each turn that encodes a part of the
   * captured state.
   */
  readonly waitMs: number;
  /** The upper bound on `replayAtMs`, however long the capture takes to encode. */
  readonly latestMs: number;
}

export interface SnapshotSchedulerDependencies {
  readonly self: ReplicaId;
  readonly captures: StateCaptures;
  readonly group: GroupId;
  readonly raft: Raft;
  readonly log: WriteAheadLog;
  readonly store: SnapshotStore;
  readonly maker: SnapshotMaker;
  readonly pace: SnapshotPace;
  /** The position at the last applied entry. */
  readonly present: () => Position;
  /** Whether the group has reached the base level. This release cannot write a state below it. */
  readonly isWritable: () => boolean;
  /** Whether the group's entries keep too many segments of the node's log on disk. */
  readonly holdsLog: () => boolean;
  /** How many bytes of disk space the node needs to free. */
  readonly wantedBytes: () => number;
  readonly nowMs: () => number;
  readonly taken: (snapshot: Snapshot, durationMs: number, isCaptured: boolean) => void;
  /**
   * @param isUnrecoverable neither of the two kept snapshots is usable, because it or the log after it is unreadable
   */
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
/** A build that takes longer counts as hanging, and writers no longer wait for it. */
const HANGING_MS = 60_000;
/**
 * The scheduler waits at most this many times `maxSnapshotSlotMs` for the event loop to encode a captured state, and
 * then builds the snapshot by replaying the log. Encoding is slow while the replica catches up, but still far quicker
 * than a replay.
 */
const ENCODING_SLOTS = 10;

/**
 * Decides when and how to build a snapshot that is due. If the event loop has captured the state and a majority has
 * confirmed its checksum, that capture is written at once. Otherwise the worker replays the log, and the replicas do
 * that one after the other, so that a majority keeps its full speed. A replica that falls behind skips to the newest
 * point.
 */
export class SnapshotScheduler {
  /**
   * Set while the node's snapshots lag. A build then skips the pause after the previous one, and runs at full speed.
   */
  isUrgent = false;
  /** The counters of applied bytes and work at the newest snapshot. */
  covered: Applied = { bytes: 0, work: 0, liveWork: 0, growthWork: 0 };
  /** The newest snapshot point, until a majority has confirmed the state captured there or a build has begun. */
  private pending: Pending | undefined;
  /** The newest snapshot point whose captured state has a checksum that a majority has confirmed. */
  private confirmed: Pending | undefined;
  private previousPointMs: number;
  /** When the running build began. */
  private makingSinceMs: number | undefined;
  /**
   * The last snapshot in the database that was built from a captured state. It already has the pages with ids up to
   * `lastPage`, so a later capture need not supply them.
   */
  private written: { readonly snapshot: Snapshot; readonly lastPage: number } | undefined;
  private notBeforeMs = Number.NEGATIVE_INFINITY;
  private retryMs = FIRST_RETRY_MS;
  /** The newest snapshot, if it was unreadable. The next build starts from the previous one. */
  private damaged: Snapshot | undefined;
  /** How many builds have found damaged data since the last successful one. */
  private unreadable = 0;
  /** The entries at which backups have reserved a snapshot, in ascending order. */
  private marks: SnapshotMark[] = [];

  constructor(private readonly deps: SnapshotSchedulerDependencies) {
    this.previousPointMs = deps.nowMs();
  }

  get making(): boolean {
    return this.makingSinceMs !== undefined;
  }

  /** Whether every snapshot that was due has been built, and the pause after the last build is over. */
  isFree(nowMs: number): boolean {
    return !this.hasPoint && this.isRested(nowMs);
  }

  private get hasPoint(): boolean {
    return this.making || this.pending !== undefined || this.confirmed !== undefined;
  }

  /** Whether a snapshot can be expected even if no further entry arrives. */
  get isCatchingUp(): boolean {
    return this.hasPoint && !this.hasFailed && !this.hasMarks;
  }

  /** Whether the pause after a successful build, or the backoff after a failed one, is over. */
  isRested(nowMs: number): boolean {
    return nowMs >= this.notBeforeMs;
  }

  /** Lets the next build start at once, because the cause of the failures may be gone. */
  endBackoff(): void {
    this.notBeforeMs = Number.NEGATIVE_INFINITY;
    this.retryMs = FIRST_RETRY_MS;
  }

  /** Whether builds fail or hang, or wait for a backup. */
  isStuck(nowMs: number): boolean {
    return this.hasFailed || this.hasMarks || nowMs - (this.makingSinceMs ?? nowMs) > HANGING_MS;
  }

  private get hasFailed(): boolean {
    return this.retryMs > FIRST_RETRY_MS;
  }

  /** Called when the entry just applied is a snapshot point, at which every replica takes a snapshot. */
  reached(): void {
    const { raft, self, present, captures, pace } = this.deps;
    const point = present();
    const { voters } = raft.log.configurations.at(point.index);
    // A node that joined later does not know the members before the first change in its log. A snapshot of this point
    // would pass an empty configuration to other replicas.
    if (voters.length === 0) return;
    this.noticeConfirmation();
    this.pending?.capture?.release();
    // Capture the state only if there are other voters, because a majority must confirm its checksum.
    const capture = raft.configuration.voters.length > 1 ? captures.take(point.index) : undefined;
    const nowMs = this.deps.nowMs();
    const { maxSnapshotSlotMs = nodeLimits.maxSnapshotSlotMs } = pace;
    const slotMs = Math.min((nowMs - this.previousPointMs) / voters.length, maxSnapshotSlotMs);
    // Replicas build by replay one after the other, `slotMs` apart and in the order of their ids. Before that, the
    // peers get `slotMs` to confirm a captured state, plus `maxSnapshotSlotMs` if its encoding takes several turns.
    const confirmMs = capture === undefined ? 0 : slotMs + (capture.isComplete ? 0 : maxSnapshotSlotMs);
    const waitMs = voters.filter((voter) => voter < self).length * slotMs + confirmMs;
    // Keep the start time of a snapshot that is already pending. Otherwise each new snapshot point would postpone the
    // replay, and the log would never be compacted.
    const replayAtMs = Math.min(nowMs + waitMs, this.pending?.replayAtMs ?? Infinity);
    const earlierMs = this.isEncoding ? this.pending?.latestMs : this.pending?.replayAtMs;
    const latestMs = earlierMs ?? nowMs + ENCODING_SLOTS * maxSnapshotSlotMs;
    this.pending = { ...point, capture, replayAtMs, waitMs, latestMs };
    this.previousPointMs = nowMs;
  }

  /** Encodes the next part of the newest capture. @returns false if another turn should follow */
  proceed(): boolean {
    const { pending } = this;
    if (pending?.capture?.isComplete !== false) return true;
    const { captures, nowMs } = this.deps;
    pending.replayAtMs = Math.min(nowMs() + pending.waitMs, pending.latestMs);
    if (captures.proceed(pending.capture)) return pending.capture.isComplete;
    dropCapture(pending);
    return true;
  }

  get isEncoding(): boolean {
    return this.pending?.capture?.isComplete === false;
  }

  private noticeConfirmation(): void {
    const { pending } = this;
    // After a failed build, ignore the capture and build by replay, in case the capture caused the failure.
    if (pending?.capture === undefined || this.hasFailed || !this.deps.captures.isConfirmed(pending.capture)) return;
    this.confirmed?.capture?.release();
    this.confirmed = pending;
    this.pending = undefined;
  }

  /** Drops the pending snapshots up to `index`, and releases the pages that their captured states pin. */
  forget(index: number = Infinity): void {
    for (const slot of ["pending", "confirmed"] as const) {
      const point = this[slot];
      if (point === undefined || point.index > index) continue;
      dropCapture(point);
      this[slot] = undefined;
    }
  }

  /** Resets the counters after a snapshot from the leader has replaced the state. */
  restart(): void {
    this.forget();
    this.covered = this.deps.present().applied;
    for (const mark of this.marks) if (mark.index <= this.deps.raft.log.appliedIndex) mark.end(OVERTAKEN);
  }

  get hasMarks(): boolean {
    return this.marks.length > 0;
  }

  mark(index: number, term: number): SnapshotMark {
    const mark = new SnapshotMark(index, term);
    this.marks = [...this.marks, mark].toSorted((one, other) => one.index - other.index);
    const { appliedIndex } = this.deps.raft.log;
    if (index < appliedIndex) mark.end(OVERTAKEN);
    else this.noteMarks(appliedIndex);
    return mark;
  }

  /** Records the state hash and counters for each backup that has reserved a snapshot at the entry just applied. */
  noteMarks(appliedIndex: number): void {
    const { raft, present, isWritable } = this.deps;
    for (const mark of this.marks) {
      if (mark.index !== appliedIndex) continue;
      if (raft.log.term(appliedIndex) !== mark.term) mark.end(OVERTAKEN);
      else if (isWritable()) mark.position = present();
      else mark.end({ reason: "died", message: "the group does not serve yet" });
    }
  }

  /** Fails the snapshots that backups have reserved, because the group has stopped applying. */
  stop(): void {
    this.forget();
    for (const mark of this.marks.splice(0)) mark.end({ reason: "died", message: "the group has stopped" });
  }

  tick(nowMs: number): void {
    this.noticeConfirmation();
    if (this.making || this.deps.raft.snapshots.isInstalling) return;
    if (this.hasMarks && this.serveMarks(nowMs)) return;
    const { pending, confirmed } = this;
    const mayHurry = this.isUrgent && !this.hasFailed;
    if (nowMs < this.notBeforeMs && !mayHurry) return;
    if (confirmed !== undefined && !this.hasFailed) this.make(confirmed, nowMs, confirmed.capture);
    else if (pending === undefined) {
      if (confirmed !== undefined) this.make(confirmed, nowMs);
    } else if (nowMs >= pending.replayAtMs || (mayHurry && pending.capture === undefined)) this.make(pending, nowMs);
  }

  /**
   * Serves the *marks*, the entries at which backups have reserved a snapshot. Completes those that the newest snapshot
   * already satisfies, and starts the build for the next one.
   *
   * @returns whether other snapshots must wait, because a later snapshot would make that mark impossible to build
   */
  private serveMarks(nowMs: number): boolean {
    const newest = this.deps.raft.log.snapshot;
    for (const mark of this.marks) if (mark.isWanted && mark.index === newest?.index) mark.end(undefined, newest);
    this.marks = this.marks.filter(({ isOpen }) => isOpen);
    const [first] = this.marks;
    if (first?.position === undefined) return false;
    if (first.isWanted) this.make(first.position, nowMs);
    return true;
  }

  private make(position: Position, startMs: number, capture?: Capture): void {
    const { group, raft, log, store, maker } = this.deps;
    const { index, stateHash, applied } = position;
    const base = this.base();
    const pinned = capture === undefined ? log.pin(group, (base?.index ?? 0) + 1, index) : undefined;
    const excerpt = pinned?.excerpt ?? { group, from: index + 1, to: index, segments: [], positions: [] };
    const release = base === undefined ? (): void => {} : store.pin(group, base);
    const configuration = raft.log.configurations.at(index);
    assert(configuration.voters.length > 0, "a snapshot's configuration has voters");
    const point = { ...raft.log.point(index), configuration };
    const baseDatabase = base && store.database(group, base);
    const target = store.target(group);
    const wantedBytes = this.deps.wantedBytes();
    const captured = capture && this.toOrder(capture, base);
    const order: SnapshotOrder = {
      group,
      base,
      baseDatabase,
      target,
      captured,
      excerpt,
      point,
      stateHash,
      wantedBytes,
      isUrgent: this.isUrgent,
    };
    const covered = [this.pending, this.confirmed].find((each) => each !== undefined && each.index <= index);
    // The build owns the capture from here on, so `forget` must not release it.
    if (capture !== undefined) this.confirmed = undefined;
    this.forget(index);
    this.makingSinceMs = startMs;
    maker.make(order, (failure, snapshot) => {
      this.makingSinceMs = undefined;
      pinned?.release();
      release();
      capture?.release();
      if (snapshot !== undefined) {
        const isShared = capture !== undefined && target !== undefined;
        this.written = isShared ? { snapshot, lastPage: capture.lastPage } : undefined;
        return this.made(snapshot, order, applied, this.deps.nowMs() - startMs);
      }
      // Retry the due snapshot that this build would have covered, unless a snapshot from the leader has passed it.
      if (covered !== undefined && covered.index > (raft.log.snapshot?.index ?? 0) && this.confirmed === undefined) {
        this.pending ??= { ...covered, capture: undefined };
      }
      this.failed(order, failure);
    });
  }

  /**
   * Converts a capture for the worker. Pages that the base snapshot already has are passed by id only, because copying
   * the location of every page to the worker would block the loop for too long.
   */
  private toOrder({ pieces, checksum }: Capture, base: Snapshot | undefined): CapturedState {
    const { written } = this;
    const lastPage = written !== undefined && written.snapshot === base ? written.lastPage : 0;
    const isInBase = ({ id, source }: PagePlace): boolean => id <= lastPage || source === undefined;
    return {
      pieces: pieces.map((piece) => (piece instanceof Uint8Array || !isInBase(piece) ? piece : piece.id)),
      checksum,
    };
  }

  /** The snapshot from which the next build starts. */
  private base(): Snapshot | undefined {
    const { group, raft, store } = this.deps;
    const newest = raft.log.snapshot;
    if (newest === undefined || newest !== this.damaged) return newest;
    const previous = store.previous(group, newest);
    return (previous?.index ?? 0) >= raft.log.compacted.index ? previous : newest;
  }

  private made(snapshot: Snapshot, order: SnapshotOrder, applied: Applied, durationMs: number): void {
    const { group, raft, store, nowMs, taken, pace, holdsLog } = this.deps;
    store.adopt(group, snapshot, order.target?.database);
    // Pause for as long as the build took, so that builds use about half a core under full load.
    this.notBeforeMs = nowMs() + Math.min(durationMs, MAX_REST_MS);
    this.retryMs = FIRST_RETRY_MS;
    this.unreadable = 0;
    const { maxTrailingBytes = limits.maxTrailingBytes } = pace;
    // Bound the trailing entries by size. Otherwise thousands of large batches would make a restart read gigabytes.
    const entryBytes =
      Math.max(1, applied.bytes - this.covered.bytes) / Math.max(1, snapshot.index - (raft.log.snapshot?.index ?? 0));
    const trailing = holdsLog() ? 0 : Math.floor(maxTrailingBytes / entryBytes);
    if (!raft.snapshots.taken(snapshot, store.compactableIndex(group), trailing)) return;
    this.covered = applied;
    taken(snapshot, durationMs, order.captured !== undefined);
  }

  private failed({ base, point, captured }: SnapshotOrder, failure: SnapshotFailure | undefined): void {
    const { group, store, nowMs, failed } = this.deps;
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

function dropCapture(point: Pending): void {
  point.capture?.release();
  point.capture = undefined;
}

/**
 * Snapshots let Raft compact the log, which bounds its size and the time of a restart. This folder decides when a group
 * takes one, builds it, and installs one from a leader. docs/internals/storage.md has the formats and the figures.
 *
 * Terms:
 *
 * - A *snapshot* is a group's whole state at one entry. Every replica writes the same bytes for it.
 * - A *page* is an immutable part of a state that lives on disk. A *record* is a part that lives in memory.
 * - A *checkpoint* is a snapshot that is stored in a database, where it shares pages with the previous one.
 * - A *point* is a log entry at which every replica takes a snapshot. A *mark* is an entry at which one replica takes a
 *   snapshot for a backup. A *position* is an applied entry with its state hash and counters.
 * - A *build* writes one snapshot, on the worker thread. Its input is either a *capture*, which is the state as the
 *   event loop has encoded it, or a *replay* of the log on top of the previous snapshot, its *base*.
 * - *Work* estimates the time that entries take to apply. One *budget* is `maxReplayWork` units of work. The *lag* is
 *   the work that no snapshot covers yet, which a restart would have to repeat.
 *
 * The life of a snapshot:
 *
 * 1. A replica asks the leader for a point: after a budget of work (`replay-budget.ts`), after enough bytes
 *    (`snapshot-points.ts`), or to free disk space (`reclaiming.ts`). It asks less often while a backlog of messages
 *    grows (`backlog-growth.ts`).
 * 2. At the point, each replica captures its state if that has few records, and sends its checksum to the others
 *    (`state-captures.ts`). The capture is used only if a majority agrees (rule R8).
 * 3. `snapshot-scheduler.ts` orders the build, from the capture or else by replay. `snapshot-build.ts` runs it.
 * 4. Raft compacts the log. A follower that needs compacted entries gets the snapshot instead
 *    (`snapshot-installer.ts`).
 *
 * If builds do not keep up (rule D11), they first become *urgent* and run back to back. Client writes are paused when a
 * majority lags. A single lagging follower is *suspended* instead: it gets no entries until its build is done
 * (`lagging-replicas.ts`).
 */
import { isServed } from "../../../core/kernel/feature-level.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { Effects } from "../../../core/raft/outbox.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import { CONTROL_GROUP, type Entry, type GroupId, type ReplicaId, type Snapshot } from "../../../core/raft/types.ts";
import { LogDamageError } from "../../../core/wal/errors.ts";
import type { WriteAheadLog } from "../../../core/wal/records.ts";
import type { SnapshotStore } from "../../../core/wal/snapshot-store.ts";
import { nodeLimits } from "../../limits.ts";
import type { StateMachine } from "../consensus/state-machine.ts";
import type { EngineStatistics } from "../statistics.ts";
import { BacklogGrowth } from "./backlog-growth.ts";
import type { LaggingReplicas } from "./lagging-replicas.ts";
import { type CheckpointSize, Reclaiming } from "./reclaiming.ts";
import { type BudgetedGroup, decideOnLag, isLagging, type Lag, LiveWork, WritePacer } from "./replay-budget.ts";
import { SnapshotInstaller } from "./snapshot-installer.ts";
import type { SnapshotFailure, SnapshotMaker } from "./snapshot-maker.ts";
import type { SnapshotMark } from "./snapshot-marks.ts";
import { type Applied, type SnapshotPace, SnapshotPoints, workOf } from "./snapshot-points.ts";
import { SnapshotScheduler } from "./snapshot-scheduler.ts";
import type { StateCaptures } from "./state-captures.ts";

export interface SnapshotDependencies {
  readonly store: SnapshotStore;
  readonly maker: SnapshotMaker;
}

/** Snapshot events for the operator's log. */
export type SnapshotEvent =
  | { readonly type: "taken"; readonly snapshot: Snapshot; readonly durationMs: number; readonly isCaptured: boolean }
  | { readonly type: "failed"; readonly index: number; readonly failure: SnapshotFailure }
  | { readonly type: "installed"; readonly snapshot: Snapshot }
  /** The leader sends this replica no entries until its snapshots have caught up. */
  | { readonly type: "suspended" }
  /** A snapshot from the leader was rejected. */
  | { readonly type: "refused"; readonly snapshot: Snapshot; readonly error: Error };

export interface GroupSnapshotsDependencies extends SnapshotDependencies {
  readonly group: GroupId;
  readonly self: ReplicaId;
  readonly captures: StateCaptures;
  readonly raft: Raft;
  readonly machine: StateMachine<unknown>;
  readonly log: WriteAheadLog;
  readonly pace: SnapshotPace;
  readonly statistics: EngineStatistics;
  /** The size of the entries applied since startup. */
  readonly appliedBytes: () => number;
  readonly nowMs: () => number;
  readonly wake: () => void;
  /** Whether this node is no longer a member of the group. */
  readonly isOutside: () => boolean;
  readonly news: (news: SnapshotEvent) => void;
  /**
   * Asks the leader for a `point` entry, at which every replica takes a snapshot. The leader ignores the request if it
   * already has one after this index.
   */
  readonly requestPoint: (after: number) => void;
  readonly lagging: Pick<LaggingReplicas, "report" | "demandPause">;
  /** Called when an installed snapshot has replaced the state. */
  readonly jumped: () => void;
  /** The disk failed (rule D9). */
  readonly failed: (error: Error) => void;
}

/**
 * After replaying its log at startup, a replica requests no snapshot for this long. Every replica would build it, which
 * would slow down those that are still replaying.
 */
const AFTER_REPLAY_MS = 3_000;
/** The estimated size of a record in a snapshot. */
const RECORD_BYTES = 128;
/** The log segments that a large state may keep on a nearly full disk: more than `maxTrailingBytes` can span. */
const TRAILING_SEGMENTS = 4;
/** A build's cost to load and write one record, in units of replay work. */
const WORK_PER_RECORD = 4;
/**
 * While snapshots are postponed, a group may keep one more log segment for each this many records of its state. The log
 * reaches back two snapshots, so the postponement lengthens it by about that much.
 */
const RECORDS_PER_SEGMENT = 16_000;
/** The length of a write pause when the log outgrows a nearly full disk. It is repeated until the snapshot is done. */
const SPACE_PAUSE_MS = 1_000;

/** One group's snapshots on one node. */
export class GroupSnapshots implements BudgetedGroup {
  readonly budget: number;
  /**
   * The index of the newest snapshot point that this replica has applied, or 0. Restoring a snapshot does not set it,
   * because that snapshot may have been taken at another entry.
   */
  pointIndex = 0;
  readonly reclaiming: Reclaiming;
  private readonly points: SnapshotPoints;
  private readonly scheduler: SnapshotScheduler;
  private readonly installer: SnapshotInstaller;
  private readonly pacer: WritePacer;
  private readonly live = new LiveWork();
  private readonly growth = new BacklogGrowth();
  private counted = { stateHash: Number.NaN, records: 0 };
  /** The last entry of the replay at startup. It is lowered if a leader truncates the log. */
  private startIndex: number;
  private requestsFromMs = Number.NEGATIVE_INFINITY;
  private serves = true;
  /** The number of log segments that the group kept on disk at its last snapshot point. */
  private pointedSegments = 0;
  /**
   * The value of {@link buildBytes} when the last build failed on a full disk. Cleared once a build succeeds or a newer
   * snapshot point replaces the failed one.
   */
  private oversizedBytes: number | undefined;
  /** The value of `appliedBytes` when `reclaiming.maxLogBytes` was last unlimited. */
  private unlimitedBytes = 0;

  constructor(private readonly deps: GroupSnapshotsDependencies) {
    const { machine, raft, pace } = deps;
    this.budget = pace.maxReplayWork ?? nodeLimits.maxReplayWork;
    this.startIndex = raft.log.lastIndex;
    this.reclaiming = new Reclaiming(raft.log.snapshot?.totalBytes ?? 0);
    this.pacer = new WritePacer(this.budget);
    this.points = new SnapshotPoints(pace, machine, raft.log.appliedIndex);
    this.scheduler = new SnapshotScheduler({
      ...deps,
      present: () => ({ index: raft.log.appliedIndex, stateHash: machine.stateHash(), applied: this.appliedSoFar }),
      isWritable: () => isServed(machine.featureLevel),
      holdsLog: () => this.holdsLog,
      wantedBytes: () => this.reclaiming.wantedBytes,
      taken: (snapshot, durationMs, isCaptured) => this.taken(snapshot, durationMs, isCaptured),
      failed: (index, failure, isUnrecoverable) => this.takeFailed(index, failure, isUnrecoverable),
    });
    this.installer = new SnapshotInstaller({
      ...deps,
      installed: (snapshot) => this.installed(snapshot),
      refused: (snapshot, error) => this.refused(snapshot, error),
    });
    this.countFromHere();
  }

  /** Whether a snapshot is being built. */
  get isBusy(): boolean {
    return this.scheduler.making;
  }

  /** Starts a snapshot if one is due and `serves` is true, and deletes an incoming snapshot that was abandoned. */
  tick(nowMs: number, serves: boolean): void {
    this.serves = serves;
    const { appliedIndex, lastIndex } = this.deps.raft.log;
    // A leader may have replaced uncommitted entries with fewer. In a quiet group, the replay would then never end.
    this.startIndex = Math.min(this.startIndex, lastIndex);
    if (appliedIndex < this.startIndex) this.requestsFromMs = nowMs + AFTER_REPLAY_MS;
    this.growth.count(this.deps.machine.backlog, nowMs);
    if (this.reclaiming.maxLogBytes === Infinity) this.unlimitedBytes = this.deps.appliedBytes();
    // Leave out the replay at startup. Otherwise that work would count as snapshot lag, and pause the writers.
    this.live.count(this.appliedSoFar.work, nowMs, appliedIndex > this.startIndex && this.isBudgeted);
    if (this.oversizedBytes !== undefined) this.replaceOversizedPoint(this.oversizedBytes, nowMs);
    if (serves) this.scheduler.tick(nowMs);
    else this.scheduler.stop();
    this.installer.tidy();
    // Request a snapshot only while no build runs. Otherwise the state captured for it would be replaced before it is
    // written.
    if (!this.scheduler.isFree(nowMs)) return;
    const hasEnoughBytes = this.points.hasEnoughBytes(this.deps.appliedBytes()) && !this.postponesPoint;
    if (this.needsPointForSpace(nowMs) || this.outgrowsDisk || hasEnoughBytes || this.needsPointForLog())
      this.requestPoint();
  }

  get checkpointSize(): CheckpointSize {
    const { machine, store, group } = this.deps;
    const { bodyBytes = 0, pageFile } = machine;
    const newest = store.newest(group);
    // A snapshot from a leader or a backup is a separate file, so the next snapshot in the database cannot share pages
    // with it.
    const sharesPages = newest !== undefined && store.database(group, newest) !== undefined;
    const usedBytes = pageFile?.usedBytes ?? 0;
    const writtenBytes = (pageFile?.writtenBytes ?? 0) - (this.scheduler.covered.pageBytes ?? 0);
    return {
      stateBytes: this.records * RECORD_BYTES + bodyBytes,
      newPageBytes: sharesPages ? Math.min(usedBytes, Math.max(0, writtenBytes)) : usedBytes,
      // A snapshot file duplicates the pages, so this node reaches its disk reserve at half the backlog of its peers.
      // Report no backlog then, so that this node does not make the whole cluster refuse new data.
      backlogBytes: sharesPages ? newest.totalBytes + usedBytes : 0,
    };
  }

  /** Drops the pending snapshots and releases the states captured for them, because the state is being discarded. */
  close(): void {
    this.scheduler.forget();
  }

  /** Whether {@link proceed} has a captured state to encode for a snapshot. */
  get isEncoding(): boolean {
    return this.scheduler.isEncoding;
  }

  get workSincePoint(): number {
    if (!this.canGetPoint || this.postponesPoint) return 0;
    return this.beyondRecords(this.appliedSoFar.work - this.points.previous.work);
  }

  get workSinceSnapshot(): number {
    const { scheduler, deps } = this;
    if (!this.canGetPoint || scheduler.isStuck(deps.nowMs())) return 0;
    return this.beyondRecords(this.live.total - scheduler.covered.liveWork - this.excusedWork);
  }

  get workToBuild(): number {
    const { scheduler } = this;
    if (!scheduler.isCatchingUp || !this.canGetPoint) return 0;
    return this.beyondRecords(this.appliedSoFar.work - scheduler.covered.work - this.excusedWork);
  }

  /**
   * The replay work that does not count as snapshot lag, because it only enlarged the backlog of messages. On a nearly
   * full disk all work counts, because there is no room to keep a new backlog in the log as well as in the state.
   */
  private get excusedWork(): number {
    return this.hasRoom ? this.growth.total - this.scheduler.covered.growthWork : 0;
  }

  private get hasRoom(): boolean {
    return this.reclaiming.wantedBytes === 0;
  }

  /**
   * Whether to postpone the next snapshot because most work goes into a growing backlog. Each build writes all records
   * again, so the distance between snapshots must grow with the number of records. Otherwise the cost of filling a
   * queue would be quadratic.
   */
  private get postponesPoint(): boolean {
    if (!this.growth.isGrowing(this.deps.nowMs()) || !this.hasRoom) return false;
    const { previous } = this.points;
    const work = this.appliedSoFar.work - previous.work;
    return work < WORK_PER_RECORD * this.records && this.growth.total - previous.growthWork > work / 2;
  }

  requestPoint(): void {
    if (this.canGetPoint) this.deps.requestPoint(this.points.previousIndex);
  }

  boundLag(node: Lag, nowMs: number): void {
    const { pacer, budget } = this;
    const { raft, lagging, isOutside } = this.deps;
    pacer.look(this.live.total, nowMs);
    const { outgrowsDisk } = this;
    this.scheduler.isUrgent = isLagging(node) || outgrowsDisk;
    if (!this.scheduler.isUrgent || !this.isBudgeted || isOutside()) return;
    if (outgrowsDisk) return lagging.demandPause(SPACE_PAUSE_MS);
    const { demandedRate, reportedRate, wantsSuspension } = decideOnLag({
      node,
      group: { ofWriters: this.workSinceSnapshot / budget, toBuild: this.workToBuild / budget },
      mayLagAlone: this.hasRoom,
      canBeSuspended: this.deps.group !== CONTROL_GROUP && raft.role !== "leader",
    });
    const demandedMs = pacer.pauseMs(demandedRate);
    if (demandedMs > 0) lagging.demandPause(demandedMs);
    lagging.report({ pauseMs: pacer.pauseMs(reportedRate), wantsSuspension });
  }

  /**
   * Whether the log grows faster than snapshots free it while consumers drain the queues on a nearly full disk. Jobs
   * with large results can cause that.
   */
  private get outgrowsDisk(): boolean {
    const { scheduler, deps } = this;
    // Count only the log written since `reclaiming.maxLogBytes` was set. If the log that filled the disk counted too,
    // every drain would begin with a pause.
    const loggedBytes = deps.appliedBytes() - Math.max(scheduler.covered.bytes, this.unlimitedBytes);
    if (this.hasRoom || loggedBytes <= this.reclaiming.maxLogBytes) return false;
    return deps.group !== CONTROL_GROUP && this.canGetPoint && !scheduler.isStuck(deps.nowMs());
  }

  /** Whether the limit on the log that a restart must replay applies. It needs snapshots. */
  private get isBudgeted(): boolean {
    return this.serves && isServed(this.deps.machine.featureLevel);
  }

  /**
   * Whether this replica can request a snapshot now. It cannot without a leader, or until shortly after its replay at
   * startup. Its entries must not count as snapshot lag then, or they would slow the other groups' writers.
   */
  private get canGetPoint(): boolean {
    const { raft, isOutside, nowMs } = this.deps;
    return this.isBudgeted && raft.leader !== 0 && nowMs() >= this.requestsFromMs && !isOutside();
  }

  private get appliedSoFar(): Applied {
    const bytes = this.deps.appliedBytes();
    const { changes = 0, pageFile } = this.deps.machine;
    return {
      bytes,
      work: workOf(changes, bytes),
      liveWork: this.live.total,
      growthWork: this.growth.total,
      pageBytes: pageFile?.writtenBytes,
    };
  }

  /**
   * Subtracts an allowance of one unit of work for every four records, because a larger state makes a snapshot cost
   * more.
   */
  private beyondRecords(work: number): number {
    return work <= 0 ? 0 : Math.max(0, work - this.records / 4);
  }

  /**
   * The number of records, cached until the state hash changes. Counting visits every table of a shard, and
   * housekeeping needs the number many times a second, even for idle groups.
   */
  private get records(): number {
    const { machine } = this.deps;
    const stateHash = machine.stateHash();
    if (stateHash !== this.counted.stateHash) this.counted = { stateHash, records: machine.records ?? 0 };
    return this.counted.records;
  }

  private get heldSegments(): number {
    return this.deps.log.heldSegments?.(this.deps.group) ?? 0;
  }

  private get holdsLog(): boolean {
    return this.isBudgeted && this.heldSegments >= this.maxHeldSegments;
  }

  /**
   * How many log segments the group may keep on disk before it needs a snapshot. On a nearly full disk, only a group
   * with a large state keeps segments for slow followers, because its snapshot might not fit on their disks.
   */
  private get maxHeldSegments(): number {
    const { pace, raft } = this.deps;
    if (this.reclaiming.wantedBytes === 0) return pace.maxHeldSegments ?? nodeLimits.maxHeldSegments;
    return (raft.log.snapshot?.totalBytes ?? 0) > limits.maxTrailingBytes ? TRAILING_SEGMENTS : 1;
  }

  /**
   * Whether the group needs a snapshot to release old log segments. All groups share the log, so a few old entries of a
   * quiet group can pin the segments that busy groups have filled. Compaction takes two snapshots, so the group
   * requests one with each new segment.
   */
  private needsPointForLog(): boolean {
    if (!this.holdsLog || this.heldSegments === this.pointedSegments) return false;
    return !this.postponesPoint || this.heldSegments >= this.maxHeldSegments + this.records / RECORDS_PER_SEGMENT;
  }

  private needsPointForSpace(nowMs: number): boolean {
    const { reclaiming, deps } = this;
    if (reclaiming.wantedBytes === 0) return false;
    // `machine.changes` also counts every entry, even the `point` entry that triggers a snapshot. Subtract the entries,
    // so that taking a snapshot does not look like a change of the state.
    const changes = (deps.machine.changes ?? 0) - deps.raft.log.appliedIndex;
    return reclaiming.isDue(changes, this.holdsLog, nowMs);
  }

  /** Estimates what a snapshot of the present state would write. */
  private get buildBytes(): number {
    const { stateBytes, newPageBytes } = this.checkpointSize;
    return stateBytes + newPageBytes;
  }

  /**
   * After a build failed on a full disk, gives up that snapshot and requests one at a newer entry. A retry at the old
   * entry would never benefit from a drain or a purge that has made the state smaller since (rule D12). The backoff
   * ends early only if the state has halved, because each failing build briefly takes the disk's last free bytes.
   */
  private replaceOversizedPoint(oversizedBytes: number, nowMs: number): void {
    const { scheduler } = this;
    if (this.reclaiming.wantedBytes === 0 || scheduler.making || !this.canGetPoint) return;
    if (this.buildBytes < oversizedBytes / 2) scheduler.endBackoff();
    if (!scheduler.isRested(nowMs)) return;
    this.oversizedBytes = undefined;
    scheduler.forget();
    this.requestPoint();
  }

  private countFromHere(): void {
    this.growth.forgetPeak(this.deps.machine.backlog);
    this.live.count(this.appliedSoFar.work, this.deps.nowMs(), false);
    this.points.restart(this.deps.raft.log.appliedIndex, this.appliedSoFar);
    this.scheduler.restart();
  }

  get hasMarks(): boolean {
    return this.scheduler.hasMarks;
  }

  /** Reserves a snapshot of the state at exactly this entry, for a backup. See {@link SnapshotMark}. */
  mark(index: number, term: number): SnapshotMark {
    return this.scheduler.mark(index, term);
  }

  /** Called after each applied entry. */
  applied(entry: Entry): void {
    this.live.applied(entry.leaseTimeMs);
    if (this.points.isPoint(entry)) this.reached(entry.index);
    if (this.scheduler.hasMarks) this.scheduler.noteMarks(entry.index);
  }

  private reached(index: number): void {
    this.pointIndex = index;
    // Skip snapshot points during the replay at startup, which a build would slow down. The work stays counted, so this
    // replica requests a new point afterwards.
    if (index <= this.startIndex && this.isBudgeted) return this.points.restart(index, this.points.previous);
    this.points.restart(index, this.appliedSoFar);
    this.pointedSegments = this.heldSegments;
    this.scheduler.reached();
  }

  carryOut({ chunksToStore, install }: Effects): void {
    if (chunksToStore.length > 0) this.installer.store(chunksToStore);
    if (install !== undefined) this.installer.begin(install);
  }

  /** Called when a chunk of the incoming snapshot is durable, or could not be written. */
  stored(error: Error | undefined, snapshot: Snapshot, bytes: number): void {
    this.installer.stored(error, snapshot, bytes);
  }

  /** @returns false when another turn should follow */
  proceed(fraction: number): boolean {
    const isEncoded = this.scheduler.proceed();
    return this.installer.proceed(fraction) && isEncoded;
  }

  /** Reads a chunk for a follower. Returns undefined if the snapshot is gone or unreadable. */
  read(snapshot: Snapshot, offset: number, length: number): Uint8Array | undefined {
    const { store, group } = this.deps;
    try {
      const bytes = store.read(group, snapshot, offset, length);
      return bytes?.length === length ? bytes : undefined;
    } catch {
      return undefined;
    }
  }

  private taken(snapshot: Snapshot, durationMs: number, isCaptured: boolean): void {
    const { statistics, news, wake } = this.deps;
    statistics.snapshotsTaken++;
    this.growth.count(this.deps.machine.backlog, this.deps.nowMs());
    this.growth.forgetPeak(this.deps.machine.backlog);
    this.oversizedBytes = undefined;
    this.reclaiming.taken(snapshot.totalBytes, this.deps.nowMs());
    this.prune();
    news({ type: "taken", snapshot, durationMs, isCaptured });
    wake();
  }

  private takeFailed(index: number, failure: SnapshotFailure, isUnrecoverable: boolean): void {
    const { statistics, news, failed, group, raft } = this.deps;
    statistics.snapshotsFailed++;
    news({ type: "failed", index, failure });
    this.oversizedBytes = failure.reason === "noRoom" ? this.buildBytes : undefined;
    if (failure.reason === "disk") failed(new Error(failure.message));
    // The two snapshots that are kept share pages, so one bad page can damage both. Stop for a repair then: no further
    // snapshot can be built, and the log would grow until the disk is full.
    if (!isUnrecoverable || raft.configuration.voters.length === 1) return;
    const damage = `Group ${group} has no usable snapshot (${failure.message})`;
    failed(new LogDamageError(damage, "start the node again, and it repairs itself from the other nodes"));
  }

  private installed(snapshot: Snapshot): void {
    const { statistics, news, jumped } = this.deps;
    statistics.snapshotsInstalled++;
    this.countFromHere();
    // Stop writing to the present snapshot database. Its snapshots share pages by id, and the state hash does not prove
    // that the leader's ids mean the same pages.
    this.deps.store.closeTarget(this.deps.group);
    this.prune();
    jumped();
    news({ type: "installed", snapshot });
  }

  private refused(snapshot: Snapshot, error: Error): void {
    const { statistics, news } = this.deps;
    statistics.snapshotsRefused++;
    news({ type: "refused", snapshot, error });
  }

  private prune(): void {
    const { store, group, raft } = this.deps;
    store.prune(group, ({ index }) => raft.snapshots.isNeeded(index));
  }
}

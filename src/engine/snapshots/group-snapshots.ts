import type { Effects } from "../../raft/outbox.ts";
import type { Raft } from "../../raft/raft.ts";
import type { GroupId, ReplicaId, Snapshot } from "../../raft/types.ts";
import { LogDamageError } from "../../wal/errors.ts";
import type { WriteAheadLog } from "../../wal/records.ts";
import type { SnapshotStore } from "../../wal/snapshot-store.ts";
import type { StateMachine } from "../consensus/state-machine.ts";
import type { EngineStatistics } from "../statistics.ts";
import { SnapshotInstaller } from "./snapshot-installer.ts";
import type { SnapshotFailure, SnapshotMaker } from "./snapshot-maker.ts";
import type { SnapshotMark } from "./snapshot-marks.ts";
import { type SnapshotPace, SnapshotPoints } from "./snapshot-points.ts";
import { SnapshotScheduler } from "./snapshot-scheduler.ts";
import type { StateCaptures } from "./state-captures.ts";

export interface SnapshotPorts {
  readonly store: SnapshotStore;
  readonly maker: SnapshotMaker;
}

/** Snapshot events for the operator's log. */
export type SnapshotEvent =
  | { readonly type: "taken"; readonly snapshot: Snapshot; readonly durationMs: number; readonly isCaptured: boolean }
  | { readonly type: "failed"; readonly index: number; readonly failure: SnapshotFailure }
  | { readonly type: "installed"; readonly snapshot: Snapshot }
  /** A snapshot from the leader was rejected. */
  | { readonly type: "refused"; readonly snapshot: Snapshot; readonly error: Error };

export interface GroupSnapshotsOptions extends SnapshotPorts {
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
  readonly news: (news: SnapshotEvent) => void;
  /** Called when an installed snapshot has replaced the state. */
  readonly jumped: () => void;
  /** The disk failed (rule D9). */
  readonly failed: (error: Error) => void;
}

/**
 * One group's snapshots on one node. {@link SnapshotScheduler} has local snapshots built off the loop so that the log
 * can be compacted. {@link SnapshotInstaller} installs the leader's snapshot when this replica is too far behind.
 */
export class GroupSnapshots {
  private readonly points: SnapshotPoints;
  private readonly scheduler: SnapshotScheduler;
  private readonly installer: SnapshotInstaller;

  constructor(private readonly options: GroupSnapshotsOptions) {
    const { machine, raft, pace, appliedBytes } = options;
    this.points = new SnapshotPoints(pace, machine);
    this.scheduler = new SnapshotScheduler({
      ...options,
      present: () => ({ index: raft.log.appliedIndex, stateHash: machine.stateHash(), appliedBytes: appliedBytes() }),
      taken: (snapshot, durationMs, isCaptured) => this.taken(snapshot, durationMs, isCaptured),
      failed: (index, failure, isUnrecoverable) => this.takeFailed(index, failure, isUnrecoverable),
    });
    this.installer = new SnapshotInstaller({
      ...options,
      installed: (snapshot) => this.installed(snapshot),
      refused: (snapshot, error) => this.refused(snapshot, error),
    });
  }

  /** Whether a snapshot is being built. */
  get isBusy(): boolean {
    return this.scheduler.making;
  }

  /** Starts a snapshot if one is due and the group `serves`, and deletes an abandoned incoming one. */
  tick(nowMs: number, serves: boolean): void {
    if (serves) this.scheduler.tick(nowMs);
    else this.scheduler.stop();
    this.installer.tidy();
  }

  get hasMarks(): boolean {
    return this.scheduler.hasMarks;
  }

  /** See {@link SnapshotMark}. */
  mark(index: number, term: number): SnapshotMark {
    return this.scheduler.mark(index, term);
  }

  /** Called after each applied entry. */
  applied(index: number, appliedBytes: number): void {
    if (this.points.advance(index, appliedBytes)) this.scheduler.reached();
    if (this.scheduler.hasMarks) this.scheduler.noteMarks(index);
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
  proceed(share: number): boolean {
    return this.installer.proceed(share);
  }

  /** Reads a chunk for a follower. Returns undefined if the snapshot is gone or unreadable. */
  read(snapshot: Snapshot, offset: number, length: number): Uint8Array | undefined {
    const { store, group } = this.options;
    try {
      const bytes = store.read(group, snapshot, offset, length);
      return bytes?.length === length ? bytes : undefined;
    } catch {
      return undefined;
    }
  }

  private taken(snapshot: Snapshot, durationMs: number, isCaptured: boolean): void {
    const { statistics, news, wake } = this.options;
    statistics.snapshotsTaken++;
    this.prune();
    news({ type: "taken", snapshot, durationMs, isCaptured });
    wake();
  }

  private takeFailed(index: number, failure: SnapshotFailure, isUnrecoverable: boolean): void {
    const { statistics, news, failed, group, raft } = this.options;
    statistics.snapshotsFailed++;
    news({ type: "failed", index, failure });
    if (failure.reason === "disk") failed(new Error(failure.message));
    // Checkpoints share pages, so one bad page can damage both. Stop for a repair then: no further snapshot can be
    // built, and the log would grow until the disk is full.
    if (!isUnrecoverable || raft.configuration.voters.length === 1) return;
    const damage = `Group ${group} has no usable snapshot (${failure.message})`;
    failed(new LogDamageError(damage, "start the node again, and it repairs itself from the other nodes"));
  }

  private installed(snapshot: Snapshot): void {
    const { statistics, news, jumped } = this.options;
    statistics.snapshotsInstalled++;
    this.points.restart(this.options.appliedBytes());
    this.scheduler.restart();
    // Checkpoints share pages by id, and the state hash does not prove that the leader's ids mean the same pages.
    this.options.store.closeTarget(this.options.group);
    this.prune();
    jumped();
    news({ type: "installed", snapshot });
  }

  private refused(snapshot: Snapshot, error: Error): void {
    const { statistics, news } = this.options;
    statistics.snapshotsRefused++;
    news({ type: "refused", snapshot, error });
  }

  private prune(): void {
    const { store, group, raft } = this.options;
    store.prune(group, ({ index }) => raft.snapshots.isNeeded(index));
  }
}

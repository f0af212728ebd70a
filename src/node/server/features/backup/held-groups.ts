/** Finds the snapshots of a backup's groups, and keeps them until the backup ends. */
import { ApiError } from "../../../../api/errors.ts";
import type { ConsistentSnapshots } from "../../../engine/consistent-snapshots/consistent-snapshots.ts";
import type { SnapshotGroup } from "../../../engine/consistent-snapshots/consistent-snapshot.ts";
import type { SnapshotFailure, SnapshotMade } from "../../../engine/snapshots/snapshot-maker.ts";
import type { GroupId, Snapshot } from "../../../../core/raft/types.ts";
import type { SnapshotStore } from "../../../../core/wal/snapshot-store.ts";
import { nodeLimits } from "../../../limits.ts";
import type { ControlGroup } from "../../plumbing/groups/control-group.ts";
import type { BackupSource } from "../../plumbing/groups/hosted-groups.ts";
import { MemberError } from "../../plumbing/groups/member-requests.ts";
import type { Peer, Reach } from "./peer-downloads.ts";

/** A group's state: a pinned local snapshot, or the node and the query with which to fetch it. */
export type HeldGroup =
  | { readonly group: GroupId; readonly snapshot: Snapshot }
  | { readonly group: GroupId; readonly peer: Peer; readonly query: string };

export interface HeldGroupsDependencies {
  readonly group: ControlGroup;
  /** One source for each Raft group, indexed by group number. */
  readonly sources: readonly BackupSource[];
  readonly store: Pick<SnapshotStore, "pin" | "read">;
  readonly consistentSnapshots: Pick<ConsistentSnapshots, "start" | "snapshot">;
  /** How long to keep retrying for a consistent snapshot. Defaults to `nodeLimits.maxBackupAttemptsMs`. */
  readonly attemptsMs?: number;
}

/** Where a group's snapshot will come from. `peer` is set unless this node supplies the snapshot itself. */
interface Place extends SnapshotGroup {
  readonly peer: Peer | undefined;
}

/** A consistent snapshot, and where each of its groups is. */
interface Moment {
  readonly snapshotId: number;
  readonly places: readonly Place[];
}

/**
 * The minimum delay between two attempts at a consistent snapshot. Each attempt pauses writes, and the delay lets them
 * proceed.
 */
const RETRY_MS = 250;
/**
 * After this many failed attempts, the cluster is assumed to be slow, and further attempts may pause writes for
 * `maxBackupPauseMs` instead of `backupPauseMs`.
 */
const SHORT_PAUSES = 4;

/** Pins the Raft groups' snapshots for one backup. The `signal` must abort when the backup ends, which unpins them. */
export class HeldGroups {
  private failedAttempts = 0;

  constructor(
    private readonly deps: HeldGroupsDependencies,
    private readonly reach: Reach,
    private readonly signal: AbortSignal,
  ) {}

  /**
   * Chooses the state that the backup will hold of every Raft group, at one moment (rule M3).
   *
   * @returns a function that waits for the local snapshots
   */
  async fix(): Promise<() => Promise<HeldGroup[]>> {
    // Without a leader, fail at once and with the cause.
    await this.deps.group.readBarrier();
    const moment = await this.findMoment();
    return () => this.snapshots(moment);
  }

  /** Retries until an attempt succeeds or the time is up. A change of leader can make an attempt fail. */
  private async findMoment(): Promise<Moment> {
    const untilMs = performance.now() + (this.deps.attemptsMs ?? nodeLimits.maxBackupAttemptsMs);
    for (;;) {
      this.signal.throwIfAborted();
      const result = await this.tryConsistentSnapshot();
      if (!(result instanceof ApiError)) return result;
      if (performance.now() >= untilMs) throw result;
      // The delay is random, so that two nodes that take backups do not keep refusing each other's consistent
      // snapshots.
      await Bun.sleep(RETRY_MS * (1 + Math.random()));
    }
  }

  /**
   * Finds the node that will supply each group. This runs before a consistent snapshot starts, which would otherwise
   * pause all groups in vain while one of them has no leader.
   */
  private async places(): Promise<Place[] | ApiError> {
    const found = await Promise.all(this.deps.sources.map((source) => this.placeOf(source)));
    const places = found.filter((place): place is Place => !(place instanceof ApiError));
    return found.find((place) => place instanceof ApiError) ?? places;
  }

  private async placeOf(source: BackupSource): Promise<Place | ApiError> {
    const { group } = source;
    if (await isCurrentHere(source)) return { group, leader: source.leader(), isHere: true, peer: undefined };
    const leader = source.leader();
    if (leader === 0) return elsewhere(group);
    try {
      return { group, leader, isHere: false, peer: await this.reach(leader) };
    } catch (error) {
      // A node that is stopping closes its client port before its peers notice. Wait to see whether the leader changes,
      // in which case the attempt can be retried.
      await Bun.sleep(RETRY_MS);
      if (error instanceof MemberError && source.leader() !== leader) return elsewhere(group);
      throw error;
    }
  }

  private async tryConsistentSnapshot(): Promise<Moment | ApiError> {
    const places = await this.places();
    if (places instanceof ApiError) return places;
    this.signal.throwIfAborted();
    const pauseMs = this.failedAttempts < SHORT_PAUSES ? nodeLimits.backupPauseMs : nodeLimits.maxBackupPauseMs;
    let snapshotId = 0;
    const failedGroup = await new Promise<GroupId | undefined>((resolve, reject) => {
      const attempt = this.deps.consistentSnapshots.start(places, pauseMs, resolve);
      snapshotId = attempt.id;
      this.signal.addEventListener("abort", () => {
        attempt.end();
        reject(this.signal.reason);
      });
    });
    if (failedGroup === undefined) return { snapshotId, places };
    this.failedAttempts += 1;
    const message = `The backup found no common moment of all groups, because the leader of group ${failedGroup} kept changing or answered too slowly: retry when "mufakat status" shows a healthy cluster.`;
    return new ApiError("backup_failed", { message, details: { reason: "moment", group: failedGroup } });
  }

  private async snapshots({ snapshotId, places }: Moment): Promise<HeldGroup[]> {
    const held: HeldGroup[] = [];
    for (const { group, peer } of places) {
      const query = `group=${group}&cut=${snapshotId}`;
      held.push(peer === undefined ? await this.snapshot(group, snapshotId) : { group, peer, query });
    }
    return held;
  }

  /** Pins a local group's part of a consistent snapshot, for this node's backup or for another node's. */
  snapshot(group: GroupId, snapshotId: number): Promise<HeldGroup> {
    const { signal } = this;
    const { consistentSnapshots, store } = this.deps;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const done: SnapshotMade = (failure, snapshot) => {
        if (signal.aborted) return reject(signal.reason);
        if (snapshot === undefined) return reject(refusal(failure));
        signal.addEventListener("abort", store.pin(group, snapshot));
        return resolve({ group, snapshot });
      };
      consistentSnapshots.snapshot(snapshotId, group, done);
    });
  }
}

/**
 * Whether this node replicates the group, and has applied every write that was acknowledged before the call. @throws
 * {GroupError}
 */
async function isCurrentHere(source: BackupSource): Promise<boolean> {
  if (!source.isHere()) return false;
  try {
    await source.readBarrier();
  } catch (error) {
    if (source.isHere()) throw error;
  }
  // The shard may have moved away meanwhile.
  return source.isHere();
}

/** The error for a group that no node can supply. It fails the whole backup, which would otherwise look complete. */
function elsewhere(group: GroupId): ApiError {
  const message = `This node has no replica of group ${group} and does not know its leader: retry later.`;
  return new ApiError("backup_failed", { message, details: { reason: "elsewhere", group } });
}

function refusal(failure: SnapshotFailure | undefined): ApiError {
  if (failure?.reason === "noRoom") {
    const message = "This node has no disk space for a snapshot: free some space, or try another node.";
    return new ApiError("disk_full", { message });
  }
  const reason = failure?.reason ?? "died";
  const message =
    reason === "overtaken"
      ? "This node no longer has the state of the backup's moment: retry."
      : `This node could not take a snapshot (${reason}): check its log, and try another node.`;
  return new ApiError("backup_failed", { message, details: { reason } });
}

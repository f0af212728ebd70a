/** Finds the snapshots of a backup's groups, and keeps them until the backup ends. */
import { ApiError } from "../../../../api/errors.ts";
import type { ConsistentSnapshots } from "../../../engine/consistent-snapshots/consistent-snapshots.ts";
import type { SnapshotGroup } from "../../../engine/consistent-snapshots/consistent-snapshot.ts";
import type { SnapshotFailure, SnapshotMade } from "../../../engine/snapshots/snapshot-maker.ts";
import { capability, supports } from "../../../../core/kernel/feature-level.ts";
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
  /** The id of the consistent snapshot that all groups are taken from, if there is one. */
  private snapshotId: number | undefined;
  private failedAttempts = 0;

  constructor(
    private readonly deps: HeldGroupsDependencies,
    private readonly reach: Reach,
    private readonly signal: AbortSignal,
  ) {}

  get isOneMoment(): boolean {
    return this.snapshotId !== undefined;
  }

  /**
   * Chooses the state that the backup will hold of every Raft group, at one moment if the cluster's feature level
   * allows it (rule M3).
   *
   * @returns a function that waits for the local snapshots
   */
  async fix(): Promise<() => Promise<HeldGroup[]>> {
    const { group } = this.deps;
    const hasMoments = (): boolean => supports(group.state.featureLevel, capability.consistentBackups);
    // A node that has just started may not have applied the cluster's level yet.
    await group.readBarrier();
    if (!hasMoments()) {
      const held = await this.snapshots(await this.withRetries(() => this.places()));
      // A restore infers from a backup's feature level that the backup is consistent across groups. If the level has
      // risen meanwhile, these independent snapshots would be mistaken for that, so take a consistent snapshot instead.
      if (!hasMoments()) return () => Promise.resolve(held);
    }
    const places = await this.withRetries(() => this.tryConsistentSnapshot());
    return () => this.snapshots(places);
  }

  /**
   * Pins one local group's snapshot for another node's backup.
   *
   * @param snapshotId the consistent snapshot that the other backup is based on, if any
   */
  async one(group: GroupId, snapshotId: number | undefined): Promise<HeldGroup> {
    this.snapshotId = snapshotId;
    if (snapshotId !== undefined) return this.snapshot(group);
    const source = this.deps.sources[group];
    if (source === undefined || !(await isCurrentHere(source))) throw elsewhere(group);
    return this.snapshot(group);
  }

  /** Retries an attempt until it succeeds or the time is up. A change of leader can make an attempt fail. */
  private async withRetries(attempt: () => Promise<Place[] | ApiError>): Promise<Place[]> {
    const untilMs = performance.now() + (this.deps.attemptsMs ?? nodeLimits.maxBackupAttemptsMs);
    for (;;) {
      this.signal.throwIfAborted();
      const result = await attempt();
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

  private async tryConsistentSnapshot(): Promise<Place[] | ApiError> {
    const places = await this.places();
    if (places instanceof ApiError) return places;
    this.signal.throwIfAborted();
    const pauseMs = this.failedAttempts < SHORT_PAUSES ? nodeLimits.backupPauseMs : nodeLimits.maxBackupPauseMs;
    const failedGroup = await new Promise<GroupId | undefined>((resolve, reject) => {
      const attempt = this.deps.consistentSnapshots.start(places, pauseMs, resolve);
      this.snapshotId = attempt.id;
      this.signal.addEventListener("abort", () => {
        attempt.end();
        reject(this.signal.reason);
      });
    });
    if (failedGroup === undefined) return places;
    this.failedAttempts += 1;
    const message = `The backup found no common moment of all groups, because the leader of group ${failedGroup} kept changing or answered too slowly: retry when "mufakat status" shows a healthy cluster.`;
    return new ApiError("backup_failed", { message, details: { reason: "moment", group: failedGroup } });
  }

  private async snapshots(places: readonly Place[]): Promise<HeldGroup[]> {
    const held: HeldGroup[] = [];
    for (const { group, peer } of places) {
      const query = `group=${group}${this.snapshotId === undefined ? "" : `&cut=${this.snapshotId}`}`;
      held.push(peer === undefined ? await this.snapshot(group) : { group, peer, query });
    }
    return held;
  }

  private snapshot(group: GroupId): Promise<HeldGroup> {
    const { snapshotId, signal } = this;
    const { consistentSnapshots, sources, store } = this.deps;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const done: SnapshotMade = (failure, snapshot) => {
        if (signal.aborted) return reject(signal.reason);
        if (snapshot === undefined) return reject(refusal(failure));
        signal.addEventListener("abort", store.pin(group, snapshot));
        return resolve({ group, snapshot });
      };
      if (snapshotId === undefined) sources[group]?.take(done);
      else consistentSnapshots.snapshot(snapshotId, group, done);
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

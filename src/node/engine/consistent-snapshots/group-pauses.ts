import type { ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { AnyGroup } from "../consensus/group-host.ts";
import type { SnapshotMark } from "../snapshots/snapshot-marks.ts";
import type { ConsistentSnapshotMessage } from "./messages.ts";
import type { ConsistentSnapshotDependencies } from "./dependencies.ts";
import type { KeptSnapshots } from "./kept-snapshots.ts";

interface Pause {
  /** The node that takes the backup. */
  readonly owner: ReplicaId;
  readonly snapshotId: number;
  readonly host: AnyGroup;
  /** The index of the log's last entry when the pause began. That entry is of this leader's term. */
  readonly index: number;
  readonly term: number;
  /** Reserves a snapshot at `index`. Set only if this node provides the snapshot. */
  readonly mark: SnapshotMark | undefined;
  /**
   * `confirming`: writes have resumed, and a heartbeat round is checking that this node still leads. `led`: that round
   * has succeeded.
   */
  phase: "paused" | "confirming" | "led";
  untilMs: number;
}

/**
 * A leader's side of consistent snapshots (rule M3). It pauses its group, and afterwards confirms that it led
 * throughout the pause and appended nothing.
 */
export class GroupPauses {
  private readonly all = new Set<Pause>();

  constructor(
    private readonly deps: ConsistentSnapshotDependencies,
    private readonly kept: KeptSnapshots,
  ) {}

  get isBusy(): boolean {
    return this.all.size > 0;
  }

  pause(
    owner: ReplicaId,
    { snapshotId, group, pauseMs, keeps }: ConsistentSnapshotMessage & { step: "pause" },
    nowMs: number,
  ): void {
    const host = this.deps.group(group);
    if (host?.pauseWrites() !== true) {
      this.deps.send(owner, snapshotId, group, { step: "refused" });
      return;
    }
    const { lastIndex: index, lastTerm: term } = host.raft.log;
    const mark = keeps ? host.markSnapshot(index, term) : undefined;
    if (mark !== undefined) this.kept.add(owner, snapshotId, group, mark, nowMs);
    const untilMs = nowMs + Math.min(pauseMs, nodeLimits.maxBackupPauseMs);
    this.all.add({ owner, snapshotId, host, index, term, mark, phase: "paused", untilMs });
    this.deps.send(owner, snapshotId, group, { step: "paused", index, term });
  }

  resume(message: ConsistentSnapshotMessage, nowMs: number): void {
    const pause = this.find(message);
    if (pause?.phase !== "paused") return;
    const { host } = pause;
    // A membership change can be appended even during a pause, and then the entry chosen for the snapshot is no longer
    // the last.
    if (host.raft.log.lastIndex !== pause.index) return this.refuse(pause);
    host.resumeWrites();
    pause.phase = "confirming";
    pause.untilMs = nowMs + nodeLimits.backupConfirmMs;
    // Check leadership with a heartbeat round. Otherwise a deposed leader could confirm the pause, although its
    // successor had already committed later entries.
    host.readBarrier(nowMs, (index) => {
      if (index !== undefined) pause.phase = "led";
    });
  }

  drop(message: ConsistentSnapshotMessage): void {
    const pause = this.find(message);
    if (pause !== undefined) this.end(pause);
  }

  turn(nowMs: number): void {
    for (const pause of this.all) {
      const { owner, snapshotId, host, mark } = pause;
      // The read barrier also succeeds if another node leads, so check that this node still leads in the same term.
      const leads = host.raft.role === "leader" && host.raft.term === pause.term;
      const isAwaited = nowMs < pause.untilMs && this.deps.reaches(owner);
      if (!leads || !isAwaited || mark?.failure !== undefined) this.refuse(pause);
      else if (pause.phase === "led" && (mark === undefined || mark.position !== undefined)) {
        this.end(pause);
        this.deps.send(owner, snapshotId, host.group, { step: "confirmed" });
      }
    }
  }

  private find({ snapshotId, group }: ConsistentSnapshotMessage): Pause | undefined {
    return [...this.all].find((pause) => pause.snapshotId === snapshotId && pause.host.group === group);
  }

  private refuse(pause: Pause): void {
    this.end(pause);
    this.kept.drop(pause.snapshotId, pause.host.group);
    this.deps.send(pause.owner, pause.snapshotId, pause.host.group, { step: "refused" });
  }

  private end(pause: Pause): void {
    this.all.delete(pause);
    if (pause.phase === "paused") pause.host.resumeWrites();
  }
}

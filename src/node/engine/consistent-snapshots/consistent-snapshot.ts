import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { SnapshotMark } from "../snapshots/snapshot-marks.ts";
import type { ConsistentSnapshotMessage, ConsistentSnapshotStep } from "./messages.ts";
import type { ConsistentSnapshotDependencies } from "./dependencies.ts";
import type { KeptSnapshots } from "./kept-snapshots.ts";

/** One group's part in a consistent snapshot. */
export interface SnapshotGroup {
  readonly group: GroupId;
  readonly leader: ReplicaId;
  /** Whether this node's replica provides the snapshot. Otherwise the leader's does. */
  readonly isHere: boolean;
}

/** Called once. @param failedGroup a group that prevented the consistent snapshot, or undefined if it has succeeded */
export type ConsistentSnapshotDone = (failedGroup: GroupId | undefined) => void;

interface Part extends SnapshotGroup {
  answer: "none" | "paused" | "confirmed" | "refused";
  /**
   * Reserves this node's snapshot at the entry where the group paused. Unset if the leader provides the snapshot, or
   * the group has not paused yet.
   */
  mark: SnapshotMark | undefined;
}

/** The interval between `keep` messages. A node releases a backup's snapshots after `backupKeepMs` without one. */
const KEEP_EVERY_MS = nodeLimits.backupKeepMs / 10;

/**
 * One attempt to snapshot all groups at a common moment (rule M3), run by the node that takes the backup. It pauses
 * every group's leader, and resumes them once all have answered `paused`. The common moment is the arrival of the last
 * answer: every entry up to a group's pause was appended before that moment, and every later entry commits after it.
 */
export class ConsistentSnapshot {
  private phase: "new" | "pausing" | "confirming" | "made" | "ended" = "new";
  private readonly parts: Part[];
  /** When the present phase times out. In the phase `made`, when the next `keep` messages are due. */
  private dueMs = 0;

  constructor(
    readonly id: number,
    groups: readonly SnapshotGroup[],
    private readonly pauseMs: number,
    private readonly deps: ConsistentSnapshotDependencies,
    private readonly kept: KeptSnapshots,
    private readonly done: ConsistentSnapshotDone,
  ) {
    this.parts = groups.map((group) => ({ ...group, answer: "none", mark: undefined }));
  }

  get isBusy(): boolean {
    return this.phase !== "made" && this.phase !== "ended";
  }

  heard(peer: ReplicaId, message: ConsistentSnapshotMessage, nowMs: number): void {
    const { snapshotId, group } = message;
    const part = this.parts.find((each) => each.group === group && each.leader === peer);
    if (snapshotId !== this.id || part === undefined || part.answer === "refused") return;
    if (message.step === "confirmed" || message.step === "refused") part.answer = message.step;
    if (message.step !== "paused" || part.answer !== "none") return;
    part.answer = "paused";
    if (!part.isHere) return;
    // This replica cannot have applied a later entry, because the leader is still paused.
    part.mark = this.deps.group(group)?.markSnapshot(message.index, message.term);
    if (part.mark !== undefined) this.kept.add(this.deps.self, snapshotId, group, part.mark, nowMs);
  }

  turn(nowMs: number): void {
    if (this.isBusy) this.advance(nowMs);
    if (this.phase !== "made" || nowMs < this.dueMs) return;
    this.dueMs = nowMs + KEEP_EVERY_MS;
    for (const { group, leader, isHere } of this.parts) {
      this.deps.send(isHere ? this.deps.self : leader, this.id, group, { step: "keep" });
    }
  }

  /** Resumes the paused groups, and releases the snapshots that were kept for this attempt. */
  end(): void {
    if (this.phase === "ended") return;
    this.phase = "ended";
    this.tellLeaders(() => ({ step: "drop" }));
    for (const { group } of this.parts) this.kept.drop(this.id, group);
  }

  private advance(nowMs: number): void {
    const { parts, pauseMs } = this;
    const broken = parts.find((part) => this.isBroken(part));
    const awaited = parts.find((part) => this.isAwaited(part));
    if (broken !== undefined) this.fail(broken);
    else if (awaited !== undefined) {
      if (nowMs >= this.dueMs) this.fail(awaited);
    } else if (this.phase === "new") {
      this.phase = "pausing";
      this.dueMs = nowMs + pauseMs;
      this.tellLeaders(({ isHere }) => ({ step: "pause", pauseMs, keeps: !isHere }));
    } else if (this.phase === "pausing") {
      this.phase = "confirming";
      this.dueMs = nowMs + nodeLimits.backupConfirmMs;
      this.tellLeaders(() => ({ step: "resume" }));
    } else {
      this.phase = "made";
      this.dueMs = nowMs;
      this.done(undefined);
    }
  }

  private isBroken({ answer, leader, mark }: Part): boolean {
    return answer === "refused" || mark?.failure !== undefined || !this.deps.reaches(leader);
  }

  private isAwaited({ answer, isHere, mark }: Part): boolean {
    if (this.phase === "new") return false;
    if (this.phase === "pausing") return answer === "none";
    // Also wait until this replica has applied the entry at which the group paused, which may not have been committed
    // then.
    return answer !== "confirmed" || (isHere && mark?.position === undefined);
  }

  private fail({ group }: Part): void {
    this.end();
    this.done(group);
  }

  private tellLeaders(stepFor: (part: Part) => ConsistentSnapshotStep): void {
    for (const part of this.parts) this.deps.send(part.leader, this.id, part.group, stepFor(part));
  }
}

import {
  encodeFeatureLevel,
  encodeWallTime,
  FIRST_FEATURE_LEVEL,
  BASE_LEVEL,
  isServed,
} from "../../../core/kernel/feature-level.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import { CONTROL_GROUP, type GroupId } from "../../../core/raft/types.ts";
import type { GroupDisks } from "./group-disks.ts";
import type { GroupDependencies } from "./group-dependencies.ts";
import type { StateMachine } from "./state-machine.ts";

/**
 * The longest interval between `time` entries, which advance the state machine's clock, while the state depends on
 * time, in ms. Lease time resumes from the log after a restart, so it can fall back by this much (rule T1).
 */
const TIME_ENTRY_MS = 5_000;
/** How long a group below the base level waits for a replica that has not announced its own level. */
const FIRST_LEVEL_MS = 2_000;
const EMPTY = new Uint8Array(0);

/**
 * The entries that a leader proposes on its own. A `time` entry advances the state machine's clock, so that deadlines
 * expire. A `point` entry makes every replica take a snapshot. A `feature` entry raises the feature level.
 */
export class LeaderEntries {
  /** The index of the last `time` entry, which advances the state machine's clock, that this leader has proposed. */
  private timeIndex = 0;
  private timeLeaseMs = 0;
  /** The index of the last `point` entry, which triggers a snapshot, that this leader has proposed. */
  private pointIndex = 0;
  /** The index of the last `feature` entry, which raises the feature level, that this leader has proposed. */
  private levelIndex = 0;
  /** When this replica first knew a leader. */
  private ledSinceMs = Number.POSITIVE_INFINITY;

  constructor(
    private readonly raft: Raft,
    private readonly machine: StateMachine<unknown>,
    private readonly disks: Pick<GroupDisks, "takesTime">,
    private readonly node: Pick<GroupDependencies, "self" | "features" | "nowMs">,
  ) {}

  leaderChanged(nowMs: number): void {
    this.timeIndex = 0;
    this.levelIndex = 0;
    this.pointIndex = 0;
    if (this.raft.leader !== 0) this.ledSinceMs = Math.min(this.ledSinceMs, nowMs);
  }

  /**
   * Whether commands must wait for the entry that raises the group to the base level. Otherwise they would follow the
   * rules of an earlier release, and a new group's fencing tokens and message numbers would count from 1 (rule M2).
   */
  awaitsBaseLevel(): boolean {
    return !isServed(this.machine.featureLevel) && this.levelIndex === 0;
  }

  /**
   * Whether to propose an entry that advances lease time. Only one is in flight at a time, because the next deadline is
   * known only after it is applied.
   */
  get isTimeDue(): boolean {
    if (!this.raft.established) return false;
    const deadlineMs = this.machine.nextDeadlineMs() ?? (this.machine.countsTime === true ? Infinity : undefined);
    const { log, leaseTime } = this.raft;
    if (deadlineMs === undefined || log.appliedIndex < this.timeIndex) return false;
    // Proposals are refused during a transfer or a pause and on a full disk, so returning true then would make the loop
    // spin.
    if (this.raft.transferee !== 0 || this.raft.isPaused || !this.disks.takesTime) return false;
    return leaseTime.nowMs >= deadlineMs || leaseTime.nowMs - this.timeLeaseMs >= TIME_ENTRY_MS;
  }

  proposeTime(): void {
    const { log, leaseTime } = this.raft;
    if (!this.isTimeDue || this.raft.propose("time", EMPTY, true) !== "accepted") return;
    this.timeIndex = log.lastIndex;
    this.timeLeaseMs = leaseTime.nowMs;
  }

  /**
   * Proposes a `point` entry, at which every replica takes a snapshot, unless this leader has already proposed one
   * after the index `after` (rule D11).
   */
  proposePoint(after: number): void {
    const { raft, machine } = this;
    if (!raft.established || this.pointIndex > after || !isServed(machine.featureLevel)) return;
    if (raft.propose("point", EMPTY, true) === "accepted") this.pointIndex = raft.log.lastIndex;
  }

  /**
   * Raises the level to the highest that all replicas support (rule R7). The entry is idempotent, so retries are safe.
   */
  raiseFeatureLevel(group: GroupId): void {
    const { raft, machine } = this;
    if (!raft.established) return;
    const { features, self } = this.node;
    const ceiling = features.ceiling(group);
    // A shard cannot raise its feature level before the control group has.
    if (!isServed(ceiling) || machine.featureLevel >= ceiling || raft.log.appliedIndex < this.levelIndex) return;
    // Replay the log first. A group that is still replaying could be mistaken for a new one, and logging the wall time
    // again would shift its fencing tokens and message numbers. An old log may also have an entry that stops the group.
    if (!isServed(machine.featureLevel) && raft.log.term(raft.log.appliedIndex) !== raft.term) return;
    // A missing replica cannot keep the group below the base level, or one dead member would stop an old cluster for good.
    const common = features.common(raft.configuration, self);
    if (common === undefined && this.node.nowMs() < this.ledSinceMs + FIRST_LEVEL_MS) return;
    if (group === CONTROL_GROUP && !isServed(common ?? 0) && !features.outvotesMissing(raft.configuration, self))
      return;
    const level = Math.min(ceiling, Math.max(common ?? 0, BASE_LEVEL));
    if (level <= machine.featureLevel || raft.propose("feature", encodeFeatureLevel(level), true) !== "accepted")
      return;
    this.levelIndex = raft.log.lastIndex;
    // A new control group also logs the wall time, from which its fencing tokens and message numbers start.
    if (machine.featureLevel === FIRST_FEATURE_LEVEL && features.policy !== undefined)
      raft.propose("time", encodeWallTime(features.policy.wallMs()), true);
  }
}

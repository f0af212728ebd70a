import type { AnyGroup } from "../../../engine/consensus/group-host.ts";
import type { GroupId, ReplicaId } from "../../../../core/raft/types.ts";

/** A shard that a restarted node cannot serve yet. */
export interface ShardBehind {
  readonly shard: GroupId;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  /** Whether the shard has no leader and nothing to apply. */
  readonly isElecting: boolean;
}

/**
 * Multiplies the timeout for a shard that has a majority of its voters up, because elections are slow on a busy
 * machine.
 */
const MAJORITY_TIMEOUT_FACTOR = 8;

interface Watched {
  /** The shard's last log index when the node started. It is lowered if a leader truncates the log. */
  startIndex: number;
  /**
   * Set when the node has stopped waiting for this shard. The shard then makes the node unready again only while it
   * replays the log that it had at startup.
   */
  isGivenUp: boolean;
  appliedIndex: number;
  leader: number;
  /** When the shard's applied index or its leader last changed. */
  changedAtMs: number;
}

/**
 * Tracks the shards that a restarted node is still replaying or catching up on (rule D11). At its start, a process
 * proposes a *registration* entry to each group. A shard is done once it has applied that entry, because all earlier
 * entries precede it.
 *
 * The node stops waiting for a shard that makes no progress. Such a shard lacks a majority, or disk space on other
 * nodes, and this node can serve the other shards meanwhile.
 */
export class CatchUp {
  private readonly watched = new Map<GroupId, Watched>();

  /**
   * @param hosts the control group and then the shards, all loaded
   * @param isUp whether a replica is this one, or connected
   * @param timeoutMs how long a shard may take to elect a leader or to show progress
   */
  constructor(
    private readonly hosts: () => readonly AnyGroup[],
    private readonly isUp: (replica: ReplicaId) => boolean,
    private readonly timeoutMs: number,
  ) {
    for (const { group, raft } of hosts().slice(1)) {
      const startIndex = raft.log.lastIndex;
      if (startIndex === 0) continue;
      this.watched.set(group, { startIndex, isGivenUp: false, appliedIndex: -1, leader: 0, changedAtMs: 0 });
    }
  }

  get isDone(): boolean {
    return this.watched.size === 0;
  }

  /** Returns the shards that are still behind. Call it several times per timeout: only these calls observe progress. */
  behind(nowMs: number): ShardBehind[] {
    if (this.isDone) return [];
    const [control, ...shards] = this.hosts();
    const found: ShardBehind[] = [];
    for (const host of shards) {
      const seen = this.watched.get(host.group);
      if (seen === undefined) continue;
      if (host.ingress.isRegistered || host.isOutside || host.stopped !== undefined) {
        this.watched.delete(host.group);
        continue;
      }
      const { leader, log, snapshots, configuration } = host.raft;
      const { appliedIndex, lastIndex } = log;
      seen.startIndex = Math.min(seen.startIndex, lastIndex);
      if (seen.isGivenUp && !(host.isApplying && appliedIndex < seen.startIndex)) continue;
      const isWorking = host.isApplying || (leader !== 0 && snapshots.receiving !== undefined);
      const hasChanged = appliedIndex !== seen.appliedIndex || (leader !== 0 && leader !== seen.leader);
      // The timeout does not run until the control group works, because the other nodes may not be up before then.
      if (isWorking || hasChanged || control?.ingress.isRegistered !== true) {
        Object.assign(seen, { appliedIndex, leader, changedAtMs: nowMs });
      }
      const hasMajority = 2 * configuration.voters.filter(this.isUp).length > configuration.voters.length;
      seen.isGivenUp = nowMs - seen.changedAtMs >= this.timeoutMs * (hasMajority ? MAJORITY_TIMEOUT_FACTOR : 1);
      if (!seen.isGivenUp)
        found.push({ shard: host.group, appliedIndex, lastIndex, isElecting: leader === 0 && !isWorking });
    }
    return found;
  }
}

export function describeBehind({ shard, appliedIndex, lastIndex, isElecting }: ShardBehind): string {
  if (isElecting) return `shard ${shard} has no leader yet`;
  const rest = appliedIndex < lastIndex ? `, at entry ${appliedIndex} of ${lastIndex}` : "";
  return `shard ${shard} is catching up after the restart${rest}`;
}

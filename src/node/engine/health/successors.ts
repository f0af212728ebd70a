import type { Raft } from "../../../core/raft/raft.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { type Standing, standings } from "./health-rule.ts";
import type { HealthWatch } from "./health-watch.ts";

/**
 * The delays before an unhealthy leader tries another transfer. A failed transfer blocks writes for an election
 * timeout, so only a leader with a full disk, which accepts no writes anyway, retries soon.
 */
const FULL_RETRY_MS = 1_000;
const RETRY_MS = 10_000;

export interface SuccessorDependencies {
  readonly health: HealthWatch;
  isConnected(peer: ReplicaId): boolean;
}

/** Chooses the successor of one group's leader (rule R10). */
export class Successors {
  private triedAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly raft: Raft,
    private readonly deps: SuccessorDependencies,
  ) {}

  /**
   * The successor of a leader that must step down: the healthiest voter that is in sync, or else any connected voter. 0
   * if there is none.
   */
  best(): ReplicaId {
    return this.healthiest(standings) || this.raft.successor((replica) => this.deps.isConnected(replica));
  }

  /** The voter that should take over now because this node is unhealthy, or 0. */
  healthier(nowMs: number): ReplicaId {
    const { problem } = this.deps.health;
    if (problem === undefined || this.raft.transferee !== 0) return 0;
    if (nowMs - this.triedAtMs < (problem === "full_disk" ? FULL_RETRY_MS : RETRY_MS)) return 0;
    const to = this.healthiest(standings.slice(0, standings.indexOf(problem)));
    if (to !== 0) this.triedAtMs = nowMs;
    return to;
  }

  private healthiest(acceptable: readonly Standing[]): ReplicaId {
    const { raft, deps } = this;
    const isInSync = (replica: ReplicaId): boolean =>
      deps.isConnected(replica) &&
      (raft.isCaughtUp(replica) || (raft.follower(replica)?.matchIndex ?? 0) >= raft.log.commitIndex);
    for (const standing of acceptable) {
      const to = raft.successor((replica) => deps.health.standingOf(replica) === standing && isInSync(replica));
      if (to !== 0) return to;
    }
    return 0;
  }
}

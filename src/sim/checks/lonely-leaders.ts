import { majority } from "../../core/raft/quorum.ts";
import type { Raft } from "../../core/raft/raft.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import { check } from "./violation.ts";

interface LeaderState {
  readonly term: number;
  /** Peers heard since the leader last heard a majority. */
  readonly heard: Set<ReplicaId>;
  /** The time since the leader last heard a majority, not counting pauses of its process. */
  silentMs: number;
  tickedMs: number;
}

/** Check-quorum: a leader that hears no majority steps down (rule R1; thesis §6.2). */
export class LonelyLeaders {
  /** By node. */
  private readonly leaders: (LeaderState | undefined)[] = [];
  /**
   * The longest time that a leader may go without hearing a majority. It checks its quorum once per election timeout,
   * at a tick, so it may notice the silence only at the second check.
   */
  private readonly mostMs: number;

  constructor(
    electionTimeoutMs: number,
    private readonly heartbeatIntervalMs: number,
  ) {
    this.mostMs = 2 * (electionTimeoutMs + heartbeatIntervalMs);
  }

  /** Called for each incoming frame. */
  heard(node: ReplicaId, peer: ReplicaId): void {
    this.leaders[node]?.heard.add(peer);
  }

  /** Called after each turn. @param tickedMs the time of the node's last tick, on its own clock */
  ticked(node: ReplicaId, raft: Raft, tickedMs: number): void {
    if (raft.role !== "leader") {
      this.leaders[node] = undefined;
      return;
    }
    const { term } = raft;
    const { voters } = raft.configuration;
    let leader = this.leaders[node];
    if (leader?.term !== term) this.leaders[node] = leader = { term, heard: new Set(), silentMs: 0, tickedMs };
    leader.silentMs += Math.min(tickedMs - leader.tickedMs, this.heartbeatIntervalMs);
    leader.tickedMs = tickedMs;
    const { heard } = leader;
    if (voters.filter((voter) => voter === node || heard.has(voter)).length >= majority(voters.length)) {
      heard.clear();
      leader.silentMs = 0;
    }
    check(leader.silentMs <= this.mostMs, "R1 a leader that hears no majority steps down", () => {
      return `node${node} leads term ${term}, but has heard only [${[...heard].join()}] for ${Math.round(leader.silentMs)} ms`;
    });
  }
}

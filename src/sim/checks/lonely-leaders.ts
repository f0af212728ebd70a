import { majority } from "../../raft/quorum.ts";
import type { Raft } from "../../raft/raft.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { check } from "./violation.ts";

interface LeaderState {
  readonly term: number;
  /** Peers heard since the leader last heard a majority. */
  readonly heard: Set<ReplicaId>;
  ticks: number;
}

/** The shortest tick on the slowest clock, as a share of the mean tick. */
const LEAST_TICK = 0.8 * 0.95;
const SPARE_TICKS = 4;

/** Check-quorum: a leader that hears no majority steps down (rule R1; thesis §6.2). */
export class LonelyLeaders {
  /** By node. */
  private readonly leaders: (LeaderState | undefined)[] = [];
  /** Two election timeouts, since the quorum is checked once per timeout. In ticks, so pauses do not count. */
  private readonly mostTicks: number;

  constructor(electionTimeoutMs: number, tickMs: number) {
    this.mostTicks = (2 * electionTimeoutMs) / (tickMs * LEAST_TICK) + SPARE_TICKS;
  }

  /** Called for each incoming frame. */
  heard(node: ReplicaId, peer: ReplicaId): void {
    this.leaders[node]?.heard.add(peer);
  }

  ticked(node: ReplicaId, raft: Raft | undefined): void {
    if (raft?.role !== "leader") {
      this.leaders[node] = undefined;
      return;
    }
    const { term } = raft;
    const { voters } = raft.configuration;
    let leader = this.leaders[node];
    if (leader?.term !== term) this.leaders[node] = leader = { term, heard: new Set(), ticks: 0 };
    const { heard } = leader;
    if (voters.filter((voter) => voter === node || heard.has(voter)).length >= majority(voters.length)) {
      heard.clear();
      leader.ticks = 0;
    }
    leader.ticks++;
    check(leader.ticks <= this.mostTicks, "R1 a leader that hears no majority steps down", () => {
      return `node${node} leads term ${term}, but has heard only [${[...heard].join()}] for ${leader.ticks} ticks`;
    });
  }
}

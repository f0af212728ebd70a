import { roleIn } from "../../core/raft/configuration.ts";
import type { Configuration, ReplicaId } from "../../core/raft/types.ts";
import { SIM_REPLICAS } from "../profile.ts";
import type { SimProcess } from "../nodes/sim-process.ts";
import { check } from "./violation.ts";
import { replicasAmong } from "../../core/kernel/replica-count.ts";

/** Checks that a shard removes a reachable replica only after its replacement has become a voter (rule R6). */
export class ShardSizes {
  /** By node: the index of the last configuration checked. */
  private readonly seen = new Map<ReplicaId, number>();

  /** Called after each turn. */
  turned({ engine, host: control, shard }: SimProcess): void {
    if (shard === undefined) return;
    const { self, log, role, term } = shard.host.raft;
    const { index, configuration } = log.configurations.current;
    const isNew = index > (this.seen.get(self) ?? 0);
    this.seen.set(self, index);
    // A shard's first configuration has no `asOf`.
    if (!isNew || role !== "leader" || log.term(index) !== term || configuration.asOf === undefined) return;
    const { voters } = log.configurations.at(index - 1);
    const gone = voters.filter((replica) => roleIn(configuration, replica) === "none");
    const [needed] = gone.filter((replica) => replica === self || engine.isConnected(replica));
    if (needed === undefined) return;
    const cluster = control.raft.log.configurations.at(configuration.asOf);
    const most = replicasAmong(staying(cluster), cluster.facts?.replicaCount ?? SIM_REPLICAS);
    check(configuration.voters.length >= most, "R6 a replica is replaced before it is removed", () => {
      return `node${self} removes replica ${needed}, leaving ${configuration.voters.length} of ${most} replicas`;
    });
  }
}

function staying({ voters, facts }: Configuration): number {
  return voters.filter((replica) => facts?.leaving?.includes(replica) !== true).length;
}

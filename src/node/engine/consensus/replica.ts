import type { Raft } from "../../../core/raft/raft.ts";
import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { GroupDisks } from "./group-disks.ts";
import type { GroupDependencies } from "./group-dependencies.ts";
import type { Proposal, ProposalRefusal } from "./ingress.ts";
import type { LeaderEntries } from "./leader-entries.ts";
import type { StateMachine } from "./state-machine.ts";

/** The node that asked for a read index, which may be this one, and its id for the request. */
interface ReadOrigin {
  readonly peer: ReplicaId;
  readonly id: number;
}

/**
 * The last stage of ingress → router → replica: hands proposals and reads to the local Raft. It treats local and
 * forwarded requests alike, and never calls back into the earlier stages.
 */
export class GroupReplica {
  /** Reads that Raft has not confirmed yet, by the id that Raft knows them under. */
  private readonly reads = new Map<number, ReadOrigin>();
  private nextRead = 1;

  constructor(
    readonly group: GroupId,
    readonly raft: Raft,
    private readonly machine: StateMachine<unknown>,
    private readonly disks: GroupDisks,
    private readonly entries: Pick<LeaderEntries, "awaitsBaseLevel">,
    private readonly deps: Pick<GroupDependencies, "disk" | "statistics">,
  ) {}

  /** Appends the proposal if this replica leads and the disks have room (rule D9). A refusal is definite. */
  propose({ payload, reserved }: Proposal): "accepted" | ProposalRefusal {
    const { disk, statistics } = this.deps;
    if (this.entries.awaitsBaseLevel()) return "notLeader";
    statistics.proposals++;
    const admission = this.raft.role === "leader" ? this.disks.admission(reserved) : "elsewhere";
    if (admission !== "yes") return admission === "elsewhere" ? "notLeader" : admission;
    const proposed = this.raft.propose("command", payload, reserved);
    if (proposed !== "noRoom") return proposed;
    // Without a disk error, the log's next segment is just not ready yet. "notLeader" makes the ingress retry.
    return disk.refusal === undefined ? "notLeader" : "diskFull";
  }

  /** Starts a read-index read (rule R4). Returns false if this replica does not lead; no result follows then. */
  startRead(peer: ReplicaId, id: number): boolean {
    const read = this.nextRead++;
    if (!this.raft.read(read)) return false;
    this.reads.set(read, { peer, id });
    this.deps.statistics.readRounds++;
    return true;
  }

  /** Forgets a read that Raft has confirmed or failed, and returns where its result must go. */
  endRead(read: number): ReadOrigin | undefined {
    const origin = this.reads.get(read);
    this.reads.delete(read);
    return origin;
  }

  /** Answers a query from this replica's present state, without a read barrier. @throws {DecodeError} */
  answer(query: Uint8Array): Uint8Array | undefined {
    return this.machine.answer?.(query, this.raft.leaseTime.nowMs);
  }
}

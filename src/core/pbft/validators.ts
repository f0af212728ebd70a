import { byzantineFaults, byzantineQuorum } from "./quorum.ts";
import type { ReplicaId } from "./types.ts";

/** The thresholds of one validator set (rules P1, P2, P6). */
export class Validators {
  readonly faults: number;
  private readonly votes: number;

  constructor(readonly count: number) {
    this.faults = byzantineFaults(count);
    this.votes = byzantineQuorum(count);
  }

  /** The quorum size: any two sets of this many replicas share an honest replica. */
  get quorum(): number {
    return this.votes;
  }

  /** f+1: any set of this size contains an honest replica. */
  get oneHonest(): number {
    return this.faults + 1;
  }

  /** Depends only on the view. Replicas that are proven faulty are not skipped (rule P2). */
  primary(view: number): ReplicaId {
    return view % this.count;
  }

  has(replica: ReplicaId): boolean {
    return replica < this.count;
  }
}

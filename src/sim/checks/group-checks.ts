import type { Configuration, ReplicaId } from "../../core/raft/types.ts";
import type { Profile } from "../profile.ts";
import { AppendedEntries } from "./appended-entries.ts";
import { AppliedLog, type ComparedMachine, type EntryJudge } from "./applied-log.ts";
import { Candidacies } from "./candidacies.ts";
import { LeaseChecks } from "./lease-checks.ts";
import { LonelyLeaders } from "./lonely-leaders.ts";
import { RaftChecks } from "./raft-checks.ts";
import { ReservedCapacity } from "./reserved-capacity.ts";

export interface GroupChecksOptions<Result, Machine> {
  /** The initial configuration. */
  readonly first: Configuration;
  /** Whether a removed replica may rejoin under the same id. */
  readonly mayReturn: boolean;
  readonly profile: Profile;
  readonly judge: EntryJudge<Result, Machine>;
  /** Whether the simulator compares the replicas' states. */
  readonly compares: boolean;
  /** The voters of each configuration that may be active on the node. */
  readonly votersOf: (node: ReplicaId) => readonly (readonly ReplicaId[])[];
  /** Real time, in ms. */
  readonly nowMs: () => number;
}

/** The checks that apply to every Raft group, independent of its state machine. */
export class GroupChecks<Result extends { readonly type: string }, Machine extends ComparedMachine> {
  readonly appended: AppendedEntries;
  readonly raft: RaftChecks;
  readonly candidacies: Candidacies;
  readonly lonely: LonelyLeaders;
  readonly reserved: ReservedCapacity;
  readonly lease: LeaseChecks;
  readonly applied: AppliedLog<Result, Machine>;

  constructor({ first, mayReturn, profile, judge, compares, votersOf, nowMs }: GroupChecksOptions<Result, Machine>) {
    const { heartbeatIntervalMs, clockSkew, maxUncommittedBytes, electionTimeoutMs } = profile;
    this.appended = new AppendedEntries(nowMs);
    this.raft = new RaftChecks(first, maxUncommittedBytes, this.appended, mayReturn);
    this.candidacies = new Candidacies(votersOf);
    this.lonely = new LonelyLeaders(electionTimeoutMs, heartbeatIntervalMs);
    this.reserved = new ReservedCapacity(maxUncommittedBytes);
    this.lease = new LeaseChecks(2 * heartbeatIntervalMs, clockSkew);
    this.applied = new AppliedLog(judge, (entry) => this.appended.atMs(entry), compares);
  }
}

// oxlint-disable-next-line typescript/no-explicit-any -- existential type: results and machines differ by group
export type AnyGroupChecks = GroupChecks<any, any>;

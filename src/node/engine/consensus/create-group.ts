import { limits } from "../../../core/kernel/limits.ts";
import { RaftLog } from "../../../core/raft/log.ts";
import type { SnapshotLimits } from "../../../core/raft/options.ts";
import { Raft } from "../../../core/raft/raft.ts";
import type { Configuration, GroupId, HardState } from "../../../core/raft/types.ts";
import type { WriteAheadLog } from "../../../core/wal/records.ts";
import { nodeLimits } from "../../limits.ts";
import type { Random } from "../ports.ts";
import { restoreNewest } from "../snapshots/restore-newest.ts";
import type { SnapshotPace } from "../snapshots/snapshot-points.ts";
import type { ApplyJournal } from "./apply-journal.ts";
import { GroupHost } from "./group-host.ts";
import type { GroupDependencies } from "./group-dependencies.ts";
import { Ingress, type OperationProtocol } from "./ingress.ts";
import { ReadBarriers } from "./read-barriers.ts";
import type { StateMachine } from "./state-machine.ts";
import { Transfers } from "./transfers.ts";

type GroupBound = "maxLogCacheBytes" | "maxUncommittedBytes" | "maxAppendBytes" | "maxInflightAppends";
export type GroupBounds = { readonly [Bound in GroupBound]: number };

export interface GroupOptions<Command, Result> {
  readonly group: GroupId;
  /** The initial configuration; see `RaftOptions`. */
  readonly configuration: Configuration;
  /** Election timeouts are drawn from [this, 2 × this). */
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  /** See `RaftOptions`. */
  readonly maxLeaseStepMs?: number;
  /** Defaults to `limits`. The simulator uses smaller bounds so that it reaches them. */
  readonly bounds?: Partial<GroupBounds>;
  /** The number of entries between state-hash comparisons. The simulator uses a small one. */
  readonly stateHashEvery?: number;
  readonly machine: StateMachine<Result>;
  readonly journal: ApplyJournal;
  readonly protocol: OperationProtocol<Command, Result>;
  /** Defaults to `limits`. */
  readonly snapshotLimits?: SnapshotLimits & SnapshotPace;
}

/**
 * Recovers a group from disk. The state machine, which must be empty, is restored from the newest snapshot, and later
 * entries are applied again.
 *
 * @param before a host to replace with an empty one. Only its Raft hard state and its ingress, which has the pending
 * operations, carry over.
 * @throws {SnapshotFormatError} if this release cannot read the snapshot
 */
export function createGroup<Command, Result>(
  options: GroupOptions<Command, Result>,
  deps: GroupDependencies,
  log: WriteAheadLog,
  random: Random,
  before?: GroupHost<Command, Result>,
): GroupHost<Command, Result> {
  const defaults = { ...limits, ...nodeLimits };
  const { group, machine, journal, stateHashEvery = defaults.stateHashEvery, snapshotLimits = defaults } = options;
  if (before !== undefined) machine.reset?.();
  const recovered = before === undefined ? log.recovered.get(group) : undefined;
  const { newest, incoming } = (before === undefined ? deps.snapshots.store.recovered.get(group) : undefined) ?? {};
  if (newest !== undefined) restoreNewest(machine, deps.snapshots.store, group, newest);
  const bounds: GroupBounds = { ...defaults, ...options.bounds };
  const raft = new Raft(
    {
      group,
      self: deps.self,
      configuration: options.configuration,
      electionTimeoutMs: options.electionTimeoutMs,
      heartbeatIntervalMs: options.heartbeatIntervalMs,
      maxLeaseStepMs: options.maxLeaseStepMs,
      random: () => random.next(),
      maxUncommittedBytes: bounds.maxUncommittedBytes,
      maxAppendBytes: bounds.maxAppendBytes,
      maxInflightAppends: bounds.maxInflightAppends,
      room: deps.disk,
      snapshotLimits,
    },
    new RaftLog(group, log, recovered, bounds.maxLogCacheBytes, newest, before !== undefined),
    before === undefined ? (recovered?.hardState ?? { term: 0, vote: 0 }) : promisesOf(before.raft),
    recovered?.leaseTimeMs ?? 0,
    deps.nowMs(),
  );
  if (incoming !== undefined) raft.snapshots.resume(incoming.snapshot, incoming.durableBytes);
  const identity = random.identity();
  const ingress = before?.ingress ?? new Ingress<Command, Result>(identity, options.protocol);
  const barriers = new ReadBarriers(identity);
  const transfers = new Transfers(raft, deps.statistics, identity);
  const apply = { journal, stateHashEvery, snapshotPace: snapshotLimits };
  const renew = (host: GroupHost<Command, Result>) => createGroup(options, deps, log, random, host);
  return new GroupHost(group, raft, machine, ingress, barriers, transfers, deps, { ...apply, renew });
}

/**
 * The hard state that a replica keeps when it discards its log. Like a replica that lost its log, it keeps its term and
 * vote, and a `floor`: the position at which the log ended. From then on it compares candidates' logs with that
 * position (rule D7).
 */
function promisesOf({ term, vote, floor, log }: Raft): HardState {
  return { term, vote, floor: floor ?? { index: log.lastIndex, term: log.lastTerm } };
}

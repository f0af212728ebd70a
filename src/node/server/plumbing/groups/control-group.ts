import type { CancelSignal, Sender } from "../../../../core/kernel/interrupt.ts";
import { ApiError } from "../../../../api/errors.ts";
import type { Refusal } from "../../../admission.ts";
import type { MembershipChange, MembershipResult } from "../../../engine/consensus/membership-change.ts";
import type { Problem } from "../../../engine/health/health-rule.ts";
import type { TransferResult } from "../../../engine/consensus/transfers.ts";
import type { DiskReport, DiskState } from "../../../engine/disk-report.ts";
import type { ShardTarget } from "../../../engine/shards/desired-placement.ts";
import type { LockReader } from "../../../../core/locks/lock-reader.ts";
import type { ControlCommand, ControlResult } from "../../../../core/control/types.ts";
import type { Role } from "../../../../core/raft/types.ts";
import type { SecurityConfiguration } from "../base/configuration.ts";
import type { PeerNotice } from "../../../io/peer/notices.ts";
import type { Histogram } from "../telemetry/exposition.ts";
import type { ShardBehind } from "./catch-up.ts";
import type { StoppedGroup } from "./stopped-group.ts";
import type { ClientPortStatus } from "../http/client-port.ts";
import type { TlsStatus } from "../tls/node-tls.ts";
import type { EngineStatistics } from "../../../engine/statistics.ts";
import type { ReplicaCount } from "../../../../core/kernel/replica-count.ts";

/** A request ended without a result from the state machine. */
export class GroupError extends Error {
  override name = "GroupError";

  /**
   * @param code
   * - `no_leader`: the command was never proposed and never will be (definite).
   * - `outcome_unknown`: it was proposed, but no result arrived before the deadline.
   * - `limit`, `disk_full`: it was rejected because of load or lack of disk space (definite).
   * - `aborted`: the client disconnected.
   * @param refusal names the limit, if the code is `limit`
   */
  constructor(
    readonly code: "no_leader" | "outcome_unknown" | "limit" | "disk_full" | "aborted",
    readonly refusal?: Refusal,
  ) {
    super(code);
  }
}

export interface SubmitOptions {
  readonly idempotencyKey?: string | undefined;
  /** Aborts when the client disconnects. A log entry then cancels the waiter (rule L7). */
  readonly signal?: CancelSignal | undefined;
  readonly sender?: Sender | undefined;
  /** Called with a function that revokes the grant. A transport uses it if it cannot deliver the reply (rule L7). */
  readonly onGranted?: ((revoke: () => void) => void) | undefined;
  /** Set if only reserved capacity is left (rule R9). An acquire gets this refusal unless it is a renewal. */
  readonly overload?: Refusal | undefined;
  /** Called at most once, when the command has been applied and has joined a wait queue, as for a held lock. */
  readonly onWaiting?: (() => void) | undefined;
}

export interface ObserveOptions {
  /** The last revision that the observer saw. */
  readonly after: number;
  /** How long to wait for a change, in ms on this node's clock. */
  readonly waitMs: number;
  /** Aborts when the client disconnects. */
  readonly signal?: CancelSignal | undefined;
}

/**
 * The request handlers' interface to group 0, the Raft group that holds membership, locks and sessions. Writes go
 * through {@link submit}; reads await {@link readBarrier} and then use {@link state}. `EngineControlGroup` implements
 * it.
 */
export interface ControlGroup {
  readonly nodeId: string;
  /** Call before work that stores new data. @throws {ApiError} `limit` for lack of memory, or `disk_full` */
  admit?(): void;
  /**
   * Proposes a command through the leader and resolves with the result of the applied entry.
   *
   * @throws {GroupError}
   * @throws {ApiError} `group_stopped`, like the other methods
   */
  submit(command: ControlCommand, options?: SubmitOptions): Promise<ControlResult>;
  /**
   * Renews a session. All keepalives of one turn of the event loop share one log entry.
   *
   * @returns the session's remaining time in ms, or undefined for an unknown session
   */
  keepalive(session: string): Promise<number | undefined>;
  /**
   * Resolves when this node's state covers everything acknowledged before the call (rule R4), with the applied index.
   *
   * @throws {GroupError} `no_leader`
   */
  readBarrier(): Promise<number>;
  /**
   * Resolves when the lock's local revision differs from `after`, the wait times out, or the node stops. The caller
   * then reads {@link state}.
   *
   * @throws {ApiError} `limit` if there are too many observers
   * @throws {GroupError} `aborted`
   */
  observe(lock: string, options: ObserveOptions): Promise<void>;
  /**
   * Asks the leader to transfer leadership to `to`, or else to the voter that can take over soonest.
   *
   * @throws {GroupError} `no_leader`
   */
  transferLeadership(to: MemberStatus | undefined): Promise<TransferResult>;
  /**
   * Asks the leader to change the membership and resolves with the outcome.
   *
   * @throws {GroupError} `no_leader`
   */
  changeMembers(change: MembershipChange): Promise<MembershipResult>;
  /** This node's applied state: stale unless read after {@link readBarrier}, in the same turn. */
  readonly state: LockStateReader;
  /** The group's leadership as this node sees it. It must be cheap, because it is called for every grant. */
  leadership(): Leadership;
  /** This node's view of lease time, the clock that the leader stamps on log entries. It is used to compute ages. */
  leaseTimeMs(): number;
  status(): NodeStatus;
}

export interface Leadership {
  /** The leader's node id, if known. */
  readonly leader: string | undefined;
  readonly term: number;
}

export interface LockStateReader {
  readonly appliedIndex: number;
  readonly featureLevel: number;
  /** The wall time of the last restore or recovery, or 0. */
  readonly restoredAtMs: number;
  /** The wall time at which the newest verified backup was taken, or 0. */
  readonly lastBackupAtMs: number;
  readonly locks: Omit<LockReader, "observe" | "isClaimedBy">;
}

/** The status of one group on this node. */
export interface GroupStatus extends Leadership {
  readonly group: number;
  readonly role: Role | "learner";
  /**
   * True if this node is not a current replica of the group. The leader and the members are then as other nodes report
   * them, and the other fields are stale or empty.
   */
  readonly isElsewhere: boolean;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** The last entry that the newest snapshot covers, or 0 without a snapshot. */
  readonly snapshotIndex: number;
  /** Entries up to this index exist only in snapshots. */
  readonly compactedIndex: number;
  /** Damaged snapshot files found at startup and not yet replaced. */
  readonly damagedSnapshots: number;
  /** The target node of a leadership transfer in progress. */
  readonly transferringTo: string | undefined;
  /** Set while lost log entries are being refilled (rule D7). */
  readonly repair: RepairStatus | undefined;
  /** Set if the group no longer applies entries or serves requests on this node (rules R7, R8). */
  readonly stopped: StoppedGroup | undefined;
  /** The number of state hash checks that matched a majority (rule R8), and the index of the last one. */
  readonly stateChecks: number;
  readonly stateAgreedIndex: number;
  /** The feature level at the applied index (rule R7). */
  readonly featureLevel: number;
  /** Node ids of the voters and learners, according to the group's own log. */
  readonly voters: readonly string[];
  readonly learners: readonly string[];
  /** How many replicas should vote. */
  readonly replicasWanted: number;
  /** Node ids of the voters that have all committed entries. Undefined without a recent report from a leader. */
  readonly inSync: readonly string[] | undefined;
  /** The remaining replicas of a shard that has permanently lost its majority. */
  readonly remnants: readonly RemnantStatus[] | undefined;
  /** How often the shard has been recovered after losing its majority, according to the control group. */
  readonly generation: number;
  /** The placement of a shard's replicas that the hash ring asks for. */
  readonly target: ShardTarget | undefined;
}

export interface HealthProblem {
  readonly reason: Problem;
  readonly message: string;
}

/** The inherited fields describe the control group. */
export interface NodeStatus extends GroupStatus {
  /** Undefined if the node uses no certificate. */
  readonly tls?: TlsStatus | undefined;
  readonly clientPort?: ClientPortStatus | undefined;
  readonly security?: Pick<SecurityConfiguration, "peerTls" | "clientTls" | "tokens"> | undefined;
  /** The highest feature level of this node's release. */
  readonly supportedLevel?: number | undefined;
  /** The value of `--hold-level`. */
  readonly holdLevel?: number | undefined;
  readonly isShortOfMemory?: boolean | undefined;
  /**
   * The process's limit on file descriptors. Set only while a shortage of them makes the node refuse requests that
   * would wait.
   */
  readonly shortDescriptors?: number | undefined;
  readonly healthProblem?: HealthProblem | undefined;
  readonly missingDiskBytes?: number | undefined;
  /** The node was told to stop, and keeps serving because a majority needs it. */
  readonly isWaitingToStop?: boolean | undefined;
  readonly nodeId: string;
  readonly clusterName: string;
  readonly clusterId: string;
  readonly incarnation: string;
  readonly version: string;
  /** The replica count that the cluster was created with, and the one in force. */
  readonly queueReplicas: number;
  readonly replicaCount: ReplicaCount;
  readonly isReplicaCountSet?: boolean;
  /** The advertised client address. */
  readonly address: string;
  readonly peerAddress: string;
  /** All groups, starting with the control group. */
  readonly groups: readonly GroupStatus[];
  readonly leaseTimeMs: number;
  readonly disk: DiskReport;
  readonly members: readonly MemberStatus[];
  /** The lowest unused replica id. */
  readonly nextReplica: number;
  /** The node has caught up after its start, knows the control group's leader, and has no {@link shortfall}. */
  readonly ready: boolean;
  /**
   * Set if this node is not ready because it cannot serve something that another node can. The text says what
   * (rule R11).
   */
  readonly shortfall?: string | undefined;
  /** Set while a new cluster waits for initial members. The text names them (rule M1). */
  readonly initialWait?: string | undefined;
  /** The peers from which this node receives messages, each with the peers from which it receives messages in turn. */
  readonly hears?: readonly { readonly nodeId: string; readonly peers: readonly string[] }[] | undefined;
  /** How far this node's clock is ahead of the others'. Undefined unless that is worth a warning. */
  readonly clockSkewMs?: number | undefined;
  readonly peerNotices?: readonly PeerNotice[] | undefined;
  /** The shards that keep a restarted node from being ready. */
  readonly behind?: readonly ShardBehind[];
  readonly startedAtMs: number;
}

export interface RemnantStatus {
  readonly node: string;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** The replica has lost entries that it acknowledged. */
  readonly isDamaged: boolean;
}

export interface RepairStatus {
  /** The index that the repair must reach. If unknown, the repair needs an entry with a term above `untilTerm`. */
  readonly untilIndex: number | undefined;
  readonly untilTerm: number;
}

export interface MemberStatus {
  readonly nodeId: string;
  readonly replica: number;
  /** The random id of its data directory, once the configuration records it (rule M1). */
  readonly incarnation?: string | undefined;
  /** `learner`: receives the log but does not vote yet. `leaving`: its removal is appended but not committed. */
  readonly role: "voter" | "learner" | "leaving";
  /**
   * The node was added but has not connected yet. The first node that connects with this node id becomes the member.
   */
  readonly expected: boolean;
  readonly peerAddress: string;
  /** The client address, if known. */
  readonly address: string | undefined;
  /** This node itself counts as connected. */
  readonly connected: boolean;
  /** `embedded` or a Redis address. Undefined until the member reports it. */
  readonly queueStore: string | undefined;
  /** Undefined without a recent report. */
  readonly disk: DiskState | undefined;
  /** On the leader, the last entry that the member is known to have. */
  readonly matchIndex: number | undefined;
}

type EngineCounters = {
  readonly [Name in keyof EngineStatistics]: EngineStatistics[Name] extends number ? number : Histogram;
};

/** Plain counters, read by the metrics route; nothing here is computed per request. */
export interface NodeStatistics extends EngineCounters {
  readonly turns: number;
  readonly flushedBytes: number;
  /** Damaged logs that were reset for repair at startup. */
  readonly repairs: number;
  readonly framesSent: number;
  readonly framesReceived: number;
  readonly framesDropped: number;
  /** Refused peer connections by reason. */
  readonly peerRefusals?: Readonly<Partial<Record<string, number>>>;
  readonly outstandingOperations: number;
  /** Lengths of engine turns in ms (rule D10). */
  readonly turnMs: Histogram;
  readonly longestTurnMs: number;
  /** The number of engine turns that exceeded their time budget, keyed by the phase that took longest. */
  readonly longTurns: Readonly<Record<string, number>>;
  /** The delay between a turn becoming due and starting, in ms. */
  readonly turnWaitMs: Histogram;
  readonly longestTurnWaitMs: number;
}

/** Converts a {@link GroupError} to an `ApiError`. Other errors pass through. */
export function apiErrorOf(error: unknown, group: ControlGroup): unknown {
  if (!(error instanceof GroupError)) return error;
  if (error.code === "disk_full") return diskFull(group);
  // The client of an aborted request is gone, and a cancel has been proposed.
  return new ApiError(error.code === "aborted" ? "outcome_unknown" : error.code, error.refusal);
}

/** Names the nodes that have reported a full disk. */
function diskFull(group: ControlGroup): ApiError {
  const full = group.status().members.filter(({ disk }) => disk === "full" || disk === "exhausted");
  if (full.length === 0) return new ApiError("disk_full");
  const nodes = full.map(({ nodeId }) => nodeId);
  const message = `The disk is full on ${nodes.join(", ")}: free some space there. The request had no effect.`;
  return new ApiError("disk_full", { message, details: { nodes } });
}

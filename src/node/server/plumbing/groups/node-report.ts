import { formatHostPort, type HostPort } from "../../../../api/text/addresses.ts";
import { assert } from "../../../../core/kernel/assert.ts";
import type { Connectivity } from "../../../../core/kernel/connectivity.ts";
import type { FeatureLevels } from "../../../engine/consensus/feature-levels.ts";
import type { DiskWatch } from "../../../engine/disk-watch.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { Shards } from "../../../engine/shards/shards.ts";
import type { EventLoopTurns } from "../../../io/turns.ts";
import type { PeerStatistics } from "../../../io/peer/options.ts";
import { type DirectoryIdentity, SHARD_REPLICAS } from "../../../io/disk/directory-identity.ts";
import type { Remnant } from "../../../engine/shards/shard-messages.ts";
import { revivalOf, roleIn } from "../../../../core/raft/configuration.ts";
import type { Raft } from "../../../../core/raft/raft.ts";
import { type GroupId, type ReplicaId, UNKNOWN_INDEX } from "../../../../core/raft/types.ts";
import type {
  GroupStatus,
  MemberStatus,
  NodeStatistics,
  NodeStatus,
  RemnantStatus,
  RepairStatus,
} from "./control-group.ts";
import type { ShardBehind } from "./catch-up.ts";
import type { Member } from "./membership.ts";
import type { StoppedGroup } from "./stopped-group.ts";
import { version } from "../base/version.ts";
import { isServed } from "../../../../core/kernel/feature-level.ts";

/** The inputs of one group's status. */
export interface GroupSources {
  readonly host: {
    readonly group: GroupId;
    readonly raft: Raft;
    readonly ingress: { readonly isRegistered: boolean };
    readonly machine: { readonly featureLevel: number };
    readonly stateChecks: { readonly checks: number; readonly agreedIndex: number };
  };
  readonly damagedSnapshots: number;
  readonly stopped: StoppedGroup | undefined;
}

/** The inputs of the node's status. */
export interface ReportSources {
  readonly identity: DirectoryIdentity;
  readonly members: readonly Member[];
  readonly peerAddress: HostPort;
  readonly advertised: HostPort;
  readonly startedAtMs: number;
  readonly tls?: NodeStatus["tls"];
  readonly clientPort?: NodeStatus["clientPort"];
  readonly security?: NodeStatus["security"];
  readonly levels?: Pick<FeatureLevels, "own" | "policy">;
  /** The control group first. */
  readonly groups: readonly GroupSources[];
  readonly disk: Pick<DiskWatch, "report" | "peerReport">;
  readonly isShortOfMemory?: boolean;
  readonly shortDescriptors?: number | undefined;
  readonly healthProblem?: NodeStatus["healthProblem"];
  readonly missingDiskBytes?: number;
  readonly isWaitingToStop?: boolean;
  readonly behind?: readonly ShardBehind[] | undefined;
  readonly shortfall?: NodeStatus["shortfall"];
  readonly initialWait?: NodeStatus["initialWait"];
  readonly clockSkewMs?: NodeStatus["clockSkewMs"];
  readonly peerNotices?: NodeStatus["peerNotices"];
  readonly connectivity?: Connectivity<ReplicaId>;
  isConnected(replica: ReplicaId): boolean;
  /** The peer's queue store, or undefined until it reports one. */
  queueStoreOf(replica: ReplicaId): string | undefined;
  readonly queueStore: string;
  readonly shards: Pick<Shards, "targetOf" | "seenFromOutside" | "replicationOf" | "remnantsOf" | "replicaCount">;
}

export function nodeStatus(sources: ReportSources): NodeStatus {
  const { members, identity, behind = [] } = sources;
  const { nodeId, clusterName, clusterId, incarnation } = identity;
  const [control] = sources.groups;
  assert(control !== undefined, "every node hosts the control group");
  const groups = sources.groups.map((group) => groupStatus(group, control.host.raft, sources));
  const [status] = groups;
  assert(status !== undefined, "every group has a status");
  const { raft, ingress } = control.host;
  return {
    ...status,
    nodeId,
    clusterName,
    clusterId,
    incarnation: String(incarnation),
    version,
    queueReplicas: identity.shardReplicas ?? SHARD_REPLICAS,
    replicaCount: sources.shards.replicaCount,
    isReplicaCountSet: raft.configuration.facts?.replicaCount !== undefined,
    address: formatHostPort(sources.advertised),
    peerAddress: formatHostPort(sources.peerAddress),
    groups,
    leaseTimeMs: raft.leaseTime.nowMs,
    disk: sources.disk.report,
    members: members.map((member) => memberStatus(sources, raft, member)),
    nextReplica: raft.configuration.facts?.nextReplica ?? 0,
    ready:
      isReady({ raft, ingress, machine: control.host.machine, stopped: control.stopped }, behind) &&
      sources.shortfall === undefined,
    behind,
    shortfall: sources.shortfall,
    initialWait: sources.initialWait,
    hears: sources.connectivity && hearsOf(sources.connectivity, members),
    clockSkewMs: sources.clockSkewMs,
    peerNotices: sources.peerNotices,
    startedAtMs: sources.startedAtMs,
    tls: sources.tls,
    clientPort: sources.clientPort,
    security: sources.security,
    supportedLevel: sources.levels?.own,
    isShortOfMemory: sources.isShortOfMemory,
    shortDescriptors: sources.shortDescriptors,
    healthProblem: sources.healthProblem,
    missingDiskBytes: sources.missingDiskBytes,
    isWaitingToStop: sources.isWaitingToStop,
    holdLevel: sources.levels?.policy?.hold,
  };
}

function hearsOf({ reports }: Connectivity<ReplicaId>, members: readonly Member[]): NonNullable<NodeStatus["hears"]> {
  const namesOf = (replicas: readonly ReplicaId[]): string[] =>
    members.filter(({ replica }) => replicas.includes(replica)).map(({ nodeId }) => nodeId);
  return [...reports].flatMap(([node, heard]) => namesOf([node]).map((nodeId) => ({ nodeId, peers: namesOf(heard) })));
}

/**
 * Whether the node is ready, judged by its own state. `GET /readyz` also compares the node with its peers (rule R11).
 */
export function isReady(
  control: Pick<GroupSources["host"], "raft" | "ingress" | "machine"> & { readonly stopped: object | undefined },
  behind: readonly ShardBehind[],
): boolean {
  const { raft, ingress, machine, stopped } = control;
  if (!isServed(machine.featureLevel)) return false;
  return raft.leader !== 0 && ingress.isRegistered && stopped === undefined && !raft.repairing && behind.length === 0;
}

function groupStatus(
  { host, damagedSnapshots, stopped }: GroupSources,
  control: Raft,
  sources: ReportSources,
): GroupStatus {
  const { raft, machine, stateChecks } = host;
  const { log } = raft;
  const nodeIdOf = (replica: ReplicaId) => sources.members.find((member) => member.replica === replica)?.nodeId;
  const nameOf = (replica: ReplicaId) => nodeIdOf(replica) ?? `replica ${replica}`;
  const namesOf = (replicas: readonly ReplicaId[]) => replicas.map(nameOf);
  const seen = sources.shards.seenFromOutside(host);
  const { leader, term, configuration } = seen ?? raft;
  const { wanted, inSync } = sources.shards.replicationOf(host.group);
  const remnants = sources.shards.remnantsOf(host.group);
  return {
    group: host.group,
    role: roleOf(raft),
    isElsewhere: seen !== undefined,
    leader: nodeIdOf(leader),
    term,
    lastIndex: log.lastIndex,
    commitIndex: log.commitIndex,
    appliedIndex: log.appliedIndex,
    snapshotIndex: log.snapshot?.index ?? 0,
    compactedIndex: log.compacted.index,
    damagedSnapshots,
    transferringTo: nodeIdOf(raft.transferee),
    // A node that has left a group has discarded its log and has nothing to repair.
    repair: seen === undefined ? repairStatus(raft) : undefined,
    stopped,
    stateChecks: stateChecks.checks,
    stateAgreedIndex: stateChecks.agreedIndex,
    featureLevel: machine.featureLevel,
    voters: namesOf(configuration.voters),
    learners: namesOf(configuration.learners),
    replicasWanted: wanted,
    inSync: inSync && namesOf(inSync),
    remnants: remnants && [...remnants].map(([replica, remnant]) => remnantStatus(nameOf(replica), remnant)),
    generation: revivalOf(control.configuration, host.group)?.generation ?? 0,
    target: sources.shards.targetOf(host.group),
  };
}

function remnantStatus(node: string, { lastIndex, lastTerm, floor }: Remnant): RemnantStatus {
  return { node, lastIndex, lastTerm, isDamaged: floor !== undefined };
}

function repairStatus({ floor }: Raft): RepairStatus | undefined {
  if (floor === undefined) return undefined;
  const untilIndex = floor.index === UNKNOWN_INDEX ? undefined : floor.index;
  return { untilIndex, untilTerm: floor.term };
}

/** Raft treats a learner as a follower; the status tells them apart. */
function roleOf({ role, configuration, self }: Raft): NodeStatus["role"] {
  return role === "follower" && roleIn(configuration, self) !== "voter" ? "learner" : role;
}

function memberStatus(sources: ReportSources, raft: Raft, member: Member): MemberStatus {
  const isSelf = member.replica === raft.self;
  const { incarnation } = isSelf ? sources.identity : member;
  return {
    nodeId: member.nodeId,
    replica: member.replica,
    incarnation: incarnation === 0 ? undefined : String(incarnation),
    role: member.role,
    expected: member.expected,
    peerAddress: formatHostPort(member.peerAddress),
    address: member.clientAddress && formatHostPort(member.clientAddress),
    connected: isSelf || sources.isConnected(member.replica),
    queueStore: isSelf ? sources.queueStore : sources.queueStoreOf(member.replica),
    disk: isSelf ? sources.disk.report.state : sources.disk.peerReport(member.replica)?.state,
    matchIndex: isSelf ? raft.log.durableIndex : raft.follower(member.replica)?.matchIndex,
  };
}

/** The inputs of the node's counters. */
export interface StatisticsSources {
  readonly engine: Pick<Engine, "statistics" | "turns">;
  readonly groups: { readonly outstandingCount: number };
  readonly peers: PeerStatistics;
  readonly log: { readonly flushedBytes: number; readonly repair: object | undefined };
  readonly loop: Pick<EventLoopTurns, "waitMs" | "longestWaitMs">;
}

export function nodeStatistics({ engine, groups, peers, log, loop }: StatisticsSources): NodeStatistics {
  const { statistics, turns } = engine;
  return {
    // oxlint-disable-next-line typescript/no-misused-spread -- the class has only fields
    ...statistics,
    turns: turns.durationMs.count,
    flushedBytes: log.flushedBytes,
    repairs: Number(log.repair !== undefined),
    framesSent: peers.framesSent,
    framesReceived: peers.framesReceived,
    framesDropped: peers.framesDropped,
    peerRefusals: peers.refusalsByReason,
    outstandingOperations: groups.outstandingCount,
    turnMs: turns.durationMs,
    longestTurnMs: turns.longestMs,
    longTurns: turns.overBudget,
    turnWaitMs: loop.waitMs,
    longestTurnWaitMs: loop.longestWaitMs,
  };
}

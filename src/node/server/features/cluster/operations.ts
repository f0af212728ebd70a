import { clusterStatus, health, nodeStatus, readiness, transferLeadership } from "../../../../api/cluster.ts";
import { ApiError, badField } from "../../../../api/errors.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import type { TransferResult } from "../../../engine/consensus/transfers.ts";
import type { RedisHealth } from "../../../io/redis/health.ts";
import { unreachable } from "../../../../core/kernel/assert.ts";
import { BASE_LEVEL, isServed, WAYS_FORWARD } from "../../../../core/kernel/feature-level.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { NO_SECURITY } from "../../plumbing/base/configuration.ts";
import { redisStatus } from "../../plumbing/redis/redis-health.ts";
import { describeBehind } from "../../plumbing/groups/catch-up.ts";
import type { ControlGroup, GroupStatus, NodeStatus, RemnantStatus } from "../../plumbing/groups/control-group.ts";
import { incarnationsOf } from "../../plumbing/groups/incarnations.ts";
import { stoppedError } from "../../plumbing/groups/stopped-group.ts";
import type { OutsideStatus } from "../../plumbing/http/client-port.ts";
import type { TlsStatus } from "../../plumbing/tls/node-tls.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";

export function clusterOperations(
  register: Register,
  group: ControlGroup,
  redisHealth: readonly RedisHealth[] = [],
  space?: () => OperationOutput<typeof clusterStatus>["space"],
): void {
  register(nodeStatus, async () => {
    const { nodeId, role, leader, term, version, address, members, stopped } = group.status();
    const peers = members.map((member) => member.nodeId).filter((id) => id !== nodeId);
    return {
      status: "online" as const,
      message:
        stopped?.message ??
        `mufakat node ${nodeId} is ${leader === undefined ? "waiting for a leader" : `a ${role} in term ${term}`}`,
      node_id: nodeId,
      role,
      raft_state: role,
      leader: leader ?? null,
      current_leader: leader ?? null,
      term,
      version,
      port: Number(address.slice(address.lastIndexOf(":") + 1)),
      peers,
      peers_count: peers.length,
    };
  });

  register(clusterStatus, async ({ consistency, detail }) => {
    // Unlike `readIndex`, allow local reads on a stopped group: membership does not depend on the applied state.
    const index = consistency === "local" ? group.state.appliedIndex : await group.readBarrier();
    const status = group.status();
    const details = detail && allView(status, group.state.lastBackupAtMs);
    const redis = detail && redisStatus(redisHealth);
    return {
      ...clusterView(status),
      ...details,
      ...redis,
      ...(detail && space && { space: space() }),
      as_of_index: index,
    };
  });

  register(transferLeadership, async ({ to }) => {
    const { members, leader } = group.status();
    const target = members.find((member) => member.nodeId === to);
    if (to !== undefined && target === undefined) throw unknownNode(members);
    if (leader === undefined) throw new ApiError("no_leader");
    if (to === leader) return { status: "unchanged" as const, ...leads(group, leader) };
    const end = await group.transferLeadership(target);
    if (end === "transferred") return { status: "transferred" as const, ...leads(group, leader) };
    throw transferError(end);
  });

  register(health, async () => ({ status: "ok" as const }));

  register(readiness, async () => {
    const status = group.status();
    if (status.ready) return { status: "ready" as const };
    if (status.stopped !== undefined) throw stoppedError(status.stopped);
    throw new ApiError("not_ready", { details: { reasons: whyNotReady(status) } });
  });
}

function whyNotReady(status: NodeStatus): string[] {
  const { leader, repair, shortfall, initialWait, behind = [], featureLevel, startedAtMs } = status;
  if (initialWait !== undefined) return [initialWait];
  const reasons: string[] = [];
  if (repair !== undefined) reasons.push("the node is repairing its damaged log from the other nodes");
  if (leader === undefined) reasons.push("no leader is known");
  // A node without a snapshot replays its log from the first level at every start.
  else if (!isServed(featureLevel) && Date.now() - startedAtMs < limits.stuckMs)
    reasons.push("the node is catching up with the leader");
  else if (!isServed(featureLevel))
    reasons.push(
      `the node has not reached feature level ${BASE_LEVEL}. If the cluster stays below it: ${WAYS_FORWARD}`,
    );
  else if (behind.length > 0) reasons.push(...behind.map(describeBehind));
  else if (repair === undefined) reasons.push(shortfall ?? "the node is not yet registered with the leader");
  return reasons;
}

function leads(group: ControlGroup, before: string) {
  const { leader, term } = group.leadership();
  return { leader: leader ?? before, term };
}

function unknownNode(members: NodeStatus["members"]): ApiError {
  const known = members.map((member) => member.nodeId);
  return badField("to", `must be one of the nodes ${known.join(", ")}`);
}

function transferError(end: Exclude<TransferResult, "transferred">): ApiError {
  switch (end) {
    case "notLeader":
      return new ApiError("no_leader");
    case "busy":
      return refused(end, "A leadership transfer to another node is already in progress.");
    case "unreachable":
      return refused(end, "The leader has no connection to the target node.");
    case "notVoter":
      return refused("not_voter", "The target node is not a voter: it can lead once it has caught up.");
    case "elsewhere":
      return refused(end, "Another election interrupted the transfer.");
    case "timedOut":
      return new ApiError("outcome_unknown", {
        message: "The target did not take over in time, so the leader continues. A slow target may still take over.",
        details: { reason: "timed_out" },
      });
    default:
      return unreachable(end);
  }
}

function refused(reason: string, message: string): ApiError {
  return new ApiError("transfer_refused", { message, details: { reason } });
}

function clusterView(status: NodeStatus) {
  return {
    cluster_name: status.clusterName,
    cluster_id: status.clusterId,
    node_id: status.nodeId,
    incarnation: status.incarnation,
    version: status.version,
    queue_replicas: status.queueReplicas,
    members: status.members.map((member) => ({
      node_id: member.nodeId,
      replica: member.replica,
      role: member.role,
      peer_address: member.peerAddress,
      address: member.address ?? null,
      connected: member.connected,
      is_leader: member.nodeId === status.leader,
      ...(member.queueStore !== undefined && { queue_store: member.queueStore }),
      disk: member.disk ?? null,
      match_index: member.matchIndex ?? null,
    })),
    groups: status.groups.map(groupView),
    lease_time_ms: status.leaseTimeMs,
  };
}

/** The details for `detail=all`. Clients that request them ignore unknown fields, so any release may add some. */
function allView(status: NodeStatus, lastBackupAtMs: number) {
  const { clientPort, tls, security, featureLevel, supportedLevel = featureLevel, holdLevel = null } = status;
  const { peerTls, clientTls, tokens } = security ?? NO_SECURITY;
  const outside = clientPort?.outside;
  const expectedNodes = status.members.filter(({ expected }) => expected).map(({ nodeId }) => nodeId);
  return {
    ...(clientPort?.tlsPortOffset !== undefined && { tls_port_offset: clientPort.tlsPortOffset }),
    incarnations: incarnationsOf(status),
    current_queue_replicas: status.replicaCount,
    ...(status.isReplicaCountSet === true && { queue_replicas_set: true }),
    ...(expectedNodes.length > 0 && { expected_nodes: expectedNodes }),
    security: { peer_tls: peerTls, client_tls: clientTls, tokens },
    ...(status.isShortOfMemory === true && { memory_short: true }),
    ...(Boolean(status.missingDiskBytes) && { disk_missing_bytes: status.missingDiskBytes }),
    ...(status.shortDescriptors !== undefined && { descriptors_short: { limit: status.shortDescriptors } }),
    ...(status.healthProblem && { unfit_to_lead: status.healthProblem }),
    ...healthView(status),
    ...(status.isWaitingToStop === true && { waiting_to_stop: true }),
    feature_level: { current: featureLevel, supported: supportedLevel, hold: holdLevel },
    // A node that is still replaying its log would wrongly report that no backup was taken.
    ...(isServed(featureLevel) && { last_backup_at_ms: lastBackupAtMs === 0 ? null : lastBackupAtMs }),
    ...(outside && {
      client_certificate: { ...outsideView(outside), renew_at_ms: outside.renewAtMs, problem: outside.problem },
    }),
    ...(tls && { tls: { ...tlsView(tls), renew_at_ms: tls.own.renewAtMs, ca_renew_at_ms: tls.ca.renewAtMs } }),
  };
}

function healthView(status: NodeStatus) {
  const { ready, stopped, hears, clockSkewMs, peerNotices = [] } = status;
  const notices = peerNotices.map(({ nodeId, reason, message }) => ({ node_id: nodeId, reason, message }));
  return {
    ...(!ready && stopped === undefined && { not_ready: whyNotReady(status) }),
    ...(hears && { hears: hears.map(({ nodeId, peers }) => ({ node_id: nodeId, peers })) }),
    ...(clockSkewMs !== undefined && { clock_skew_ms: clockSkewMs }),
    ...(notices.length > 0 && { peer_notices: notices }),
  };
}

function outsideView({ expiresAtMs, needsRestart }: OutsideStatus) {
  return { expires_at_ms: expiresAtMs, needs_restart: needsRestart };
}

function tlsView({ peerTls, own, ca, needsRestart, problem }: TlsStatus) {
  return {
    peer_tls: peerTls,
    expires_at_ms: own.expiresAtMs,
    ca_expires_at_ms: ca.expiresAtMs,
    needs_restart: needsRestart,
    ...(problem !== undefined && { problem }),
  };
}

function remnantView({ node, lastIndex, lastTerm, isDamaged }: RemnantStatus) {
  return { node, last_index: lastIndex, last_term: lastTerm, is_damaged: isDamaged };
}

function groupView(status: GroupStatus) {
  const { group, leader, term, commitIndex, appliedIndex, snapshotIndex, compactedIndex, stopped } = status;
  const role = status.isElsewhere ? ("none" as const) : status.role;
  return {
    group,
    role,
    leader: leader ?? null,
    term,
    commit_index: commitIndex,
    applied_index: appliedIndex,
    snapshot_index: snapshotIndex,
    compacted_index: compactedIndex,
    voters: status.voters,
    learners: status.learners,
    replicas_wanted: status.replicasWanted,
    ...(status.inSync !== undefined && { in_sync: status.inSync }),
    ...(status.remnants !== undefined && { lost: status.remnants.map(remnantView) }),
    ...(status.target !== undefined && {
      preferred_leader: status.target.leader,
      ring_order: status.target.order,
      ring_offers: status.target.offers,
    }),
    ...(status.damagedSnapshots > 0 && { damaged_snapshots: status.damagedSnapshots }),
    ...(status.repair !== undefined && {
      repair: { until_index: status.repair.untilIndex ?? null, until_term: status.repair.untilTerm },
    }),
    ...(status.transferringTo !== undefined && { transferring_to: status.transferringTo }),
    ...(stopped !== undefined && {
      stopped: { reason: stopped.reason, index: stopped.index, message: stopped.message },
    }),
  };
}

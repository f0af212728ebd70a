import { ApiError } from "../../../../api/errors.ts";
import { addNode, recoverShard, removeNode } from "../../../../api/members.ts";
import type { OperationInput } from "../../../../api/operation.ts";
import type { MembershipChange, MembershipResult } from "../../../engine/consensus/membership-change.ts";
import { formatHostPort, type HostPort, isLoopback, readHostPort } from "../../../../api/text/addresses.ts";
import { assert, unreachable } from "../../../../core/kernel/assert.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { ControlGroup, GroupStatus, MemberStatus } from "../../plumbing/groups/control-group.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";

type NewNode = Omit<OperationInput<typeof addNode>, "replace" | "cluster_id">;

const START_OR_REMOVE = "Start it, or remove it first; then try again.";

/** Waits until the cluster can do without the node. @throws {ApiError} */
export type BeforeRemoval = (nodeId: string) => Promise<void>;

/** @param loopbackOnly rejects members on other machines, because this node does not require TLS and tokens */
export function memberOperations(
  register: Register,
  group: ControlGroup,
  loopbackOnly: boolean,
  beforeRemoval?: BeforeRemoval,
): void {
  register(addNode, async ({ replace, cluster_id: clusterId, ...node }) => {
    await group.readBarrier();
    const status = group.status();
    if (clusterId !== undefined && clusterId !== status.clusterId) throw wrongCluster(status.clusterName);
    if (loopbackOnly === true) refuseBeyondLoopback(node);
    refuseTaken(node, status.members);
    const before = status.members.find(({ nodeId }) => nodeId === node.node_id);
    if (replace && before === undefined && node.peer_address === undefined) {
      throw unknownNode(node.node_id, status.members, "if it was already removed, give its peer address");
    }
    if (replace && before !== undefined && !isPrepared(node, before)) {
      await beforeRemoval?.(before.nodeId);
      await changeMembers(group, { type: "remove", replica: before.replica, isLost: true });
    }
    const wanted = { type: "add", node: nodeFacts(node, replace ? before : undefined) } as const;
    const { replica } = replace ? await addInPlace(group, wanted, before?.replica) : await changeMembers(group, wanted);
    // The member list in the reply must include the change.
    await group.readBarrier();
    const { members, nextReplica } = group.status();
    const added = before?.replica === replica ? ("unchanged" as const) : ("added" as const);
    return {
      status: replace ? ("replaced" as const) : added,
      node_id: node.node_id,
      replica,
      next_replica: nextReplica,
      members: members.map((each) => ({
        node_id: each.nodeId,
        replica: each.replica,
        peer_address: each.peerAddress,
      })),
    };
  });

  register(removeNode, async ({ node_id: nodeId }) => {
    await group.readBarrier();
    const { members } = group.status();
    const member = members.find((each) => each.nodeId === nodeId);
    if (member === undefined) throw unknownNode(nodeId, members);
    await beforeRemoval?.(nodeId);
    const { replica } = await changeMembers(group, { type: "remove", replica: member.replica });
    return { status: "removed" as const, node_id: nodeId, replica };
  });
  shardOperations(register, group);
}

function shardOperations(register: Register, group: ControlGroup): void {
  register(recoverShard, async ({ shard }) => {
    await group.readBarrier();
    const status = group.status().groups.find((each) => each.group === shard);
    if (status === undefined) throw unknownShard(group);
    const wanted = { type: "acceptLoss", group: shard, generation: status.generation + 1 } as const;
    const { type, replica } = await group.changeMembers(wanted);
    const nodeId = group.status().members.find((member) => member.replica === replica)?.nodeId ?? `replica ${replica}`;
    if (type === "notLost") throw notLost(status);
    if (type === "unreached") {
      const remedy = `start it, or run \`mufakat cluster replace ${nodeId}\` if its data is lost`;
      const message = `${nodeId} is unreachable and may have more of shard ${shard} than the other nodes: ${remedy}.`;
      throw new ApiError("loss_not_accepted", { message, details: { reason: "unreached", nodes: [nodeId] } });
    }
    const error = errorOf({ type, replica }, group);
    if (error !== undefined) throw error;
    return { status: "recovered" as const, shard, node_id: nodeId };
  });
}

function unknownShard(group: ControlGroup): ApiError {
  const message = `must be a shard from 1 to ${group.status().groups.length - 1}`;
  return new ApiError("bad_request", {
    message: `shard: ${message}`,
    details: { fields: [{ field: "shard", message }] },
  });
}

function notLost({ group: shard, leader, voters }: GroupStatus): ApiError {
  const names = voters.join(", ");
  const message =
    leader === undefined
      ? `Shard ${shard} is not lost: it will elect a leader when a majority of ${names} is up. First replace the nodes that lost their data.`
      : `Shard ${shard} is not lost: ${leader} leads it.`;
  return new ApiError("loss_not_accepted", { message, details: { reason: "not_lost", nodes: voters } });
}

/**
 * Adds the replacement for a removed replica. A node waiting to join retries on its own and may be added first, which
 * counts as success.
 *
 * @param before the removed replica
 */
async function addInPlace(
  group: ControlGroup,
  wanted: Extract<MembershipChange, { readonly type: "add" }>,
  before: number | undefined,
): Promise<MembershipResult> {
  const end = await group.changeMembers(wanted);
  if (end.type === "exists" && end.replica !== before) return { type: "done", replica: end.replica };
  const error = errorOf(end, group);
  if (error !== undefined) throw error;
  return end;
}

/** Detects a repeated replace: the replacement is already a member but has not connected yet. */
function isPrepared({ peer_address: address }: NewNode, { expected, peerAddress }: MemberStatus): boolean {
  return expected && (address === undefined || formatHostPort(address) === peerAddress);
}

function nodeFacts(node: NewNode, before: MemberStatus | undefined) {
  const peerAddress = node.peer_address ?? readHostPort(before?.peerAddress ?? "");
  assert(peerAddress !== undefined, "a new node has an address, and a replaced node had one");
  const clientAddress = node.address ?? readHostPort(before?.address ?? "");
  return { nodeId: node.node_id, incarnation: node.incarnation ?? 0, peerAddress, clientAddress };
}

/** @throws {ApiError} */
export async function changeMembers(group: ControlGroup, wanted: MembershipChange): Promise<MembershipResult> {
  const end = await group.changeMembers(wanted);
  const why = end.type === "busy" && wanted.type === "remove" ? removalBlocker(wanted.replica, group) : undefined;
  const error = why ?? errorOf(end, group);
  if (error !== undefined) throw error;
  return end;
}

/** Explains what delays a node's removal. Undefined if the removal only waits for another change or for a leader. */
function removalBlocker(replica: number, group: ControlGroup): ApiError | undefined {
  const { members, groups } = group.status();
  const node = members.find((member) => member.replica === replica)?.nodeId;
  if (node === undefined) return undefined;
  const shards = groups.slice(1);
  const last = shards.find(({ remnants }) => remnants?.some((remnant) => remnant.node === node) === true);
  const leaderless = shards.filter(({ inSync, leader }) => inSync === undefined && leader === undefined);
  const held = shards.filter(({ voters }) => voters.includes(node));
  const joining = members.filter((member) => member.role === "learner" && member.nodeId !== node);
  const numbers = (some: readonly GroupStatus[]): string => some.map(({ group: shard }) => shard).join(", ");
  const reason = (why: string, remedy: string): ApiError => {
    const message = `${node} cannot leave yet: ${why}. ${remedy}`;
    return new ApiError("change_under_way", { message, details: { node, shards: held.map(({ group: id }) => id) } });
  };
  const [next] = joining;
  if (next !== undefined) return reason(`${next.nodeId} does not vote yet`, START_OR_REMOVE);
  if (last !== undefined) {
    const remedy = `Recover the shard first: \`mufakat cluster recover ${last.group}\`.`;
    return reason(`it has a remaining replica of the lost queue shard ${last.group}`, remedy);
  }
  if (leaderless.length > 0) {
    const remedy = "Start the nodes that are down, or replace those whose data is lost (`mufakat status`).";
    return reason(`queue shard ${numbers(leaderless)} has no leader`, remedy);
  }
  for (const { nodeId } of members.filter(({ connected }) => !connected)) {
    const awaited = held.filter(
      ({ target, voters }) => target?.order.includes(nodeId) === true && !voters.includes(nodeId),
    );
    if (awaited.length === 0) continue;
    return reason(`queue shard ${numbers(awaited)} must move to ${nodeId}, which is down`, START_OR_REMOVE);
  }
  if (held.length === 0) return undefined;
  return reason(`other nodes are still copying queue shard ${numbers(held)}`, "Try again until it is done.");
}

function errorOf(end: MembershipResult, group: ControlGroup): ApiError | undefined {
  const { members } = group.status();
  const node = members.find(({ replica }) => replica === end.replica)?.nodeId ?? `replica ${end.replica}`;
  switch (end.type) {
    case "done":
      return undefined;
    case "exists": {
      const remedy = `if its data is lost, run \`mufakat cluster replace ${node}\``;
      return new ApiError("node_exists", { message: `${node} is already a member: ${remedy}.`, details: { node } });
    }
    case "tooMany": {
      const message = `A cluster has at most ${limits.maxNodes} nodes: remove one first.`;
      return new ApiError("limit", { message, details: { limit: "maxNodes" } });
    }
    case "lastVoter":
      return new ApiError("last_voter", { details: { node } });
    case "quorum":
      return new ApiError("quorum_at_risk", { details: { node } });
    case "busy":
      return new ApiError("change_under_way");
    case "notLeader":
      return new ApiError("no_leader");
    case "timedOut":
      return new ApiError("outcome_unknown");
    case "notLost":
    case "unreached":
      return new ApiError("loss_not_accepted");
    default:
      return unreachable(end.type);
  }
}

function wrongCluster(name: string): ApiError {
  return new ApiError("wrong_cluster", {
    message: `This node belongs to a different cluster, ${JSON.stringify(name)}.`,
  });
}

/** @param advice a clause appended to the message */
function unknownNode(nodeId: string, members: readonly MemberStatus[], advice?: string): ApiError {
  const known = members.map((member) => member.nodeId);
  const message = `${nodeId} is not a member of this cluster, which has ${known.join(", ")}${advice === undefined ? "" : `: ${advice}`}.`;
  return new ApiError("unknown_node", { message, details: { nodes: known } });
}

/** The same check as at startup: without TLS, addresses beyond loopback require `--insecure`. */
function refuseBeyondLoopback({ peer_address: address }: NewNode): void {
  if (address === undefined || isLoopback(address.host)) return;
  throw badAddress(
    address,
    "is on another machine: start the nodes with --peer-tls, --client-tls and --tokens set to require, or with --insecure if the network is trusted",
  );
}

function refuseTaken({ node_id: nodeId, peer_address: address }: NewNode, members: readonly MemberStatus[]): void {
  if (address === undefined) return;
  const taken = members.find((member) => member.nodeId !== nodeId && member.peerAddress === formatHostPort(address));
  if (taken !== undefined) throw badAddress(address, `is the address of ${taken.nodeId}`);
}

function badAddress(address: HostPort, why: string): ApiError {
  const message = `${formatHostPort(address)} ${why}`;
  const details = { fields: [{ field: "peer_address", message }] };
  return new ApiError("bad_request", { message: `peer_address: ${message}`, details });
}

import { join } from "node:path";
import { isObject } from "../../../api/text/json.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { StartError } from "../../../core/kernel/start-error.ts";
import type { Configuration, NodeAddress, NodeFacts, ReplicaId } from "../../../core/raft/types.ts";
import { readFileIfThere, writeFileDurably } from "./durable-file.ts";

/** The default number of replicas per shard. */
export const SHARD_REPLICAS = 3;
/** The format version of the data directory. Log files have their own. */
const DATA_FORMAT = 1;
/** The content of `VERSION`. */
export const VERSION_TEXT = `mufakat data ${DATA_FORMAT}\n`;

/** The cluster and node that own a data directory. */
export interface DirectoryIdentity {
  readonly clusterId: string;
  readonly clusterName: string;
  readonly nodeId: string;
  /** A random id in 1…2⁵³−1, created with the directory, so a wiped node has a different one (rule M1). */
  readonly incarnation: number;
  /** This node's replica id; undefined until the cluster assigns one. */
  readonly replica: ReplicaId | undefined;
  /**
   * The membership to use until the log or a snapshot supplies one. For an initial member, it is the cluster's initial
   * configuration. For a node that joined later, it has no voters, and only lists the nodes that the cluster reported
   * to it. Undefined if the file omits it.
   */
  readonly membership: Configuration | undefined;
  /**
   * The number of groups besides the control group, numbered from 1. Fixed at cluster creation; 0 if the file omits it.
   */
  readonly shards: number;
  /**
   * The replicas per shard that the cluster was created with. The cluster id depends on this number. Defaults to
   * {@link SHARD_REPLICAS}.
   */
  readonly shardReplicas?: number | undefined;
}

/** The parts of the identity that the operator specified at startup. */
export interface WantedIdentity {
  readonly nodeId: string;
  readonly clusterName: string | undefined;
  /** The id of the cluster that the configured nodes would create on their first start. */
  readonly clusterId: string | undefined;
}

/** The identity of a new directory, before it has an incarnation. */
export type FreshIdentity = Omit<DirectoryIdentity, "incarnation">;

/**
 * Checks `VERSION`, or writes it in a new directory.
 *
 * @param isNew the directory has no node state
 * @throws {StartError} if the format is newer, or the file is missing or damaged
 */
export function checkVersion(path: string, isNew: boolean): void {
  const file = join(path, "VERSION");
  const text = readFileIfThere(file);
  if (text === undefined && isNew) {
    writeFileDurably(file, VERSION_TEXT);
    return;
  }
  const format = /^mufakat data (\d{1,9})\n$/.exec(text ?? "")?.[1];
  if (format === undefined) {
    throw new StartError(`The file ${file} is ${text === undefined ? "missing" : "damaged"}: ${RESTORE}.`);
  }
  if (Number(format) > DATA_FORMAT) {
    throw new StartError(
      `The data directory ${path} has format ${format}, but this release supports formats up to ${DATA_FORMAT}: start the newer release.`,
    );
  }
}

/**
 * Reads `identity.json`, or writes it in a new directory.
 *
 * @param fresh undefined if the file must already exist
 * @throws {StartError} if the directory belongs to another cluster or node
 */
export function claimIdentity(
  path: string,
  wanted: WantedIdentity,
  fresh: (() => DirectoryIdentity) | undefined,
): DirectoryIdentity {
  const file = join(path, IDENTITY_FILE);
  const text = readFileIfThere(file);
  if (text === undefined && fresh !== undefined) {
    const identity = fresh();
    writeFileDurably(file, encode(identity));
    return identity;
  }
  const found = text === undefined ? undefined : decodeIdentity(text);
  if (found === undefined) {
    throw new StartError(`The file ${file} is ${text === undefined ? "missing" : "damaged"}: ${RESTORE}.`);
  }
  refuseOther(path, found, wanted);
  return found;
}

/** Durable on return. */
export function rewriteIdentity(path: string, identity: DirectoryIdentity): void {
  writeFileDurably(join(path, IDENTITY_FILE), encode(identity));
}

export const IDENTITY_FILE = "identity.json";
const RESTORE = "restore the data directory from a backup or replace the node";

function refuseOther(path: string, found: DirectoryIdentity, wanted: WantedIdentity): void {
  if (wanted.clusterName !== undefined && found.clusterName !== wanted.clusterName) {
    throw new StartError(
      `The data directory ${path} belongs to cluster "${found.clusterName}", not to "${wanted.clusterName}": choose another --data or --cluster.`,
    );
  }
  if (found.nodeId !== wanted.nodeId) {
    throw new StartError(
      `The data directory ${path} belongs to node "${found.nodeId}", not to "${wanted.nodeId}": choose another --data or node id.`,
    );
  }
  // A stored membership takes precedence over the command line.
  if (found.membership !== undefined || wanted.clusterId === undefined || found.clusterId === wanted.clusterId) return;
  throw new StartError(
    `The data directory ${path} was created for cluster "${found.clusterName}" with other members: start the original members (--nodes for "up", --peers for "serve") or choose another --data.`,
  );
}

function encode(identity: DirectoryIdentity): string {
  const { clusterId, clusterName, nodeId, incarnation, replica, membership, shards, shardReplicas } = identity;
  const wire = {
    cluster_id: clusterId,
    cluster_name: clusterName,
    node_id: nodeId,
    incarnation,
    replica,
    membership: membership === undefined ? undefined : encodeMembership(membership),
    shards: shards === 0 ? undefined : shards,
    shard_replicas: shardReplicas,
  };
  return `${JSON.stringify(wire, undefined, 2)}\n`;
}

/** @returns undefined if the text is malformed */
export function decodeIdentity(text: string): DirectoryIdentity | undefined {
  const value = parseObject(text);
  if (value === undefined) return undefined;
  const { cluster_id: clusterId, cluster_name: clusterName, node_id: nodeId, incarnation, replica, shards = 0 } = value;
  const { shard_replicas: shardReplicas } = value;
  if (typeof clusterId !== "string" || typeof clusterName !== "string" || typeof nodeId !== "string") return undefined;
  const membership = decodeMembership(value["membership"]);
  const isSound = isPositive(incarnation) && (replica === undefined || isPositive(replica)) && isShards(shards);
  if (!isSound || membership === "damaged") return undefined;
  if (shardReplicas !== undefined && !isPositive(shardReplicas)) return undefined;
  return { clusterId, clusterName, nodeId, incarnation, replica, membership, shards, shardReplicas };
}

export function isPositive(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value > 0;
}

function isShards(value: unknown): value is number {
  return typeof value === "number" && Number.isInteger(value) && value >= 0 && value <= limits.maxShards;
}

/** @returns undefined for anything but a JSON object */
export function parseObject(text: string): Readonly<Record<string, unknown>> | undefined {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return undefined;
  }
  return isObject(value) ? value : undefined;
}

/** Encodes a configuration for `identity.json`. */
function encodeMembership({ voters, learners, facts }: Configuration): object {
  const nodes = [...(facts?.nodes ?? [])].map(([replica, { nodeId, incarnation, peerAddress, clientAddress }]) => ({
    replica,
    node_id: nodeId,
    incarnation,
    peer_address: peerAddress,
    client_address: clientAddress,
  }));
  return { voters, learners, next_replica: facts?.nextReplica ?? 1, nodes };
}

/** @returns undefined if the file has no membership */
function decodeMembership(value: unknown): Configuration | undefined | "damaged" {
  if (value === undefined) return undefined;
  if (!isObject(value)) return "damaged";
  const { voters, learners, next_replica: nextReplica, nodes } = value;
  const isSound = isReplicas(voters) && isReplicas(learners) && isPositive(nextReplica) && Array.isArray(nodes);
  if (!isSound || nodes.length > limits.maxReplicas) return "damaged";
  const facts = new Map<ReplicaId, NodeFacts>();
  for (const node of nodes as unknown[]) {
    const read = readNode(node);
    if (read === undefined) return "damaged";
    facts.set(...read);
  }
  return { voters, learners, facts: { nextReplica, nodes: facts } };
}

function readNode(value: unknown): [ReplicaId, NodeFacts] | undefined {
  if (!isObject(value)) return undefined;
  const { replica, node_id: nodeId, incarnation, peer_address: peer, client_address: client } = value;
  const isSound = isPositive(replica) && typeof nodeId === "string" && (incarnation === 0 || isPositive(incarnation));
  if (!isSound || !isAddress(peer) || (client !== undefined && !isAddress(client))) return undefined;
  return [replica, { nodeId, incarnation, peerAddress: peer, clientAddress: client }];
}

function isReplicas(value: unknown): value is ReplicaId[] {
  return Array.isArray(value) && value.length <= limits.maxReplicas && value.every(isPositive);
}

function isAddress(value: unknown): value is NodeAddress {
  return isObject(value) && typeof value["host"] === "string" && Number.isInteger(value["port"]);
}

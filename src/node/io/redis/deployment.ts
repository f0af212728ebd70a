/** Decides which layouts belong to the Redis deployment that a node has used (rule U7). */
import { formatHostPort, type HostPort, isSameAddress } from "../../../api/text/addresses.ts";
import type { RedisTopology } from "./address.ts";
import type { RedisShard, ServerPlace } from "./probe-connections.ts";

/** What a node knows about its deployment. */
export interface KnownDeployment {
  /** The id in the deployment's mark. Undefined until the node has read or written one. */
  readonly markId?: string | undefined;
  /** The servers of each shard, with the primary first. Empty for a single server. */
  readonly shards: readonly (readonly ServerPlace[])[];
  /** Under Sentinel, the epoch in which that primary was named. */
  readonly epoch?: number | undefined;
}

export const NO_DEPLOYMENT: KnownDeployment = { shards: [] };

/** Holds what the node knows about its deployment. The queues and the cache's store share one instance. */
export interface DeploymentMemory {
  known: KnownDeployment;
  /** Nothing is written to Redis. */
  readonly isReadOnly: boolean;
}

/**
 * `own`: it has this node's mark, or the known Cluster nodes. `blank`: it has no mark and no earlier data. `foreign`: it has
 * another mark, or only other data. `new`: the node has no mark to compare. `unreadable`: the mark's primary does not answer.
 */
export type Recognition = "own" | "blank" | "foreign" | "new" | "unreadable";

/** A layout, with what its primary says about the mark. */
export interface Inspected {
  /** The sentinel or Cluster node that reported the layout. */
  readonly source: HostPort;
  readonly shards: readonly RedisShard[];
  readonly recognition: Recognition;
  readonly markId?: string | undefined;
  /** The server that the layout names as the primary says that it is a replica. */
  readonly isReplica?: boolean;
  /** Why the mark is unreadable. */
  readonly failure?: string;
}

export function serversOf({ primary, replicas }: RedisShard): ServerPlace[] {
  return [primary, ...replicas];
}

export function isKnownServer(known: KnownDeployment, server: HostPort): boolean {
  return known.shards.flat().some((each) => isSameAddress(each, server));
}

/**
 * Whether a Cluster has nodes of most known shards. This needs no mark, whose shard may be down. One node in common is not
 * enough, because a server keeps its id when it is removed and added to another Cluster.
 */
export function hasKnownNodes(known: KnownDeployment, shards: readonly RedisShard[]): boolean {
  const ids = new Set(shards.flatMap(serversOf).flatMap(({ nodeId }) => nodeId ?? []));
  const isThere = ({ nodeId }: ServerPlace): boolean => nodeId !== undefined && ids.has(nodeId);
  if (2 * known.shards.filter((servers) => servers.some(isThere)).length <= known.shards.length) return false;
  const servers = known.shards.flat();
  return servers.filter(isThere).length > 1 || (servers.length === 1 && ids.size === 1);
}

/** @param layouts those of all servers that answer */
export function acceptedAmong<Layout extends Inspected>(
  layouts: readonly Layout[],
  known: KnownDeployment,
  topology: RedisTopology,
): Layout[] {
  const having = (...recognitions: Recognition[]): Layout[] =>
    layouts.filter(({ recognition }) => recognitions.includes(recognition));
  let accepted = having("own");
  if (accepted.length === 0) accepted = having("blank").filter((each) => isSuccessor(each, layouts, known, topology));
  if (accepted.length === 0) {
    const isUnmarkedCluster = topology.type === "cluster" && known.markId === undefined;
    const candidates = isUnmarkedCluster ? having("new", "unreadable") : having("new");
    const isOneDeployment = candidates.some((one) => candidates.every((other) => isRelated(one, other)));
    if (isOneDeployment) accepted = candidates;
    else if (candidates.length > 0) return [];
  }
  if (topology.type === "cluster") return accepted;
  // A connection checks its server before it sends a request, so a primary that is down can be followed meanwhile.
  const isPlausible = (layout: Layout): boolean =>
    layout.shards.some(({ primary }) => isKnownServer(known, primary)) ||
    accepted.some((other) => isRelated(layout, other));
  const plausible = [...accepted, ...having("unreadable").filter(isPlausible)];
  return plausible.length > 0 || known.shards.length > 0 ? plausible : having("unreadable");
}

/** A blank deployment succeeds the known one if it has taken over its addresses, or if most servers of the URL lead to it. */
function isSuccessor(
  layout: Inspected,
  layouts: readonly Inspected[],
  known: KnownDeployment,
  { seeds }: RedisTopology,
): boolean {
  const isInPlace = (servers: readonly HostPort[]): boolean =>
    servers.some((server) => layout.shards.some(({ primary }) => isSameAddress(primary, server)));
  if (known.shards.length > 0 && known.shards.every(isInPlace)) return true;
  const leading = seeds.filter((seed) =>
    layouts.some((other) => isSameAddress(other.source, seed) && isRelated(layout, other)),
  );
  return leading.length > seeds.length / 2;
}

/** Whether two layouts are views of one deployment, as before and after a failover. */
function isRelated(one: Inspected, other: Inspected): boolean {
  if (one.markId !== undefined && one.markId === other.markId) return true;
  const namesOf = ({ shards }: Inspected): Set<string> =>
    new Set(shards.flatMap(serversOf).map((server) => server.nodeId ?? formatHostPort(server)));
  return !namesOf(one).isDisjointFrom(namesOf(other));
}

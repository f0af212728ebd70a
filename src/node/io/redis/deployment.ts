/** Decides which layouts belong to the Redis deployment that a node has used (rule U7). */
import { formatHostPort, type HostPort, isSameAddress } from "../../../api/text/addresses.ts";
import type { RedisTopology } from "./address.ts";
import type { ClusterLink } from "./ownership.ts";
import type { RedisShard, ServerPlace } from "./probe-connections.ts";

/** What a node remembers about its deployment, which is the Redis installation that it has used. */
export interface KnownDeployment {
  /**
   * The id in the deployment's *mark*, the key by which nodes recognize it. Undefined until the node has read or
   * written that key.
   */
  readonly markId?: string | undefined;
  /** The servers of each shard, with the primary first. Empty for a single server. */
  readonly shards: readonly (readonly ServerPlace[])[];
  /** Under Sentinel, the sentinels' failover counter (`config-epoch`) at the time when they named this primary. */
  readonly epoch?: number | undefined;
}

export const NO_DEPLOYMENT: KnownDeployment = { shards: [] };

/** Holds what the node knows about its deployment. The queues and the cache's store share one instance. */
export interface DeploymentMemory {
  known: KnownDeployment;
  /** If true, the node never writes the key that identifies the deployment, and only reads it. */
  readonly isReadOnly: boolean;
  /** A running node has just reported `known`, so an empty Redis is not that deployment after a loss of its data. */
  readonly isCurrent?: boolean;
  /** Without it, the node does not check whose data Redis holds. */
  readonly cluster?: ClusterLink;
}

/**
 * How a deployment compares with the one that this node has used.
 *
 * - `own`: it has the *mark* (the identifying key) that this node remembers, or the Cluster nodes that this node knows.
 * - `blank`: it has no mark and no earlier data, like a Redis that has restarted without persistence.
 * - `foreign`: it has another mark, or it has data but no mark.
 * - `new`: nothing can be compared, because this node has no mark id yet or may not read the mark.
 * - `unreadable`: the primary that stores the mark does not answer.
 */
export type Recognition = "own" | "blank" | "foreign" | "new" | "unreadable";

/**
 * The shards that one server has reported, with the result of reading the deployment's identifying key from their
 * primary.
 */
export interface Inspected {
  /** The sentinel or Cluster node that reported the layout. */
  readonly source: HostPort;
  readonly shards: readonly RedisShard[];
  readonly recognition: Recognition;
  readonly markId?: string | undefined;
  /** The server that the layout names as the primary says that it is a replica. */
  readonly isReplica?: boolean;
  /** Why the key that identifies the deployment could not be read. */
  readonly failure?: string;
}

export function serversOf({ primary, replicas }: RedisShard): ServerPlace[] {
  return [primary, ...replicas];
}

export function isKnownServer(known: KnownDeployment, server: HostPort): boolean {
  return known.shards.flat().some((each) => isSameAddress(each, server));
}

/**
 * Whether a Cluster has nodes of most known shards. This works without the key that identifies the deployment, whose
 * shard may be down. One node in common is not enough, because a server keeps its id when it is removed and added to
 * another Cluster.
 */
export function hasKnownNodes(known: KnownDeployment, shards: readonly RedisShard[]): boolean {
  const ids = new Set(shards.flatMap(serversOf).flatMap(({ nodeId }) => nodeId ?? []));
  const isThere = ({ nodeId }: ServerPlace): boolean => nodeId !== undefined && ids.has(nodeId);
  if (2 * known.shards.filter((servers) => servers.some(isThere)).length <= known.shards.length) return false;
  const servers = known.shards.flat();
  return servers.filter(isThere).length > 1 || (servers.length === 1 && ids.size === 1);
}

/**
 * Returns the layouts (reported lists of shards) that the node may use. It prefers those of its own deployment, then
 * those of an empty deployment that has replaced it, and then, if it remembers no deployment id or may not read the
 * stored one, those of a single new deployment.
 *
 * @param layouts the layouts from all servers that have answered
 */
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
  // Under Sentinel, the node may use a layout whose primary is down, although it could not read the key that identifies
  // the deployment. That is safe, because the connection checks that key before it sends a request.
  const isPlausible = (layout: Layout): boolean =>
    layout.shards.some(({ primary }) => isKnownServer(known, primary)) ||
    accepted.some((other) => isRelated(layout, other));
  const plausible = [...accepted, ...having("unreadable").filter(isPlausible)];
  return plausible.length > 0 || known.shards.length > 0 ? plausible : having("unreadable");
}

/**
 * Whether an empty deployment may replace the known one. It may if each known shard has a server at the address of one
 * of the empty deployment's primaries, or if most servers in the URL report it.
 */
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

/** Whether two reported lists of shards describe the same Redis deployment, for example before and after a failover. */
function isRelated(one: Inspected, other: Inspected): boolean {
  if (one.markId !== undefined && one.markId === other.markId) return true;
  const namesOf = ({ shards }: Inspected): Set<string> =>
    new Set(shards.flatMap(serversOf).map((server) => server.nodeId ?? formatHostPort(server)));
  return !namesOf(one).isDisjointFrom(namesOf(other));
}

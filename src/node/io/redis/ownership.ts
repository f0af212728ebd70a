/**
 * Decides whether a Redis belongs to this node's cluster, and whether the other nodes use it too (rule U7).
 *
 * Two clusters with the same name and the same node names have the same cluster id. So the mark lists its *owners* by
 * their incarnations, the random ids of their data directories.
 */
import type { FoundMark } from "./mark.ts";

/** What a node knows about its cluster at one moment. */
export interface ClusterView {
  /** Undefined if the node has no data directory yet. */
  readonly incarnation: string | undefined;
  /** The incarnations of the other nodes that it has met. */
  readonly peerIncarnations: readonly string[];
  /** Whether the node joins an existing cluster, as opposed to creating one. */
  readonly isJoiner: boolean;
  /** Whether the node is its cluster's only member, or is connected to another one. */
  readonly hasContact: boolean;
  /** The connected peers that have read the mark of their Redis, with its `instance`. */
  readonly peerInstances: ReadonlyMap<string, string>;
  /** The id in the mark of the Redis that the node used before its URL changed. */
  readonly formerMarkId?: string | undefined;
}

/** Connects the Redis client with the node's cluster. */
export interface ClusterLink {
  view(): ClusterView;
  /** The `instance` that this node has last read, which it announces to its peers. */
  instance: string | undefined;
}

/** A cluster replaces its nodes one by one, so the oldest owners are long gone when the list is cut to this length. */
const MAX_OWNERS = 100;

export function isOfAnotherCluster({ id, isListed, owners }: FoundMark, view: ClusterView): boolean {
  if (view.isJoiner && view.peerIncarnations.length === 0) return false;
  // Releases up to 0.7.0 list no owners. Their nodes remember the id.
  if (owners === undefined) return id !== undefined && !isListed && id !== view.formerMarkId;
  return (
    owners.length > 0 && !owners.some((owner) => owner === view.incarnation || view.peerIncarnations.includes(owner))
  );
}

/**
 * Lists the peers that use another Redis, unless the nodes that share this one outnumber them. One node with a wrong
 * address thus stops no other.
 */
export function opposingPeers(instance: string | undefined, { peerInstances }: ClusterView): string[] {
  if (instance === undefined) return [];
  const others = [...peerInstances].filter(([, theirs]) => theirs !== instance).map(([nodeId]) => nodeId);
  return 2 * others.length > peerInstances.size ? others.toSorted() : [];
}

/** @returns the owners that the mark should have, or undefined if it lists this node already */
export function ownersWithSelf({ owners = [] }: FoundMark, view: ClusterView): string[] | undefined {
  const { incarnation, peerIncarnations } = view;
  if (incarnation === undefined || owners.includes(incarnation)) return undefined;
  return [...new Set([...owners, ...peerIncarnations, incarnation])].slice(-MAX_OWNERS);
}

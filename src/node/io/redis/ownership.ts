/**
 * Decides whether a Redis belongs to this node's cluster, and whether the other nodes use it too (rule U7).
 *
 * Two clusters with the same name and the same node names have the same cluster id. So the mark lists its *owners* by
 * their incarnations, the random ids of their data directories.
 */
import { type Announcement, isSameRedis } from "./announcement.ts";
import type { FoundMark } from "./mark.ts";

/** What a node knows about its cluster at one moment. */
export interface ClusterView {
  /** Undefined if the node has no data directory yet. */
  readonly incarnation: string | undefined;
  /** The incarnations of the other nodes that it has met. */
  readonly peerIncarnations: readonly string[];
  /** Whether the node joins an existing cluster, as opposed to creating one. */
  readonly isJoiner: boolean;
  /** Whether the node is its cluster's only voter, or is connected to another one. */
  readonly hasContact: boolean;
  /** What each connected peer announces. Undefined if it has no connection to Redis, or runs 0.7.0 or earlier. */
  readonly announcements: ReadonlyMap<string, Announcement | undefined>;
  /** The id in the mark of the Redis that the node used before its URL changed. */
  readonly formerMarkId?: string | undefined;
}

/** Connects the Redis client with the node's cluster. */
export interface ClusterLink {
  view(): ClusterView;
  /** This node's latest announcement, even if it was withdrawn. */
  readonly latest: Announcement | undefined;
  announce(announcement: Announcement): void;
  withdraw(): void;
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
 * Finds the peers that use another Redis, unless the nodes that share this one outnumber them. An admitted node counts
 * only admitted peers, so one node with a wrong address stops no other. Candidates count each other too, because the
 * nodes of a new cluster all start as candidates.
 *
 * @param before the previous result. A peer that has lost its Redis since then still opposes, or else an outage of the
 * right Redis would admit a node to the wrong one.
 */
export function opposingPeers(
  own: Announcement,
  { announcements }: ClusterView,
  before: ReadonlyMap<string, Announcement> = new Map(),
): Map<string, Announcement> {
  const counted = [...announcements].flatMap(([nodeId, announced]) => {
    const theirs = announced ?? before.get(nodeId);
    return theirs !== undefined && (theirs.isAdmitted || !own.isAdmitted) ? [[nodeId, theirs] as const] : [];
  });
  const others = counted.filter(([, theirs]) => !isSameRedis(own, theirs));
  return new Map(2 * others.length > counted.length ? others : []);
}

/** @returns the owners that the mark should have, or undefined if it lists this node already */
export function ownersWithSelf({ owners = [] }: FoundMark, view: ClusterView): string[] | undefined {
  const { incarnation, peerIncarnations } = view;
  if (incarnation === undefined || owners.includes(incarnation)) return undefined;
  return [...new Set([...owners, ...peerIncarnations, incarnation])].slice(-MAX_OWNERS);
}

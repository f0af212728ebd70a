/**
 * Decides which end of a bad link is at fault (rule R10): the one with more bad links. A node with a broken network
 * card has trouble with all its peers, and each of them only with it. If both ends have as many, the link itself is at
 * fault, and neither should lead.
 */
import type { Connectivity } from "../../../core/kernel/connectivity.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";

/** The bad links for which this node is to blame, alone or together with the other end. Each is named by its peer. */
export interface LinkFaults {
  /** The running peers from which this node is cut off. A member that is down is not listed. */
  readonly cutOff: readonly ReplicaId[];
  readonly flapping: readonly ReplicaId[];
  /**
   * Whether one of this node's links flaps, and the other end has no more bad links than this node. Such a node may
   * keep the groups that it leads, but load balancing returns no shard to it.
   */
  readonly isSuspect: boolean;
}

export const NO_LINK_FAULTS: LinkFaults = { cutOff: [], flapping: [], isSuspect: false };

/** A link counts as flapping if its peer has fallen silent this many times recently. */
const FLAPPING_LAPSES = 2;
/**
 * If both ends have equally many bad links, both are blamed only after the link has fallen silent this many times.
 * Packet loss at one node often hits one of its links a few times before it shows on a second one, which would identify
 * that node.
 */
const SHARED_BLAME_LAPSES = 5;

/** @param lapsesAt the peers that a node has seen fall silent recently, once for each time */
export function linkFaultsOf(
  self: ReplicaId,
  members: readonly ReplicaId[],
  connectivity: Connectivity<ReplicaId>,
  lapsesAt: (node: ReplicaId) => readonly ReplicaId[],
): LinkFaults {
  const seenBy = (node: ReplicaId, peer: ReplicaId): number => lapsesAt(node).filter((each) => each === peer).length;
  const lapses = (one: ReplicaId, other: ReplicaId): number => Math.max(seenBy(one, other), seenBy(other, one));
  const badLinks = (node: ReplicaId): number => {
    const cutOff = connectivity.cutOffFrom(node);
    return members.filter((other) => cutOff.includes(other) || lapses(node, other) > 0).length;
  };
  const own = badLinks(self);
  if (own === 0) return NO_LINK_FAULTS;
  const isBlamed = (peer: ReplicaId): boolean => own >= badLinks(peer);
  // If all nodes see their peers fall silent, as on an overloaded machine that runs them all, moving a leader does not
  // help.
  const hasSteadierPeer = connectivity.nodes.some((node) => badLinks(node) < own);
  const suspected = members.filter(
    (peer) => hasSteadierPeer && lapses(self, peer) >= FLAPPING_LAPSES && isBlamed(peer),
  );
  return {
    cutOff: connectivity.cutOffFrom(self).filter(isBlamed),
    flapping: suspected.filter((peer) => own > badLinks(peer) || lapses(self, peer) >= SHARED_BLAME_LAPSES),
    isSuspect: suspected.length > 0,
  };
}

import type { Connectivity } from "../../../core/kernel/connectivity.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { StopPhase } from "./stop-messages.ts";

export interface StopPeer {
  /**
   * The peer's last known stop phase. Undefined if the peer has never been connected while this node has waited to
   * stop.
   */
  readonly phase: StopPhase | undefined;
  readonly isConnected: boolean;
  /** The time since the peer's last message. */
  readonly silentMs: number;
}

/** A Raft group or a ledger in which this node votes. */
export interface StopQuorum {
  readonly name: "control group" | "queues" | "ledger";
  readonly needed: number;
  /** The voters besides this node. */
  readonly others: readonly ReplicaId[];
  /** Those of `others` that respond and have caught up. */
  readonly ready: readonly ReplicaId[];
  /** Whether a group of one or two voters is due to get more, as it is while a node is replaced. */
  readonly willGrow: boolean;
  /** How long the group has had no leader, or the ledger no quorum. */
  readonly stalledMs: number;
}

export interface StopView {
  readonly self: ReplicaId;
  /** All other members of the cluster. */
  readonly peers: ReadonlyMap<ReplicaId, StopPeer>;
  readonly quorums: readonly StopQuorum[];
  readonly connectivity: Connectivity<ReplicaId>;
}

export type StopDecision =
  | {
      readonly type: "stop";
      readonly because: "no majority needs this node" | "all running nodes are stopping" | "waiting cannot help";
    }
  | {
      readonly type: "wait";
      readonly awaited: readonly ReplicaId[];
      /** The cut links between the voters that would remain after this node stops. */
      readonly awaitedLinks: readonly (readonly [ReplicaId, ReplicaId])[];
      readonly atRisk: readonly StopQuorum["name"][];
    };

/** Decides whether a node that was told to stop does so now. */
export function decideStop(view: StopView): StopDecision {
  const { connectivity } = view;
  const short = view.quorums.filter((quorum) => connectivity.largestClique(stayingIn(quorum, view)) < quorum.needed);
  if (short.length === 0) return { type: "stop", because: "no majority needs this node" };
  if (areAllStopping([...view.peers.values()])) return { type: "stop", because: "all running nodes are stopping" };
  const atRisk = short.filter((quorum) => canWaitingHelp(quorum, view));
  if (atRisk.length === 0) return { type: "stop", because: "waiting cannot help" };
  const staying = new Set(atRisk.flatMap((quorum) => stayingIn(quorum, view)));
  return {
    type: "wait",
    awaitedLinks: connectivity.cutLinks([...staying].toSorted((a, b) => a - b)),
    awaited: [...new Set(atRisk.flatMap((quorum) => awaitedBy(quorum, view)))].toSorted((a, b) => a - b),
    atRisk: [...new Set(atRisk.map(({ name }) => name))],
  };
}

/**
 * The voters that this node can rely on to keep running after it stops. If two nodes are both waiting to stop, only the
 * one with the higher replica id may rely on the other. Otherwise each would rely on the other, and both would stop.
 */
function stayingIn({ ready }: StopQuorum, { self, peers }: StopView): ReplicaId[] {
  return ready.filter((replica) => {
    const peer = peers.get(replica);
    if (peer?.isConnected !== true) return false;
    return peer.phase === "running" || (peer.phase === "waiting" && replica < self);
  });
}

/**
 * Whether a connected peer is stopping too, and no peer is known to keep running. A peer that fell silent while this
 * node waited may only be stalled, so it counts as running until {@link isGone} holds.
 */
function areAllStopping(peers: readonly StopPeer[]): boolean {
  if (peers.some((peer) => peer.phase === "running" && !isGone(peer))) return false;
  return peers.some(({ isConnected, phase }) => isConnected && (phase === "waiting" || phase === "leaving"));
}

function canWaitingHelp({ needed, others, willGrow, stalledMs }: StopQuorum, { peers }: StopView): boolean {
  if (others.length < needed && !willGrow) return false;
  const present = others.filter((replica) => !isGone(peers.get(replica)));
  return present.length + 1 >= needed && stalledMs < nodeLimits.stopStallMs;
}

function isGone(peer: StopPeer | undefined): boolean {
  if (peer === undefined || peer.phase === "leaving") return true;
  return !peer.isConnected && peer.silentMs >= nodeLimits.stopStallMs;
}

/**
 * The nodes that this node waits for before it stops. It needs only enough of them to complete the quorum. If the group
 * has too few other voters for a quorum, any member of the cluster could become the missing voter.
 */
function awaitedBy(quorum: StopQuorum, view: StopView): ReplicaId[] {
  const staying = stayingIn(quorum, view);
  const candidates = quorum.others.length < quorum.needed ? [...view.peers.keys()] : quorum.others;
  return candidates.filter((replica) => !staying.includes(replica));
}

import type { NodeAddress, NodeFacts, ReplicaId } from "../../core/raft/types.ts";
import type { Members } from "./consensus/members.ts";

/** Times in ms. Monotonic time drives the protocols; wall time is for schedules and display (rules T1, T3). */
export interface Clock {
  monotonicMs(): number;
  wallMs(): number;
}

export interface Random {
  /** A uniform number in [0, 1). */
  next(): number;
  /** A uniform integer in 1…2⁵³−1, for identities: from a cryptographic source outside the simulator. */
  identity(): number;
}

/** Runs the engine's turn once, soon: after the I/O that is ready now (`setImmediate`), never from a microtask. */
export interface TurnScheduler {
  requestTurn(): void;
}

/** Carries frames between nodes. A frame arrives whole and in order within its connection, or is lost. */
export interface PeerNetwork {
  /** Sets the peers. Closes connections to former members, and notifies those whose removal has committed. */
  follow(members: Members): void;
  isConnected(peer: ReplicaId): boolean;
  /** Breaks the connection, so that the frames which the peer has not received are lost, and dials again. */
  reset?(peer: ReplicaId): void;
  /** Offers an address learned from another node, to try if the peer is unreachable. */
  told?(peer: ReplicaId, address: NodeAddress): void;
  /**
   * Returns false and drops the frame if the peer is disconnected or its buffer is full. The bytes are copied or
   * written before the call returns. Delivery is not guaranteed; the protocols above retry.
   */
  send(peer: ReplicaId, frame: Uint8Array): boolean;
}

/** The network's notifications to the engine. `frame` is valid only during the call. */
export interface PeerEvents {
  /** @returns false if the frame is malformed; the network then closes the connection */
  onFrame(peer: ReplicaId, frame: Uint8Array): boolean;
  /** @param node the facts that the peer announced */
  onConnected(peer: ReplicaId, node: NodeFacts): void;
  onDisconnected(peer: ReplicaId): void;
}

import type { PeerEvents } from "../../../engine/ports.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { NodeFacts, ReplicaId } from "../../../../core/raft/types.ts";

export interface FirstContactDependencies {
  /** The other initial members. */
  readonly initialMembers: readonly ReplicaId[];
  readonly engine: PeerEvents;
  /**
   * Durably stores the peers' incarnations (the random ids of their data directories).
   *
   * @returns false if that failed
   */
  persist(incarnations: ReadonlyMap<ReplicaId, number>): boolean;
}

/**
 * Keeps an initial member whose data directory is unused out of all Raft groups, until every other initial member has
 * accepted it (rule M1). It does so by holding back the peers' events from the engine.
 *
 * Such a node cannot tell whether the cluster is new or its own disk was lost. Without the wait, two nodes with lost
 * disks would form a second cluster while the third, which would refuse them, is down.
 */
export class FirstContact implements PeerEvents {
  /**
   * The latest incarnation (data directory id) of each peer. These are not written to disk while the peers' frames are
   * held back, so that the data directory remains unused.
   */
  readonly incarnations = new Map<ReplicaId, number>();
  private state: "waiting" | "accepted" | "refused" = "waiting";
  private readonly connected = new Map<ReplicaId, NodeFacts>();
  /** The peers that have sent a frame. A peer stays in this set when its frames are dropped for exceeding the limit. */
  private readonly senders = new Set<ReplicaId>();
  /** Frames are held and not dropped, because a peer sends some only once for each connection. */
  private readonly held = new Map<ReplicaId, { readonly frames: Uint8Array[]; bytes: number }>();

  constructor(private readonly deps: FirstContactDependencies) {}

  get holdsFrames(): boolean {
    return this.state !== "accepted";
  }

  /** The initial members that have not accepted this node yet. */
  get missing(): ReplicaId[] {
    if (!this.holdsFrames) return [];
    return this.deps.initialMembers.filter((peer) => !this.connected.has(peer) && !this.held.has(peer));
  }

  /**
   * Whether a peer has recorded this node's incarnation. Any frame in `held` proves it, because a peer sends frames
   * only after recording the incarnation.
   */
  get isKnown(): boolean {
    return this.held.size > 0;
  }

  /**
   * The incarnation (data directory id) that a peer must present from now on. A peer that has sent a frame may have
   * voted, so it is bound to its data directory. Any other peer may still come back with a new one.
   */
  boundIncarnation(peer: ReplicaId): number | undefined {
    return this.senders.has(peer) ? this.incarnations.get(peer) : undefined;
  }

  onFrame(peer: ReplicaId, frame: Uint8Array): boolean {
    if (!this.holdsFrames) return this.deps.engine.onFrame(peer, frame);
    this.senders.add(peer);
    const held = this.held.get(peer) ?? { frames: [], bytes: 0 };
    held.bytes += frame.length;
    if (held.bytes > limits.maxFrameBytes) {
      // Too much is buffered. Returning false closes the connection, and the peer starts over on its next connection.
      this.held.delete(peer);
      return false;
    }
    held.frames.push(new Uint8Array(frame));
    this.held.set(peer, held);
    this.decide();
    return true;
  }

  onConnected(peer: ReplicaId, node: NodeFacts): void {
    if (!this.holdsFrames) return this.deps.engine.onConnected(peer, node);
    this.connected.set(peer, node);
    this.decide();
  }

  onDisconnected(peer: ReplicaId): void {
    if (this.holdsFrames) this.connected.delete(peer);
    else this.deps.engine.onDisconnected(peer);
  }

  onRefused(): void {
    if (this.state === "waiting") this.state = "refused";
  }

  private decide(): void {
    const { connected, held, deps } = this;
    if (this.state !== "waiting" || this.missing.length > 0) return;
    if (!deps.persist(this.incarnations)) return;
    this.state = "accepted";
    for (const [peer, node] of connected) deps.engine.onConnected(peer, node);
    for (const [peer, { frames }] of held) for (const frame of frames) deps.engine.onFrame(peer, frame);
    held.clear();
  }
}

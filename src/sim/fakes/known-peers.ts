import type { Members } from "../../node/engine/consensus/members.ts";
import type { ReplicaId } from "../../core/raft/types.ts";

/** A node's answer to a handshake. */
type Greeting = "accepted" | "unknown" | "removed";

/** The node that a replica id belongs to, in the local view. */
interface KnownPeer {
  readonly nodeId: string;
  /**
   * Whether the peer has introduced itself under this replica id. A node learns its id only after the id has committed.
   */
  hasMet: boolean;
}

/** The peers that one node knows. Mirrors how `TcpPeerNetwork` follows configurations and accepts handshakes. */
export class KnownPeers {
  private readonly known = new Map<ReplicaId, KnownPeer>();
  private settledBelow = 0;

  follow({ replicas, settledBelow }: Members): void {
    this.settledBelow = settledBelow;
    for (const [replica, node] of replicas) if (node !== undefined) this.told(replica, node.nodeId);
    for (const replica of this.known.keys()) {
      if (!replicas.has(replica) && !this.mayHaveJoined(replica)) this.known.delete(replica);
    }
  }

  /** Whether this node would dial `nodeId` as `replica`. */
  knows(replica: ReplicaId, nodeId: string): boolean {
    return this.known.get(replica)?.nodeId === nodeId;
  }

  /** @param dials the peer knows this node and opened the connection */
  greet(replica: ReplicaId, nodeId: string, dials: boolean): Greeting {
    if (!this.known.has(replica) && replica < this.settledBelow) return "removed";
    if (dials && this.mayHaveJoined(replica) && !this.knows(replica, nodeId)) {
      // A real node also checks the peer's incarnation to refuse impostors. Simulated nodes never use another node's
      // replica id.
      this.known.set(replica, { nodeId, hasMet: true });
    }
    const known = this.known.get(replica);
    if (known?.nodeId !== nodeId) return "unknown";
    known.hasMet = true;
    return "accepted";
  }

  private told(replica: ReplicaId, nodeId: string): void {
    const known = this.known.get(replica);
    if (known?.nodeId === nodeId || (known?.hasMet === true && this.mayHaveJoined(replica))) return;
    this.known.set(replica, { nodeId, hasMet: false });
  }

  private mayHaveJoined(replica: ReplicaId): boolean {
    return this.settledBelow > 0 && replica >= this.settledBelow;
  }
}

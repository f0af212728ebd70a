import { isServed } from "../../core/kernel/feature-level.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import type { EngineEvents } from "./engine-host.ts";
import type { PeerMessage } from "./peer-messages.ts";
import type { PeerNetwork } from "./ports.ts";

/**
 * Ignores the peers that hold the cluster below the base level (rule R7). Only the last release can do that, because
 * earlier ones fail the handshake. With their votes, this node could become the leader, and would raise the level.
 */
export class HeldPeers {
  /** A peer stays here across connections, until it announces the base level. */
  private readonly held = new Set<ReplicaId>();

  constructor(
    private readonly network: Pick<PeerNetwork, "reset">,
    private readonly events: Pick<EngineEvents, "peerHeld">,
  ) {}

  /** Whether to drop a frame with these messages. A peer announces its level at the start of each connection. */
  ignores(peer: ReplicaId, messages: readonly PeerMessage[]): boolean {
    const { held } = this;
    for (const message of messages) {
      if (message.type !== "features") continue;
      if (isServed(message.level)) {
        // Some messages are sent only once for each connection, and may have been dropped.
        if (held.delete(peer)) this.network.reset?.(peer);
      } else if (!held.has(peer)) {
        held.add(peer);
        this.events.peerHeld?.(peer, message.level);
      }
    }
    return held.has(peer);
  }
}

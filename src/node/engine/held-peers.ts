import { isServed } from "../../core/kernel/feature-level.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import type { EngineEvents } from "./engine-host.ts";
import type { PeerMessage } from "./peer-messages.ts";

/**
 * Keeps this node out of a cluster that a peer holds below the base level (rule R7). Only the last release can do that,
 * because earlier ones fail the handshake.
 *
 * A hold on one node binds the whole cluster, so this node ignores the other peers too. With their votes, it could
 * become the leader, and would raise the level.
 */
export class HeldPeers {
  /** A peer stays here across connections, until it announces the base level. */
  private readonly held = new Set<ReplicaId>();

  /** @param controlLevel the level that this node's replica of the control group has applied */
  constructor(
    private readonly controlLevel: () => number,
    private readonly events: Pick<EngineEvents, "peerHeld">,
  ) {}

  /** Whether to drop a frame with these messages. A peer announces its level in the first frame of each connection. */
  ignores(peer: ReplicaId, messages: readonly PeerMessage[]): boolean {
    // A hold never lowers the level. A held peer still announces less while it catches up, and needs replies for that.
    if (isServed(this.controlLevel())) return false;
    const { held } = this;
    for (const message of messages) {
      if (message.type !== "features") continue;
      if (isServed(message.level)) held.delete(peer);
      else if (!held.has(peer)) {
        held.add(peer);
        this.events.peerHeld?.(peer, message.level);
      }
    }
    return held.size > 0;
  }
}

import { BASE_LEVEL, isServed, WAYS_FORWARD } from "../../core/kernel/feature-level.ts";
import type { Raft } from "../../core/raft/raft.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import type { FeatureLevels } from "./consensus/feature-levels.ts";
import { loggedLevel } from "./consensus/logged-level.ts";
import type { EngineEvents } from "./engine-host.ts";
import type { PeerMessage } from "./peer-messages.ts";

interface ControlReplica {
  readonly raft: Pick<Raft, "log">;
  readonly machine: { readonly featureLevel: number };
}

/**
 * Keeps this node out of a cluster that a connected peer holds below the base level (rule R7). Only the last release
 * can do that, because earlier ones fail the handshake.
 *
 * A hold on one node binds the whole cluster, so this node ignores the other peers too, and its files stay as they are.
 */
export class HeldPeers {
  /** The level that each holding peer announces. */
  private readonly held = new Map<ReplicaId, number>();

  constructor(
    private readonly control: () => ControlReplica | undefined,
    private readonly features: Pick<FeatureLevels, "heard">,
    private readonly events: Pick<EngineEvents, "peerHeld">,
  ) {}

  /** The peers that keep this node out, with their levels. */
  get levels(): ReadonlyMap<ReplicaId, number> {
    return isServed(this.control()?.machine.featureLevel ?? 0) ? new Map() : this.held;
  }

  /** Whether to drop a frame with these messages. A peer announces its level in the first frame of each connection. */
  ignores(peer: ReplicaId, messages: readonly PeerMessage[]): boolean {
    // A hold never lowers the level. A held peer still announces less while it catches up, and needs replies for that.
    if (isServed(this.control()?.machine.featureLevel ?? 0)) return false;
    const { held } = this;
    for (const message of messages) {
      if (message.type !== "features") continue;
      if (isServed(message.level)) held.delete(peer);
      else if (!held.has(peer) && !this.hasLoggedBaseLevel()) {
        held.set(peer, message.level);
        // This node may already lead, and must not raise the level.
        this.features.heard(peer, message.level);
        this.events.peerHeld?.(peer, message.level);
      }
    }
    return held.size > 0;
  }

  forget(peer: ReplicaId): void {
    this.held.delete(peer);
  }

  /** After a restart of all nodes, none has applied its log, so a hold that came too late is announced again. */
  private hasLoggedBaseLevel(): boolean {
    const control = this.control();
    if (control === undefined) return false;
    const { log } = control.raft;
    return isServed(loggedLevel(log, Math.max(log.appliedIndex, log.compacted.index), control.machine.featureLevel));
  }
}

export function describeHold(nodeId: string, level: number): string {
  return `${nodeId} holds the cluster at feature level ${level}, and this version needs level ${BASE_LEVEL}. ${WAYS_FORWARD}`;
}

import { capability } from "../../core/kernel/feature-level.ts";
import type { NodeFacts, ReplicaId } from "../../core/raft/types.ts";
import type { GroupDependencies } from "./consensus/group-dependencies.ts";
import type { ReplicaAddress } from "./peer-messages.ts";
import type { PeerNetwork } from "./ports.ts";

const GOSSIP_EVERY_MS = 2_000;

/**
 * Gossips the addresses of connected peers. After all nodes have moved, B and C may know only A's new address. If B
 * then leads with A's vote, it cannot find C, and C would never learn the new addresses from the log.
 */
export class AddressGossip {
  private dueMs = Number.NEGATIVE_INFINITY;

  constructor(
    /** The facts that each connected peer has announced. */
    private readonly announcements: ReadonlyMap<ReplicaId, NodeFacts>,
    private readonly deps: Pick<GroupDependencies, "features" | "send">,
    private readonly network: Pick<PeerNetwork, "told">,
  ) {}

  tick(nowMs: number): void {
    if (nowMs < this.dueMs) return;
    this.dueMs = nowMs + GOSSIP_EVERY_MS;
    const places = [...this.announcements].map(([replica, { peerAddress: address }]) => ({ replica, address }));
    for (const peer of this.announcements.keys()) {
      const others = places.filter(({ replica }) => replica !== peer);
      if (others.length === 0 || !this.deps.features.knows(peer, capability.addressGossip)) continue;
      this.deps.send(peer, { type: "places", places: others });
    }
  }

  heard(places: readonly ReplicaAddress[]): void {
    for (const { replica, address } of places) {
      if (!this.announcements.has(replica)) this.network.told?.(replica, address);
    }
  }
}

import type { NodeFacts, ReplicaId } from "../../core/raft/types.ts";
import type { GroupDependencies } from "./consensus/group-dependencies.ts";
import type { ReplicaAddress } from "./peer-messages.ts";
import type { PeerNetwork } from "./ports.ts";

const GOSSIP_EVERY_MS = 2_000;

/**
 * Tells each peer the addresses of the other connected peers. Suppose that nodes A, B and C have all changed address,
 * and B and C know only A's new one. If B is then elected with A's vote, it cannot reach C, so C would never learn the
 * new addresses from the log.
 */
export class AddressGossip {
  private dueMs = Number.NEGATIVE_INFINITY;

  constructor(
    /** What each connected peer announced in its handshake, including its address. */
    private readonly announcements: ReadonlyMap<ReplicaId, NodeFacts>,
    private readonly deps: Pick<GroupDependencies, "send">,
    private readonly network: Pick<PeerNetwork, "told">,
  ) {}

  tick(nowMs: number): void {
    if (nowMs < this.dueMs) return;
    this.dueMs = nowMs + GOSSIP_EVERY_MS;
    const places = [...this.announcements].map(([replica, { peerAddress: address }]) => ({ replica, address }));
    for (const peer of this.announcements.keys()) {
      const others = places.filter(({ replica }) => replica !== peer);
      if (others.length === 0) continue;
      this.deps.send(peer, { type: "places", places: others });
    }
  }

  heard(places: readonly ReplicaAddress[]): void {
    for (const { replica, address } of places) {
      if (!this.announcements.has(replica)) this.network.told?.(replica, address);
    }
  }
}

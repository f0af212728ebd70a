import type { CacheNode } from "../../../core/cache/cache-node.ts";
import { Link, type Packet, type Parcel } from "../../../core/cache/link.ts";
import type { CacheMessage } from "../../../core/cache/messages.ts";
import type { Member, Roster } from "../../../core/control/roster.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";

/**
 * A *greeting* is a parcel (a batch of cache messages) without content that is sent periodically to every peer, member
 * or not, so that peers can tell which nodes they hear. It has nothing to acknowledge, so the field `received` carries
 * the sender's epoch instead.
 */
export function greeting(epoch: number): Parcel {
  return { from: 0, to: 0, received: epoch, isMissing: false, first: 1, packets: [] };
}

/** This node's links to the other cache members, and when it last heard from each peer. */
export class MemberLinks {
  private readonly links = new Map<ReplicaId, Link>();
  private readonly heardAtMs = new Map<ReplicaId, number>();
  /** The highest epoch in each peer's greetings. */
  private readonly knownEpochs = new Map<ReplicaId, number>();
  /** Counts the message batches from members that have left, or that this node does not know yet. */
  staleParcels = 0;

  /**
   * Keeps a link to each other member of the roster, for as long as this node is a member too.
   *
   * @param self undefined if this node is not a member
   */
  follow(self: Member | undefined, roster: Roster, nowMs: number): void {
    for (const node of [...this.links.keys()]) {
      const member = roster.members.find((each) => each.node === node);
      if (self === undefined || member?.id !== this.links.get(node)?.peer) this.links.delete(node);
    }
    for (const { node, id } of self === undefined ? [] : roster.members) {
      if (node !== self?.node && !this.links.has(node)) this.links.set(node, new Link(self?.id ?? 0, id));
    }
    for (const link of this.links.values()) link.requestResend(nowMs);
  }

  get isBusy(): boolean {
    for (const link of this.links.values()) if (link.isBusy) return true;
    return false;
  }

  /** The size of the values that other members have not acknowledged yet. */
  get bytes(): number {
    let bytes = 0;
    for (const link of this.links.values()) bytes += link.bytes;
    return bytes;
  }

  send(to: ReplicaId, epoch: number, message: CacheMessage): void {
    this.links.get(to)?.send({ epoch, message });
  }

  connected(peer: ReplicaId): void {
    this.links.get(peer)?.reconnected();
  }

  receive(from: ReplicaId, parcel: Parcel, nowMs: number, node: CacheNode): void {
    this.heardAtMs.set(from, nowMs);
    if (parcel.to === 0) {
      this.knownEpochs.set(from, Math.max(parcel.received, this.knownEpochs.get(from) ?? 0));
      return;
    }
    const link = this.links.get(from);
    if (link === undefined || !link.isFor(parcel)) {
      this.staleParcels++;
      return;
    }
    const canTake = ({ epoch }: Packet): boolean => epoch <= node.epoch;
    for (const { epoch, message } of link.receive(parcel, nowMs, canTake)) node.receive(from, epoch, message);
  }

  /** Sends every parcel that is due. */
  flush(nowMs: number, send: (to: ReplicaId, parcel: Parcel) => void): void {
    for (const [to, link] of this.links) {
      for (let parcel = link.next(nowMs); parcel !== undefined; parcel = link.next(nowMs)) send(to, parcel);
    }
  }

  /** Whether every other member has said that it knows the epoch. */
  allKnow(epoch: number): boolean {
    return [...this.links.keys()].every((node) => (this.knownEpochs.get(node) ?? 0) >= epoch);
  }

  /** The peers heard from within the last `withinMs`. */
  heard(withinMs: number, nowMs: number): ReplicaId[] {
    return [...this.heardAtMs].filter(([, atMs]) => nowMs - atMs < withinMs).map(([node]) => node);
  }
}

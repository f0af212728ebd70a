import type { ReplicaId } from "../../../core/raft/types.ts";

/** A lapse, a period in which a peer was silent, is remembered for this long after it began. */
const LAPSE_MEMORY_MS = 60_000;

interface Watched {
  readonly startedAtMs: number;
  isSilent: boolean;
  /** When each of the peer's recent periods of silence began. */
  lapsesMs: readonly number[];
}

/**
 * Counts *lapses*, the times that each peer fell silent. A restart does not count as one: each new process of a peer
 * starts with no lapses, and is watched only from its first healthy report.
 */
export class Lapses {
  private readonly peers = new Map<ReplicaId, Watched>();

  /** @param silentMs how long a silence must last to count. The server sets it from its election timeout. */
  constructor(public silentMs: number) {}

  /** The peers that fell silent recently. A peer is listed once for each time that it did. */
  get recent(): ReplicaId[] {
    return [...this.peers].flatMap(([peer, { lapsesMs }]) => lapsesMs.map(() => peer));
  }

  heard(peer: ReplicaId, startedAtMs: number, isHealthy: boolean): void {
    if (this.peers.get(peer)?.startedAtMs === startedAtMs) return;
    if (isHealthy) this.peers.set(peer, { startedAtMs, isSilent: false, lapsesMs: [] });
    else this.peers.delete(peer);
  }

  update(members: readonly ReplicaId[], silenceMs: (peer: ReplicaId) => number, nowMs: number): void {
    for (const [peer, watched] of this.peers) {
      if (!members.includes(peer)) this.peers.delete(peer);
      const isSilent = silenceMs(peer) >= this.silentMs;
      const remembered = watched.lapsesMs.filter((atMs) => nowMs - atMs < LAPSE_MEMORY_MS);
      watched.lapsesMs = isSilent && !watched.isSilent ? [...remembered, nowMs] : remembered;
      watched.isSilent = isSilent;
    }
  }
}

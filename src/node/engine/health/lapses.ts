import type { ReplicaId } from "../../../core/raft/types.ts";

/** A lapse is remembered for this long after it began. */
const LAPSE_MEMORY_MS = 60_000;

interface Watched {
  readonly startedAtMs: number;
  isSilent: boolean;
  /** When each recent lapse began. */
  lapsesMs: readonly number[];
}

/**
 * Counts the times that each peer fell silent. A restart is no lapse: a peer is watched from its first healthy report,
 * and a new process starts with none.
 */
export class Lapses {
  private readonly peers = new Map<ReplicaId, Watched>();

  /** @param silentMs the silence that is a lapse. A host whose nodes exchange frames more often lowers it. */
  constructor(public silentMs: number) {}

  /** The peers that fell silent recently, once for each time. */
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

/**
 * The time of day according to a majority of the nodes (rule T3). Delays of jobs, schedules and the expiry of tokens
 * use it, so that one node with a wrong clock makes nothing early or late.
 *
 * A node queries its peers' clocks, and keeps each as an offset from its own monotonic clock. A step of its own wall
 * clock therefore has no effect, even before the next query.
 */
import type { ReplicaId } from "../../../../core/raft/types.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { LoopComponent } from "../../../engine/loop-component.ts";
import type { NodeClock } from "../../../io/clocks.ts";

/** A clock that differs by this much counts as wrong. The alert has the same threshold. */
export const WRONG_CLOCK_MS = 1_000;

const QUERY_EVERY_MS = 5_000;
/** A measurement is wrong by at most half its round trip, so a slower one is discarded. */
const MAX_ROUND_TRIP_MS = 500;
const STALE_MS = 60_000;

interface Sample {
  /** The peer's wall time minus this node's monotonic time. */
  readonly offsetMs: number;
  readonly atMs: number;
}

/**
 * This node's offset, unless a majority of all nodes is on one side of it. Then it is the nearest offset of that
 * majority. With a sample from every peer of an odd number of nodes, that is the median.
 *
 * @param peers the offsets that are known, in ascending order
 * @param nodes the size of the cluster
 */
export function majorityOffset(own: number, peers: readonly number[], nodes: number): number {
  const majority = Math.floor(nodes / 2) + 1;
  return Math.min(Math.max(own, peers[peers.length - majority] ?? -Infinity), peers[majority - 1] ?? Infinity);
}

export class MajorityClock implements NodeClock {
  /** A member that is down keeps its last sample, which then decides between two nodes that disagree. */
  private readonly samples = new Map<ReplicaId, Sample>();
  private offsets: readonly number[] = [];
  private nodes = 1;
  private queriedAtMs = -Infinity;

  constructor(
    private readonly engine: Engine,
    private readonly own: NodeClock,
  ) {
    const component: LoopComponent<"clock"> = {
      messageTypes: ["clock"],
      connected: () => void (this.queriedAtMs = -Infinity),
      receive: (peer, { id, wallMs }) => (wallMs === undefined ? this.answer(peer, id) : this.heard(peer, id, wallMs)),
    };
    engine.addComponent(component);
  }

  monotonicMs(): number {
    return this.own.monotonicMs();
  }

  wallMs(): number {
    const ownMs = this.own.wallMs();
    return ownMs + this.correctionOf(ownMs);
  }

  after(delayMs: number, run: () => void): () => void {
    return this.own.after(delayMs, run);
  }

  defer(run: () => void): void {
    this.own.defer(run);
  }

  /** What {@link wallMs} adds to this node's own clock. It is 0 unless that clock is wrong. */
  get correctionMs(): number {
    return this.correctionOf(this.own.wallMs());
  }

  /** How far this node's own clock is ahead of each connected peer's. */
  get aheadMs(): number[] {
    const nowMs = this.own.monotonicMs();
    const ownOffsetMs = this.own.wallMs() - nowMs;
    return [...this.samples]
      .filter(([peer, { atMs }]) => this.engine.isConnected(peer) && nowMs - atMs < STALE_MS)
      .map(([, { offsetMs }]) => Math.round(ownOffsetMs - offsetMs));
  }

  /**
   * Queries the peers if that is due. While this node seems wrong, it is always due: all clocks may have stepped
   * together, as when a laptop wakes, and then the samples are what is wrong.
   */
  tick(): void {
    const { engine, samples } = this;
    const nowMs = Math.floor(this.own.monotonicMs());
    if (nowMs - this.queriedAtMs < QUERY_EVERY_MS && this.correctionMs === 0) return;
    this.queriedAtMs = nowMs;
    const peers = new Set(engine.peers());
    for (const peer of samples.keys()) if (!peers.has(peer)) samples.delete(peer);
    this.nodes = peers.size + 1;
    this.sortOffsets();
    for (const peer of peers) engine.send(peer, { type: "clock", id: nowMs >>> 0 });
    engine.wakeComponents();
  }

  private correctionOf(ownMs: number): number {
    if (this.offsets.length === 0) return 0;
    const offsetMs = ownMs - this.own.monotonicMs();
    const correctionMs = majorityOffset(offsetMs, this.offsets, this.nodes) - offsetMs;
    return Math.abs(correctionMs) < WRONG_CLOCK_MS ? 0 : Math.round(correctionMs);
  }

  private answer(peer: ReplicaId, id: number): void {
    this.engine.send(peer, { type: "clock", id, wallMs: Math.max(0, Math.floor(this.own.wallMs())) });
  }

  /** @param id the monotonic time of the query modulo 2^32, because a clock that has stepped back can be negative */
  private heard(peer: ReplicaId, id: number, wallMs: number): void {
    const atMs = this.own.monotonicMs();
    const roundTripMs = (Math.floor(atMs) - id) >>> 0;
    if (roundTripMs > MAX_ROUND_TRIP_MS) return;
    this.samples.set(peer, { offsetMs: wallMs + roundTripMs / 2 - atMs, atMs });
    this.sortOffsets();
  }

  private sortOffsets(): void {
    this.offsets = Array.from(this.samples.values(), ({ offsetMs }) => offsetMs).sort((a, b) => a - b);
  }
}

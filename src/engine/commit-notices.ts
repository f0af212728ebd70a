import type { ReplicaId } from "../raft/types.ts";
import type { PeerMessage } from "./peer-messages.ts";

/** A peer that forwarded a request this recently is probably waiting for its commit. */
const WAITING_MS = 1_000;
/** After so many flushes that followed each other this closely, the next append will probably leave soon. */
const MIN_STREAK = 8;
const BUSY_MS = 10;

/**
 * Lets a busy leader's commit notices travel with its next append. A frame of their own costs a system call here and a
 * turn on the follower, and only a follower with waiting clients gains from it.
 *
 * Holding a frame is a network delay to Raft, so it cannot affect safety. The next tick sends whatever is still held.
 */
export class CommitNotices {
  private readonly forwardedAtMs = new Map<ReplicaId, number>();
  /** The peers whose frames contain more than commit notices. */
  private readonly urgent = new Set<ReplicaId>();
  private flushedAtMs = Number.NEGATIVE_INFINITY;
  /** The number of flushes in a row that followed the previous one closely. */
  private streak = 0;
  private nowMs = 0;
  private isTick = false;
  /** Whether a frame has been held since the last tick. */
  isHolding = false;

  beginTurn(nowMs: number, isTick: boolean): void {
    this.nowMs = nowMs;
    this.isTick = isTick;
    if (isTick) this.isHolding = false;
  }

  flushed(): void {
    this.streak = this.nowMs - this.flushedAtMs < BUSY_MS ? this.streak + 1 : 0;
    this.flushedAtMs = this.nowMs;
  }

  received(peer: ReplicaId, { type }: PeerMessage): void {
    if (type === "proposals" || type === "readRequest") this.forwardedAtMs.set(peer, this.nowMs);
  }

  queued(peer: ReplicaId, message: PeerMessage): void {
    const isNotice = message.type === "raft" && message.message.type === "heartbeat" && message.message.round === 0;
    if (!isNotice) this.urgent.add(peer);
  }

  /** Whether the peer's frame must leave now. */
  takeUrgency(peer: ReplicaId): boolean {
    if (this.urgent.delete(peer) || !this.mayHold(peer)) return true;
    this.isHolding = true;
    return false;
  }

  /** Whether the peer's entries may wait too, if a majority can spare it. The last flush ensures that a tick follows. */
  readonly mayWait = (peer: ReplicaId): boolean => this.nowMs - this.flushedAtMs < BUSY_MS && this.mayHold(peer);

  private mayHold(peer: ReplicaId): boolean {
    if (this.isTick || this.streak < MIN_STREAK) return false;
    return this.nowMs - (this.forwardedAtMs.get(peer) ?? Number.NEGATIVE_INFINITY) >= WAITING_MS;
  }
}

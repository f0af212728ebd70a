import type { GroupId, ReplicaId } from "../../core/raft/types.ts";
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
  /** By peer, then by group. Otherwise a node's periodic reads of the shards would make it count as waiting for locks. */
  private readonly forwardedAtMs = new Map<ReplicaId, number[]>();
  /** The peers whose frames contain more than commit notices that may wait. */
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

  received(peer: ReplicaId, message: PeerMessage): void {
    if (message.type !== "proposals" && message.type !== "readRequest") return;
    const times = this.forwardedAtMs.get(peer) ?? [];
    times[message.group] = this.nowMs;
    this.forwardedAtMs.set(peer, times);
  }

  queued(peer: ReplicaId, message: PeerMessage): void {
    const isNotice = message.type === "raft" && message.message.type === "heartbeat" && message.message.round === 0;
    if (!isNotice || this.isWaiting(peer, message.message.group)) this.urgent.add(peer);
  }

  /** Whether the peer's frame must leave now. */
  takeUrgency(peer: ReplicaId): boolean {
    if (this.urgent.delete(peer) || !this.mayHold) return true;
    this.isHolding = true;
    return false;
  }

  /** Whether the peer's entries may wait too, if a majority can spare it. The last flush ensures that a tick follows. */
  readonly mayWait = (peer: ReplicaId, group: GroupId): boolean =>
    this.mayHold && this.nowMs - this.flushedAtMs < BUSY_MS && !this.isWaiting(peer, group);

  private get mayHold(): boolean {
    return !this.isTick && this.streak >= MIN_STREAK;
  }

  private isWaiting(peer: ReplicaId, group: GroupId): boolean {
    return this.nowMs - (this.forwardedAtMs.get(peer)?.[group] ?? Number.NEGATIVE_INFINITY) < WAITING_MS;
  }
}

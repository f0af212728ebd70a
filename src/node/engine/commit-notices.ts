import type { GroupId, ReplicaId } from "../../core/raft/types.ts";
import type { PeerMessage } from "./peer-messages.ts";

/** A peer that forwarded a request this recently is probably waiting for its commit. */
const WAITING_MS = 1_000;
/**
 * The leader counts as busy after `MIN_STREAK` flushes in a row, each within `BUSY_MS` of the previous one. Its next
 * append will then probably leave soon.
 */
const MIN_STREAK = 8;
const BUSY_MS = 10;

/**
 * Delays a busy leader's *commit notices*, the heartbeats that only announce a new commit index, so that they share a
 * frame with its next append. A separate frame costs a system call here and a turn on the follower, and helps only a
 * follower whose clients are waiting.
 *
 * To Raft, a held frame looks like a network delay, so it cannot affect safety. The next tick sends whatever is still
 * held.
 */
export class CommitNotices {
  /**
   * When each peer last forwarded a request, indexed by group. With a single time per peer, its periodic reads of the
   * shards would make it look as if it were waiting for the control group's commits too.
   */
  private readonly forwardedAtMs = new Map<ReplicaId, number[]>();
  /**
   * The peers whose pending frame must not be delayed, because it holds another kind of message or the peer is waiting.
   */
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

  /** Returns whether the peer's frame must be sent now, and clears that flag. */
  takeUrgency(peer: ReplicaId): boolean {
    if (this.urgent.delete(peer) || !this.mayHold) return true;
    this.isHolding = true;
    return false;
  }

  /**
   * Whether appends to this peer may be delayed too. Raft calls this only for followers that it does not need for a
   * majority. A recent flush keeps the engine ticking, so a tick will soon send the delayed entries.
   */
  readonly mayWait = (peer: ReplicaId, group: GroupId): boolean =>
    this.mayHold && this.nowMs - this.flushedAtMs < BUSY_MS && !this.isWaiting(peer, group);

  private get mayHold(): boolean {
    return !this.isTick && this.streak >= MIN_STREAK;
  }

  private isWaiting(peer: ReplicaId, group: GroupId): boolean {
    return this.nowMs - (this.forwardedAtMs.get(peer)?.[group] ?? Number.NEGATIVE_INFINITY) < WAITING_MS;
  }
}

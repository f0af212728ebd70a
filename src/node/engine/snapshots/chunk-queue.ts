import type { ChunkOrder } from "../../../core/raft/outbox.ts";
import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";

export interface QueuedChunk extends ChunkOrder {
  readonly group: GroupId;
}

/**
 * The most chunks queued per follower: enough for the send window of one transfer, plus that of an abandoned one.
 * Excess chunks are dropped and resent later.
 */
const MAX_QUEUED = 64;

/** Outgoing snapshot chunks. Only a few leave per turn, so that heartbeats and appends pass between them (rule D10). */
export class ChunkQueue {
  private readonly queues = new Map<ReplicaId, QueuedChunk[]>();

  get isEmpty(): boolean {
    return this.queues.size === 0;
  }

  add(chunk: QueuedChunk): void {
    const queue = this.queues.get(chunk.to);
    if (queue === undefined) this.queues.set(chunk.to, [chunk]);
    else if (queue.length < MAX_QUEUED) queue.push(chunk);
  }

  /** Drops the chunks queued for a disconnected peer. */
  forget(peer: ReplicaId): void {
    this.queues.delete(peer);
  }

  /** Yields one turn's chunks, round-robin over the followers, until the byte budget is spent. */
  *next(): Generator<QueuedChunk, void> {
    let bytes = 0;
    for (const [peer, queue] of [...this.queues]) {
      if (bytes >= nodeLimits.maxTurnChunkBytes) return;
      const chunk = queue.shift();
      // Move the peer to the back of the rotation.
      this.queues.delete(peer);
      if (queue.length > 0) this.queues.set(peer, queue);
      if (chunk === undefined) continue;
      bytes += chunk.bytes;
      yield chunk;
    }
  }
}

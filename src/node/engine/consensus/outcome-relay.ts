import type { Outcome } from "../../../core/machine/types.ts";
import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { PeerMessage } from "../peer-messages.ts";
import type { RelayedOutcome } from "../shards/shard-messages.ts";

/** A message of outcomes is sent once its results reach this size. */
const MESSAGE_BYTES = 256 * 1024;
/**
 * A peer's subscription to its outcomes ends with its next proposal if it has not been renewed for this long. A peer
 * that needs the relay renews before each batch of proposals. A peer whose snapshots lag renews regularly, because the
 * leader may soon stop sending it entries.
 */
const FOLLOW_MS = 10_000;

/**
 * Sends outcomes from the leader to nodes that are not voters of the group, which cannot learn them by applying
 * entries. The relay keeps nothing for resending. If an outcome is lost, the ingress proposes the operation again under
 * the same id, and the state machine returns the cached reply without executing it twice (rule Q1).
 */
export class OutcomeRelay<Result> {
  /**
   * The subscribed peers, keyed by the id of the ingress through which each submits its operations. Only a peer's
   * latest ingress is kept.
   */
  private readonly followers = new Map<number, ReplicaId>();
  private readonly requestedAtMs = new Map<ReplicaId, number>();
  private readonly waiting = new Map<number, RelayedOutcome[]>();

  constructor(
    private readonly group: GroupId,
    private readonly encode: ((result: Result) => Uint8Array) | undefined,
    private readonly send: (peer: ReplicaId, message: PeerMessage) => void,
  ) {}

  follow(peer: ReplicaId, ingress: number, nowMs: number): void {
    if (this.followers.get(ingress) !== peer) this.forget(peer);
    this.followers.set(ingress, peer);
    this.requestedAtMs.set(peer, nowMs);
  }

  /**
   * Called for each batch of proposals from a peer. If the peer has not subscribed recently, it learns its outcomes
   * from its own replica again, so the relay ends.
   */
  proposed(peer: ReplicaId, nowMs: number): void {
    if (nowMs - (this.requestedAtMs.get(peer) ?? nowMs) > FOLLOW_MS) this.forget(peer);
  }

  forget(peer: ReplicaId): void {
    this.requestedAtMs.delete(peer);
    for (const [ingress, follower] of this.followers) if (follower === peer) this.followers.delete(ingress);
  }

  applied({ ingress, sequence, result }: Outcome<Result>): void {
    if (this.encode === undefined || !this.followers.has(ingress)) return;
    const outcomes = this.waiting.get(ingress) ?? [];
    outcomes.push({ sequence, result: result === undefined ? undefined : this.encode(result) });
    this.waiting.set(ingress, outcomes);
  }

  /** Sends the outcomes of one turn in batches. */
  flush(): void {
    if (this.waiting.size === 0) return;
    for (const [ingress, outcomes] of this.waiting) {
      const peer = this.followers.get(ingress);
      if (peer === undefined) continue;
      let bytes = 0;
      let first = 0;
      for (const [i, { result }] of outcomes.entries()) {
        bytes += result?.length ?? 0;
        if (bytes < MESSAGE_BYTES && i < outcomes.length - 1) continue;
        this.send(peer, { type: "outcomes", group: this.group, ingress, outcomes: outcomes.slice(first, i + 1) });
        first = i + 1;
        bytes = 0;
      }
    }
    this.waiting.clear();
  }
}

import type { PeerMessage } from "../../node/engine/peer-messages.ts";
import type { Raft } from "../../core/raft/raft.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import { check } from "./violation.ts";

type Refusals = Extract<PeerMessage, { type: "refused" }>;

interface Turn {
  readonly raft: Raft;
  /** The term at the start of the turn. */
  readonly term: number;
  /**
   * The commit index at the start of the turn. Entries that committed during the turn may still have been uncommitted
   * when the leader refused a proposal.
   */
  readonly commitIndex: number;
}

/**
 * Checks that a leader refuses releases and keepalives only when the tenth of its capacity that is reserved for them is
 * used up too (rule R9).
 */
export class ReservedCapacity {
  /** The payload size of each forwarded proposal that may use the reserved capacity, by ingress and attempt. */
  private readonly reservedBytes = new Map<string, number>();
  /** Each node's state at the start of its turn. */
  private readonly turns: Turn[] = [];

  constructor(private readonly maxUncommittedBytes: number) {}

  turnBegins(node: ReplicaId, raft: Raft): void {
    this.turns[node] = { raft, term: raft.term, commitIndex: raft.log.commitIndex };
  }

  /** Called for each outgoing message. */
  sent(from: ReplicaId, message: PeerMessage): void {
    if (message.type === "refused" && message.reason === "overloaded") this.refused(from, message);
    if (message.type !== "proposals") return;
    for (const { ingress, attempt, reserved, payload } of message.proposals) {
      if (reserved) this.reservedBytes.set(`${ingress}:${attempt}`, payload.length);
    }
  }

  private refused(from: ReplicaId, { ingress, attempts }: Refusals): void {
    const turn = this.turns[from];
    if (turn === undefined) return;
    const { log, term } = turn.raft;
    // A leader can refuse and be deposed in one turn. Its log then no longer shows what it held when it refused.
    if (term !== turn.term) return;
    let first = log.lastIndex + 1;
    while (first - 1 > turn.commitIndex && log.term(first - 1) === term) first--;
    const heldBytes = first > log.lastIndex ? 0 : log.payloadBytes(first, log.lastIndex);
    for (const { attempt } of attempts) {
      const bytes = this.reservedBytes.get(`${ingress}:${attempt}`) ?? Number.POSITIVE_INFINITY;
      check(heldBytes + bytes > this.maxUncommittedBytes, "R9 keepalives and releases are shed last", () => {
        return `node${from} refuses ${bytes} bytes, holds ${heldBytes} and may hold ${this.maxUncommittedBytes}`;
      });
    }
  }
}

import type { Raft } from "../../../core/raft/raft.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import type { EngineStatistics } from "../statistics.ts";
import { LEADER_WAIT_MS } from "./ingress.ts";

/**
 * Why a leadership transfer failed. Every reason except `timedOut` is definite.
 *
 * - `notLeader`: no leader could be asked.
 * - `busy`: a transfer to another target is in progress.
 * - `unreachable`: the leader is not connected to the target.
 * - `notVoter`: the target is not a voter.
 * - `elsewhere`: another node won an election first.
 * - `timedOut`: the target did not take over in time, but a slow one still may.
 */
export type TransferRefusal = (typeof transferRefusals)[number];
export type TransferResult = "transferred" | TransferRefusal;

/** Codes on the wire: append only, never renumber. */
export const transferRefusals = ["notLeader", "busy", "unreachable", "elsewhere", "timedOut", "notVoter"] as const;

interface Transfer {
  readonly id: number;
  /** The target, or 0 for the voter that can take over soonest. */
  readonly to: ReplicaId;
  readonly done: (end: TransferResult) => void;
  readonly term: number;
  readonly createdAtMs: number;
}

/** The bound on pending transfers. They are rare, and mostly requested by operators. */
const MAX_TRANSFERS = 64;

/** Tracks the leadership transfers requested at this node until their results are known. */
export class Transfers {
  private waiting: Transfer[] = [];
  private nextId: number;
  /** The term in which this leader started its current transfer, if any. */
  private begunInTerm: number | undefined;

  /** @param seed unique to this process, so that a late reply to an earlier process matches no request */
  constructor(
    private readonly raft: Raft,
    private readonly statistics: EngineStatistics,
    seed: number,
  ) {
    this.nextId = Math.floor(seed / 2) + 1;
  }

  /** Records that this leader has started a transfer. */
  begun(): void {
    this.begunInTerm = this.raft.term;
    this.statistics.transfers++;
  }

  /** @returns an id for {@link refused}, or undefined if `done` has already been called */
  add(to: ReplicaId, nowMs: number, done: Transfer["done"]): number | undefined {
    if (this.waiting.length >= MAX_TRANSFERS) {
      done("busy");
      return undefined;
    }
    const id = this.nextId++;
    this.waiting.push({ id, to, done, term: this.raft.term, createdAtMs: nowMs });
    return id;
  }

  refused(id: number, end: TransferRefusal): void {
    this.end(
      (transfer) => transfer.id === id,
      () => end,
    );
  }

  /** Called when a leader becomes known. It settles every transfer requested in an earlier term. */
  leads(leader: ReplicaId, previous: ReplicaId): void {
    this.end(
      ({ term }) => term < this.raft.term,
      ({ to }) => (leader === to || (to === 0 && leader !== previous) ? "transferred" : "elsewhere"),
    );
  }

  sweep(nowMs: number): void {
    const gaveUp = this.raft.role === "leader" && this.raft.transferee === 0;
    if (this.begunInTerm !== undefined && this.raft.transferee === 0) {
      if (gaveUp && this.begunInTerm === this.raft.term) this.statistics.transfersFailed++;
      this.begunInTerm = undefined;
    }
    if (this.waiting.length === 0) return;
    this.end(
      ({ term, createdAtMs }) => (gaveUp && term === this.raft.term) || nowMs - createdAtMs >= LEADER_WAIT_MS,
      () => "timedOut",
    );
  }

  private end(ended: (transfer: Transfer) => boolean, end: (transfer: Transfer) => TransferResult): void {
    const over = this.waiting.filter(ended);
    if (over.length === 0) return;
    this.waiting = this.waiting.filter((transfer) => !ended(transfer));
    for (const transfer of over) transfer.done(end(transfer));
  }
}

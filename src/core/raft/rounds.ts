import { assert } from "../kernel/assert.ts";

/** The host's handle for a read that awaits confirmation of leadership. */
export type ReadId = number;

interface Round {
  readonly round: number;
  readonly sentAtMs: number;
  /** The commit index when the round began. The round's reads must see the entry at this index. */
  readonly readIndex: number;
  readonly reads: readonly ReadId[];
}

/**
 * A leader's heartbeat rounds (thesis §6.4). A round confirmed by a majority proves that this replica was the leader
 * when the round's first message was sent. A read joins only a round that begins after it arrived (rule R4).
 */
export class Rounds {
  private last = 0;
  private readonly open: Round[] = [];
  private waiting: ReadId[] = [];

  /** The number of the newest round. The leader counts itself as having confirmed every round. */
  get lastRound(): number {
    return this.last;
  }

  get openCount(): number {
    return this.open.length;
  }

  get hasWaitingReads(): boolean {
    return this.waiting.length > 0;
  }

  read(id: ReadId): void {
    this.waiting.push(id);
  }

  /** @param withReads false while reads must still wait for the leader's no-op */
  begin(nowMs: number, readIndex: number, withReads: boolean): number {
    this.last++;
    this.open.push({ round: this.last, sentAtMs: nowMs, readIndex, reads: withReads ? this.waiting : [] });
    if (withReads) this.waiting = [];
    return this.last;
  }

  /** Closes the rounds up to `round`, oldest first. */
  confirm(round: number, closed: (sentAtMs: number, readIndex: number, reads: readonly ReadId[]) => void): void {
    assert(round <= this.last, "cannot confirm a round that has not begun");
    let next = this.open[0];
    while (next !== undefined && next.round <= round) {
      closed(next.sentAtMs, next.readIndex, next.reads);
      this.open.shift();
      next = this.open[0];
    }
  }

  /** The pending reads, which fail when the leader steps down. */
  unanswered(): ReadId[] {
    return [...this.open.flatMap((round) => round.reads), ...this.waiting];
  }
}

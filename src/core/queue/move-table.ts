import { numberAt } from "../machine/clock-numbers.ts";
import { limits } from "../kernel/limits.ts";
import type { MoveVerdict } from "./move-fields.ts";
import type { Queue } from "./queue.ts";

/** A shard's state for moving messages between queues. Each queue stores its own open move and tasks. */
export class MoveTable {
  lastId = 0;
  /** The slot numbers that unfinished moves are using. */
  readonly slots = new Set<number>();
  /**
   * This shard's latest decision (accept or refuse) on an incoming move, for each source shard and slot. Keyed by
   * {@link verdictKey}. Decisions never expire.
   */
  readonly verdicts = new Map<number, MoveVerdict>();
  /** The queues that have a dead-letter queue, an open move or a running task. */
  readonly queues = new Set<Queue>();

  /**
   * Move ids follow the wall clock. Otherwise a shard that lost its newest log entries could reuse an id for which a
   * target has already stored a decision.
   */
  nextId(wallMs: number): number {
    this.lastId = Math.max(this.lastId + 1, numberAt(wallMs));
    return this.lastId;
  }

  freeSlot(): number | undefined {
    for (let slot = 0; slot < limits.maxOpenMoves; slot++) if (!this.slots.has(slot)) return slot;
    return undefined;
  }

  close(queue: Queue): void {
    if (queue.move !== undefined) this.slots.delete(queue.move.slot);
    queue.move = undefined;
    this.track(queue);
  }

  /** Updates `slots` and `queues`. Call it after changing the queue's SQS record, open move or tasks. */
  track(queue: Queue): void {
    if (queue.move !== undefined) this.slots.add(queue.move.slot);
    if ((queue.record?.deadLetterQueue ?? queue.move ?? queue.runningTask) === undefined) this.queues.delete(queue);
    else this.queues.add(queue);
  }
}

export function verdictKey(shard: number, slot: number): number {
  return shard * 2 ** 16 + slot;
}

import { demand } from "../../kernel/bytes.ts";
import type { LockIngress } from "../records.ts";
import type { LockState } from "../state.ts";
import type { NumberedSessions } from "./sessions.ts";

/** A state being restored, with lookup tables for later sections and counts of unresolved references. */
export class Draft {
  /** The number of restored locks and semaphores without a holder. A later section must give each a waiter. */
  openNames = 0;
  /** The number of multi-lock positions that are not in their queues yet. */
  openPositions = 0;

  constructor(
    readonly state: LockState,
    readonly known: KnownIngresses,
    readonly sessions: NumberedSessions,
    /** The number of idempotency keys without a result. A later section must give each a waiting operation. */
    public openKeys: number,
  ) {}

  close(): void {
    demand(this.openKeys === 0, "an idempotency key has neither a result nor a waiter");
    demand(this.openNames === 0, "a lock or semaphore has neither a holder nor a waiter");
    demand(this.openPositions === 0, "a multi-lock is missing from one of its queues");
  }
}

/**
 * All ingresses (node processes that propose operations) in snapshot order. Stored operations refer to their ingress by
 * its index in this list.
 */
export class KnownIngresses {
  /** For each ingress, how many entries of its `granted` map have a hold that still points back to them. */
  private readonly confirmed: number[] = [];
  private readonly indexes = new Map<number, number[]>();

  constructor(readonly all: readonly LockIngress[]) {
    for (const [index, { id }] of all.entries()) {
      this.indexes.set(id, [...this.indexesOf(id), index]);
      this.confirmed.push(0);
    }
  }

  confirm(index: number): void {
    this.confirmed[index] = (this.confirmed[index] ?? 0) + 1;
  }

  /** Whether every `granted` entry of the ingress has a hold that still points back to it. */
  isConfirmed(index: number): boolean {
    return this.confirmed[index] === this.all[index]?.granted.size;
  }

  at(index: number): LockIngress {
    const ingress = this.all[index];
    demand(ingress !== undefined, "an operation refers to an unknown ingress");
    return ingress;
  }

  /**
   * The indexes in `all` of the ingresses with this id. There is usually one, but an id that was retired at one node
   * may have registered at another.
   */
  indexesOf(id: number): readonly number[] {
    return this.indexes.get(id) ?? [];
  }
}

/**
 * Work passes through these places in order. Each step leads to another shard, sometimes with a higher number and
 * sometimes with a lower one.
 *
 *     intake → cutting → sewing → labels (→ dead-labels) → finishing
 *                               → flows in plant → jobs in depot → finishing
 *     dead letters → parked
 */
export const INTAKE = "intake";
export const CUTTING = "cutting";
export const SEWING = "sewing";
export const FINISHING = "finishing";
export const PARKED = "parked";
export const MESSAGE_QUEUES: readonly string[] = [INTAKE, CUTTING, SEWING, FINISHING, PARKED];

/** SQS queues. */
export const LABELS = "labels";
export const DEAD_LABELS = "dead-labels";

/** BullMQ prefixes, each with one queue. */
export const PLANT = "plant";
export const DEPOT = "depot";

/** Queues that have no consumer, and are deleted and created again. */
export class ScratchQueues {
  /** Every name that was used. */
  readonly names = new Set<string>();
  private readonly current = new Map<string, string>();

  nameOf(slot: string): string {
    const name = this.current.get(slot) ?? `${slot}-${this.names.size}`;
    this.current.set(slot, name);
    this.names.add(name);
    return name;
  }

  /**
   * Gives the slot a new queue. Call it after a deletion with an unknown outcome, which could explain any later loss in
   * the old one.
   */
  abandon(slot: string): void {
    this.current.delete(slot);
  }
}

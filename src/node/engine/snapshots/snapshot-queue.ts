import type { SnapshotMade, SnapshotMaker, SnapshotOrder } from "./snapshot-maker.ts";

/**
 * Runs the snapshot builds of a node's groups one at a time, in FIFO order. A group has at most one build queued, so it
 * waits for at most one from each other group. Afterwards the group pauses for as long as its build took, including the
 * wait, up to 5 s. Together the groups therefore use less than a full core.
 */
export class SnapshotQueue implements SnapshotMaker {
  private readonly waiting: { readonly order: SnapshotOrder; readonly done: SnapshotMade }[] = [];
  private isMaking = false;

  constructor(private readonly maker: SnapshotMaker) {}

  make(order: SnapshotOrder, done: SnapshotMade): void {
    this.waiting.push({ order, done });
    this.next();
  }

  shrink(): void {
    this.maker.shrink?.();
  }

  private next(): void {
    if (this.isMaking) return;
    const next = this.waiting.shift();
    if (next === undefined) return;
    this.isMaking = true;
    this.maker.make(next.order, (failure, snapshot) => {
      this.isMaking = false;
      next.done(failure, snapshot);
      this.next();
    });
  }
}

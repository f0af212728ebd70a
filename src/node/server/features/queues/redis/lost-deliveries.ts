import type { Delivery, Receipt } from "../../../../../core/queue/types.ts";

/** A receive whose reply was lost. */
export interface LostReply {
  readonly queue: string;
  readonly nonce: number;
  readonly requestedAtMs: number;
  readonly visibilityMs: number | undefined;
}

interface PendingRecovery extends LostReply {
  /** Numbers of the messages that a retry did deliver. */
  readonly kept: ReadonlySet<number>;
  readonly lookAtMs: number;
}

export interface RecoveryStore {
  isUsable(queue: string): boolean;
  /** Finds the deliveries that the lost request made, by the random nonce in their receipts. */
  takenBefore(lost: LostReply): Promise<readonly Delivery[]>;
  giveBack(receipts: readonly Receipt[]): Promise<unknown>;
}

/** Time allowed for commands sent on a broken connection to reach Redis. */
const SETTLED_MS = 2_000;
/**
 * The attempts to requeue a lost reply's deliveries stop after this long. A typical visibility timeout has requeued the
 * messages by then.
 */
const KEEP_MS = 300_000;
const MAX_PENDING = 10_000;

/** Requeues deliveries that never reached a consumer, once Redis is usable. They do not count as failures (rule U1). */
export class LostDeliveries {
  private pending: PendingRecovery[] = [];
  private receipts: Receipt[] = [];
  private timer: ReturnType<typeof setInterval> | undefined;

  constructor(private readonly store: RecoveryStore) {}

  /**
   * Schedules the requeuing of the deliveries in a lost reply.
   *
   * @param kept the deliveries that a retry returned, which must not be requeued
   */
  recoverLater(lost: LostReply, kept: readonly Delivery[]): void {
    if (this.pending.length >= MAX_PENDING) this.pending.shift();
    const numbers = new Set(kept.map(({ receipt }) => receipt.message));
    this.pending.push({ ...lost, kept: numbers, lookAtMs: performance.now() + SETTLED_MS });
    this.start();
  }

  /** Remembers deliveries that could not be requeued, to try again later. */
  giveBackLater(receipts: readonly Receipt[]): void {
    this.receipts = [...this.receipts, ...receipts].slice(-MAX_PENDING);
    this.start();
  }

  close(): void {
    clearInterval(this.timer);
    this.timer = undefined;
  }

  private start(): void {
    this.timer ??= setInterval(() => void this.tick(), SETTLED_MS / 4);
  }

  private async tick(): Promise<void> {
    const { store } = this;
    const nowMs = performance.now();
    const isDue = ({ lookAtMs, queue }: PendingRecovery): boolean => lookAtMs <= nowMs && store.isUsable(queue);
    const due = this.pending.filter(isDue);
    this.pending = this.pending.filter((recovery) => !isDue(recovery));
    const receipts = this.receipts.filter(({ queue }) => store.isUsable(queue));
    this.receipts = this.receipts.filter(({ queue }) => !store.isUsable(queue));
    if (this.pending.length + this.receipts.length === 0) this.close();
    if (receipts.length > 0) await store.giveBack(receipts).catch(() => this.giveBackLater(receipts));
    await Promise.all(due.map((recovery) => this.recover(store, recovery)));
  }

  private async recover(store: RecoveryStore, recovery: PendingRecovery): Promise<void> {
    const { requestedAtMs, kept } = recovery;
    try {
      const taken = await store.takenBefore(recovery);
      const receipts = taken.map(({ receipt }) => receipt).filter(({ message }) => !kept.has(message));
      if (receipts.length > 0) await store.giveBack(receipts);
    } catch {
      if (performance.now() - requestedAtMs > KEEP_MS) return;
      this.pending.push({ ...recovery, lookAtMs: performance.now() + SETTLED_MS });
      this.start();
    }
  }
}

/**
 * A FIFO counting semaphore. When one consumer serves all clients, it gives a credit per finished message, and a client
 * "receives" messages by taking credits.
 */
export class Credits {
  private spare = 0;
  private readonly waiting: { left: number; resolve: () => void }[] = [];

  /** Adds one credit. */
  give(): void {
    const first = this.waiting[0];
    if (first === undefined) {
      this.spare += 1;
      return;
    }
    first.left -= 1;
    if (first.left > 0) return;
    this.waiting.shift();
    first.resolve();
  }

  /** Resolves once `count` credits have been taken. */
  take(count: number): Promise<void> {
    const now = Math.min(this.spare, count);
    this.spare -= now;
    if (now === count) return Promise.resolve();
    return new Promise((resolve) => this.waiting.push({ left: count - now, resolve }));
  }
}

/** Helpers for promises. The in-memory cluster also runs on Node, which lacks `Bun.sleep`. */

export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

/** Waits for `work`, but at most `maxMs`. The work itself continues. */
export async function within(maxMs: number, work: Promise<unknown>): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, maxMs);
  await Promise.race([work, promise]).finally(() => clearTimeout(timer));
}

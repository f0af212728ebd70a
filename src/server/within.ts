/** Waits for `work`, but at most `maxMs`. The work itself continues. */
export async function within(maxMs: number, work: Promise<unknown>): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const timer = setTimeout(resolve, maxMs);
  await Promise.race([work, promise]).finally(() => clearTimeout(timer));
}

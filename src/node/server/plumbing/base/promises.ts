/** Helpers for promises. The in-memory cluster runs on Node 20, which lacks `Promise.withResolvers` and `Bun.sleep`. */

export interface Resolvers<Value> {
  promise: Promise<Value>;
  resolve: (value: Value | PromiseLike<Value>) => void;
  reject: (reason?: unknown) => void;
}

/** Prefers the built-in, which is faster, because every request calls this. */
export function withResolvers<Value>(): Resolvers<Value> {
  return (Promise as { withResolvers?(): Resolvers<Value> }).withResolvers?.() ?? createResolvers();
}

function createResolvers<Value>(): Resolvers<Value> {
  const resolvers = {} as Resolvers<Value>;
  resolvers.promise = new Promise((resolve, reject) => Object.assign(resolvers, { resolve, reject }));
  return resolvers;
}

export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

/** Waits for `work`, but at most `maxMs`. The work itself continues. */
export async function within(maxMs: number, work: Promise<unknown>): Promise<void> {
  const { promise, resolve } = withResolvers<void>();
  const timer = setTimeout(resolve, maxMs);
  await Promise.race([work, promise]).finally(() => clearTimeout(timer));
}

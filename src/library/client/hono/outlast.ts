import type { Context } from "./types.ts";

/**
 * Lets `work` go on after the visitor has disconnected. Otherwise Cloudflare Workers would cancel the request's code
 * without running its `finally` blocks, and a lock, or the right to load a cache key, would stay held until it expires.
 */
export function outlastVisitor(c: Context, work: Promise<unknown>): void {
  // The caller handles the failure.
  const ended = work.catch(() => {});
  try {
    c.executionCtx.waitUntil(ended);
  } catch {
    // Hono throws where the platform has no execution context. Such a platform does not cancel code either.
  }
}

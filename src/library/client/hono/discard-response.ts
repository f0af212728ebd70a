import type { Context } from "./types.ts";

/**
 * Replaces the response of a route that has run with a 500.
 *
 * @param before the headers that were set before the route ran
 */
export function discardResponse(c: Context, before: Headers, code: string, message: string): Response {
  c.res.body?.cancel().catch(() => {});
  // Hono would copy the headers of the discarded response.
  c.res = undefined;
  return (c.res = Response.json({ error: { code, message } }, { status: 500, headers: before }));
}

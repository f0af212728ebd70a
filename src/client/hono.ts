// The public interface of `mufakat/hono`. It imports only types from Hono.
import type { Context, MiddlewareHandler } from "hono";
import { limits } from "../kernel/limits.ts";
import type { Cluster } from "./cluster.ts";
import { inRange, MufakatError } from "./errors.ts";
import { type CachedOptions, serveCached } from "./hono/response-cache.ts";
import { MIN_TTL_MS } from "./locks/lease.ts";
import type { Lock, LockOptions } from "./locks/types.ts";

export type { CachedOptions };

/** A fixed name, or one that depends on the request. */
export type NameOf = string | ((c: Context) => string | Promise<string>);

/** Stacked middleware nests its locks if they come from the same client. */
const clients = new WeakMap<Lock, Cluster>();

/**
 * Runs the rest of the route under the lock `c.var.lock`. It answers 423 if the wait times out, and replaces the
 * response with 500 if the lock was lost.
 *
 * @example
 * ```ts
 * const app = new Hono().post("/pay", withLock(cluster, "till"), (c) => c.json(c.var.lock.fencingToken));
 * await app.request("/pay", { method: "POST" });
 * ```
 */
export function withLock(
  cluster: Cluster,
  name: NameOf,
  options: Omit<LockOptions, "signal" | "within"> = {},
): MiddlewareHandler<{ Variables: { lock: Lock } }> {
  inRange("ttlMs", options.ttlMs ?? MIN_TTL_MS, MIN_TTL_MS, limits.maxTtlMs);
  inRange("waitMs", options.waitMs ?? 0, 0, Infinity);
  return async (c, next) => {
    const lockName = typeof name === "string" ? name : await name(c);
    const outer = c.get("lock");
    const within = clients.get(outer) === cluster ? outer : undefined;
    let hasRun = false;
    const handler = (lock: Lock): Promise<void> => {
      hasRun = true;
      clients.set(lock, cluster);
      c.set("lock", lock);
      return next().finally(() => c.set("lock", outer ?? lock));
    };
    const before = c.newResponse(null).headers;
    try {
      return await cluster.withLock(lockName, handler, { ...options, within, signal: c.req.raw.signal });
    } catch (error) {
      if (!hasRun) return refuse(c, error);
      if (!(error instanceof MufakatError) || !/^(lock_lost|closed)$/.test(error.code)) throw error;
      c.error = error;
      c.res.body?.cancel().catch(() => {});
      // Hono would copy the headers of the discarded response.
      c.res = undefined;
      const message = "The lock was lost. The request may have taken effect.";
      return (c.res = Response.json({ error: { code: "lock_lost", message } }, { status: 500, headers: before }));
    }
  };
}

/**
 * Admits a request unless the resource has seen a larger token than its `Fencing-Token` header, and sets
 * `c.var.fencingToken`. It answers 428 without a token and 409 for a stale one.
 *
 * @example
 * ```ts
 * const app = new Hono().put("/file", requireFence(cluster, "file"), (c) => c.json(c.var.fencingToken));
 * await app.request("/file", { method: "PUT", headers: { "Fencing-Token": "7" } });
 * ```
 */
export function requireFence(
  cluster: Cluster,
  resource: NameOf,
  { header = "Fencing-Token", timeoutMs }: { readonly header?: string; readonly timeoutMs?: number } = {},
): MiddlewareHandler<{ Variables: { fencingToken: number } }> {
  return async (c, next) => {
    const text = c.req.header(header);
    const token = Number(text);
    if (!/^[1-9]\d*$/.test(text ?? "") || !Number.isSafeInteger(token)) {
      const message = `The ${header} header must hold a fencing token.`;
      return c.json({ error: { code: "bad_request", message } }, text === undefined ? 428 : 400);
    }
    const name = typeof resource === "string" ? resource : await resource(c);
    try {
      await cluster.checkFence(name, token, { timeoutMs, signal: c.req.raw.signal });
    } catch (error) {
      return refuse(c, error);
    }
    c.set("fencingToken", token);
    return next();
  };
}

/**
 * Shares public responses to GET across the cluster. On a miss one request runs the route and the others wait. If the
 * cache fails, the route runs without it.
 *
 * @example
 * ```ts
 * const app = new Hono().get("/prices", cached(cluster, { ttlMs: 30_000 }), (c) => c.json([995]));
 * await app.request("/prices");
 * ```
 */
export function cached(cluster: Cluster, options: CachedOptions): MiddlewareHandler {
  inRange("ttlMs", options?.ttlMs, limits.minCacheTtlMs, limits.maxCacheTtlMs);
  inRange("waitMs", options.waitMs ?? 1, 1, limits.maxWaitMs);
  return (c, next) => serveCached(cluster, options, c, next);
}

/** The cluster's own messages name its nodes and other holders, so they go only to `c.error`. */
function refuse(c: Context, error: unknown): Response {
  if (!(error instanceof MufakatError)) throw error;
  const { code } = (c.error = error);
  const answer = (status: 400 | 409 | 423 | 503, message: string): Response =>
    c.json({ error: { code, message } }, status, status > 409 ? { "Retry-After": "1" } : {});
  if (code === "lock_held" || code === "deadlock") return answer(423, "The resource is locked.");
  if (code === "stale_token") return answer(409, "The resource has seen a newer fencing token.");
  if (code === "bad_request") return answer(400, error.message);
  if (!error.retryable && !/^(closed|aborted|limit|lock_lost)$/.test(code)) throw error;
  return answer(503, "The lock service is unavailable.");
}

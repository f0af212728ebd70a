// The public interface of `mufakat/hono`. It imports only types from Hono.
import type { Context, MiddlewareHandler } from "./hono/types.ts";
import { onAbort } from "./abort.ts";
import { limits } from "./api/limits.ts";
import { sleep, systemClock } from "./clock.ts";
import type { Cluster } from "./cluster.ts";
import { inRange, MufakatError } from "./errors.ts";
import { discardResponse } from "./hono/discard-response.ts";
import { outlastVisitor } from "./hono/outlast.ts";
import { BodyCopy, watchResponse } from "./hono/streamed-body.ts";
import type { Hold } from "./locks/hold.ts";
import { DEFAULT_TTL_MS, MIN_TTL_MS } from "./locks/lease.ts";
import { withLockOptions } from "./locks/options.ts";
import type { HandlerOptions, Lock, LockOptions } from "./locks/types.ts";
import { readOptions } from "./options.ts";
import { readNumber, readObject, readText } from "./values.ts";

export { cached, type CachedOptions } from "./hono/cached.ts";
export { idempotent, type IdempotentOptions } from "./hono/idempotent.ts";
export { pushed } from "./hono/pushed.ts";
export { rateLimit, type RateLimitMiddlewareOptions } from "./hono/rate-limit.ts";
export { sessionStore, type SessionStoreOptions } from "./hono/session-store.ts";
export { streamTopic, type StreamTopicOptions } from "./hono/stream-topic.ts";

/** After an aborted wait, the request is kept alive this long, to release a lock that was granted as it aborted. */
const WITHDRAW_MS = 1_000;

const { signal: _signal, within: _within, ...middlewareLockOptions } = withLockOptions;

/** A fixed name, or one that depends on the request. */
export type NameOf = string | ((c: Context) => string | Promise<string>);

/** The client of each lock. A stacked `withLock` nests its lock in the outer one only if they have the same client. */
const clients = new WeakMap<Lock, Cluster>();

/**
 * Runs the rest of the route under the lock `c.var.lock`. It answers 423 if the wait times out, and replaces the
 * response with 500 if the lock was lost. A streamed body keeps the lock until its end, and breaks off after a loss.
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
  options: Omit<LockOptions & HandlerOptions, "signal" | "within"> = {},
): MiddlewareHandler<{ Variables: { lock: Lock } }> {
  readObject(cluster, "The cluster");
  const nameOf = readNameOf(name, "The lock's name");
  options = readOptions("withLock", options, middlewareLockOptions);
  const ttlMs = inRange("ttlMs", options.ttlMs ?? DEFAULT_TTL_MS, MIN_TTL_MS, limits.maxTtlMs);
  inRange("waitMs", options.waitMs ?? 0, 0, Infinity);
  return async (c, next) => {
    const lockName = await nameOf(c);
    const outer = c.get("lock");
    const within = clients.get(outer) === cluster ? outer : undefined;
    let held: Lock | undefined;
    const streaming = Promise.withResolvers<void>();
    const handler = async (lock: Lock): Promise<void> => {
      held = lock;
      clients.set(lock, cluster);
      c.set("lock", lock);
      const isStreamed = watchResponse(c);
      await next().finally(() => c.set("lock", outer ?? lock));
      const { lease } = lock as Hold;
      if (!(await isStreamed()) || !lease.check()) return;
      const copy = new BodyCopy(c.res.body as ReadableStream<Uint8Array>, ttlMs);
      // The signal also aborts if the route releases the lock early, which does not end its body.
      onAbort(lock.signal, () => lease.loss && copy.cancel(lease.loss));
      copy.endAfter(locked);
      c.res = new Response(copy.body, c.res);
      streaming.resolve();
      await copy.run();
    };
    const before = c.newResponse(null).headers;
    const { signal } = c.req.raw;
    const locked: Promise<void> = cluster.withLock(lockName, handler, { ...options, within, signal });
    // After an abort, and with `backgroundRelease`, the call ends before its release does.
    const released = (): unknown => held?.release() ?? (signal.aborted && sleep(systemClock, WITHDRAW_MS));
    outlastVisitor(c, locked.then(released, released));
    try {
      return await Promise.race([locked, streaming.promise]);
    } catch (error) {
      if (held === undefined) return refuse(c, error);
      if (!(error instanceof MufakatError) || !/^(lock_lost|closed)$/.test(error.code)) throw error;
      c.error = error;
      return discardResponse(c, before, "lock_lost", "The lock was lost. The request may have taken effect.");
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
  options: { readonly header?: string; readonly timeoutMs?: number } = {},
): MiddlewareHandler<{ Variables: { fencingToken: number } }> {
  readObject(cluster, "The cluster");
  const nameOf = readNameOf(resource, "The resource");
  const known = { header: readText, timeoutMs: readNumber };
  const { header = "Fencing-Token", timeoutMs } = readOptions("requireFence", options, known);
  return async (c, next) => {
    const text = c.req.header(header);
    const token = Number(text);
    if (!/^[1-9]\d*$/.test(text ?? "") || !Number.isSafeInteger(token)) {
      const message = `The ${header} header must hold a fencing token.`;
      return c.json({ error: { code: "bad_request", message } }, text === undefined ? 428 : 400);
    }
    const name = await nameOf(c);
    try {
      await cluster.checkFence(name, token, { timeoutMs, signal: c.req.raw.signal });
    } catch (error) {
      return refuse(c, error);
    }
    c.set("fencingToken", token);
    return next();
  };
}

/** A fixed name is validated here. A function's result is validated later, by the client method that gets it. */
function readNameOf(given: NameOf, name: string): Exclude<NameOf, string> {
  if (typeof given === "function") return given;
  const text = readText(given, name);
  return () => text;
}

/** Turns an error into a response. Its message may name nodes and other holders, so it goes only to `c.error`. */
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

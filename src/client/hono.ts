// The public interface of `mufakat/hono`. It imports only types from Hono.
import type { Context, MiddlewareHandler, Next } from "hono";
import { limits } from "./api/limits.ts";
import { sleep, systemClock } from "./clock.ts";
import type { Cluster } from "./cluster.ts";
import { inRange, MufakatError } from "./errors.ts";
import { hashedKey } from "./hono/hashed-key.ts";
import { outlastVisitor } from "./hono/outlast.ts";
import { type StoredResponse, toStored } from "./hono/stored-response.ts";
import { MIN_TTL_MS } from "./locks/lease.ts";
import { withLockOptions } from "./locks/options.ts";
import type { HandlerOptions, Lock, LockOptions } from "./locks/types.ts";
import { type OptionReaders, readOptions } from "./options.ts";
import { readFlag, readHook, readListener, readNumber, readObject, readText } from "./values.ts";
import { warnOnce } from "./warnings.ts";

export { pushed } from "./hono/pushed.ts";
export { rateLimit, type RateLimitMiddlewareOptions } from "./hono/rate-limit.ts";

export interface CachedOptions {
  readonly ttlMs: number;
  /** The request headers that the response depends on. */
  readonly vary?: readonly string[] | undefined;
  /** Replaces the URL. Without `vary` it is the cache key itself, so `cluster.cache(key).delete()` invalidates it. */
  readonly key?: ((c: Context) => string | Promise<string>) | undefined;
  /** How long to wait for the cache, or for another request's response, before running the route. Defaults to 2,000. */
  readonly waitMs?: number | undefined;
  /** False makes every request wait for an unavailable cache. By default only those that discover the outage do. */
  readonly failOpen?: boolean | undefined;
  /** Receives the failures of the cache, which the request survives. Without it, a lasting one is printed once. */
  readonly onError?: ((error: unknown, c: Context) => void) | undefined;
}

const DEFAULT_WAIT_MS = 2_000;
/** How long requests skip the cache after a response that could not be stored. Otherwise they would take turns. */
const PASS_MS = 1_000;
/** How long an aborted wait gets to withdraw a grant that has crossed the abort. */
const WITHDRAW_MS = 1_000;
const BYPASS_HEADERS = ["authorization", "cookie", "range", "upgrade"];

const { signal: _signal, within: _within, ...middlewareLockOptions } = withLockOptions;
const cachedOptions: OptionReaders<CachedOptions> = {
  ttlMs: readNumber,
  vary: readHeaderNames,
  key: readHook,
  waitMs: readNumber,
  failOpen: readFlag,
  onError: readListener,
};

/** A fixed name, or one that depends on the request. */
export type NameOf = string | ((c: Context) => string | Promise<string>);

/** Stacked middleware nests its locks if they come from the same client. */
const clients = new WeakMap<Lock, Cluster>();
/** The key of the latest `cached()` that a request has passed. */
const servedKeys = new WeakMap<Context, string>();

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
  options: Omit<LockOptions & HandlerOptions, "signal" | "within"> = {},
): MiddlewareHandler<{ Variables: { lock: Lock } }> {
  readObject(cluster, "The cluster");
  const nameOf = readNameOf(name, "The lock's name");
  options = readOptions("withLock", options, middlewareLockOptions);
  inRange("ttlMs", options.ttlMs ?? MIN_TTL_MS, MIN_TTL_MS, limits.maxTtlMs);
  inRange("waitMs", options.waitMs ?? 0, 0, Infinity);
  return async (c, next) => {
    const lockName = await nameOf(c);
    const outer = c.get("lock");
    const within = clients.get(outer) === cluster ? outer : undefined;
    let held: Lock | undefined;
    const handler = (lock: Lock): Promise<void> => {
      held = lock;
      clients.set(lock, cluster);
      c.set("lock", lock);
      return next().finally(() => c.set("lock", outer ?? lock));
    };
    const before = c.newResponse(null).headers;
    const { signal } = c.req.raw;
    const locked = cluster.withLock(lockName, handler, { ...options, within, signal });
    // After an abort, and with `backgroundRelease`, the call ends before its release does.
    const released = (): unknown => held?.release() ?? (signal.aborted && sleep(systemClock, WITHDRAW_MS));
    outlastVisitor(c, locked.then(released, released));
    try {
      return await locked;
    } catch (error) {
      if (held === undefined) return refuse(c, error);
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
  readObject(cluster, "The cluster");
  options = readOptions("cached", options, cachedOptions);
  inRange("ttlMs", options.ttlMs, limits.minCacheTtlMs, limits.maxCacheTtlMs);
  inRange("waitMs", options.waitMs ?? 1, 1, limits.maxWaitMs);
  return (c, next) => {
    const served = serveCached(cluster, options, c, next);
    outlastVisitor(c, served);
    return served;
  };
}

/** The client reads what a function returns. */
function readNameOf(given: NameOf, name: string): Exclude<NameOf, string> {
  if (typeof given === "function") return given;
  const text = readText(given, name);
  return () => text;
}

/** Text lists the names as a `Vary` header does. A list may have gaps, as from `"".split(",")`. */
function readHeaderNames(value: unknown, name: string): string[] {
  if (Array.isArray(value)) return value.filter(Boolean).flatMap((each) => readHeaderNames(readText(each, name), name));
  return readText(value, name).match(/[^\s,]+/g) ?? [];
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

async function serveCached(cluster: Cluster, options: CachedOptions, c: Context, next: Next): Promise<void> {
  const { method, headers } = c.req.raw;
  const isPrivate = BYPASS_HEADERS.some((name) => headers.has(name));
  if (method !== "GET" || isPrivate || /no-store/i.test(headers.get("cache-control") ?? "")) return next();
  const { ttlMs, vary = [], waitMs = DEFAULT_WAIT_MS, failOpen = true, onError = warnIfLasting } = options;
  // The client must give up before the request does. Otherwise it would not learn of the outage.
  const timeoutMs = failOpen ? Math.ceil(waitMs / 2) : waitMs;
  const subject: unknown = options.key ? await options.key(c) : c.req.raw.url;
  let key: string;
  try {
    key = options.key && vary.length === 0 ? readText(subject, "The key") : await hashedKey(subject, headers, vary);
  } catch (error) {
    servedKeys.delete(c);
    onError(error, c);
    return next();
  }
  // An outer `cached()` may be filling the same key for this request, and this one would wait for it.
  if (servedKeys.get(c) === key) return next();
  servedKeys.set(c, key);
  const entry = cluster.cache<StoredResponse | null | undefined>(key);
  const patience = new AbortController();
  const stopTimer = systemClock.after(waitMs, () => patience.abort(new Error(`No response within ${waitMs} ms.`)));
  let outage: MufakatError | undefined;
  const onFailOpen = (error: MufakatError): void => void (outage = error);
  let running: Promise<StoredResponse | undefined> | undefined;
  const load = async (): Promise<StoredResponse | undefined> => {
    patience.signal.throwIfAborted();
    stopTimer();
    if (outage !== undefined) throw outage;
    const stored = await (running ??= runRoute(c, next, vary, key));
    if (stored === undefined) await entry.set(null, { ttlMs: Math.min(ttlMs, PASS_MS), timeoutMs });
    return stored;
  };
  try {
    const stored = await entry
      .getOrLoad(load, { ttlMs, timeoutMs, failOpen, onFailOpen, signal: patience.signal })
      .finally(stopTimer);
    if (stored && running === undefined) return replay(c, stored);
  } catch (error) {
    await running;
    onError(error, c);
  }
  await (running ?? next());
}

/** A wrong token would otherwise turn the cache off unnoticed. */
function warnIfLasting(error: unknown): void {
  if (error instanceof MufakatError && !error.retryable && !/^(aborted|closed|lock_held)$/.test(error.code)) {
    warnOnce(`cached() runs its route without the cache: ${error.code}. Its option onError receives the details.`);
  }
}

async function runRoute(
  c: Context,
  next: Next,
  vary: readonly string[],
  key: string,
): Promise<StoredResponse | undefined> {
  // Headers from earlier middleware, such as a request id, belong to this request alone.
  const before = c.newResponse(null).headers;
  await next();
  // An inner `cached()` with another key may give each user a different page, which this key would share.
  if (servedKeys.get(c) !== key) return undefined;
  return c.finalized && c.error === undefined ? toStored(c.res, before, vary) : undefined;
}

function replay(c: Context, { headers, base64, storedAtMs }: StoredResponse): void {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  for (const [name, value] of headers) c.header(name, value);
  c.header("Age", String(Math.max(0, Math.floor((systemClock.wallMs() - storedAtMs) / 1000))));
  c.res = c.body(bytes, 200);
}

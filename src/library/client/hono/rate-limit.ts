import type { Context, MiddlewareHandler } from "./types.ts";
import { RateCounts } from "../../../core/cache/rate-counts.ts";
import { utf8Length } from "../../../core/kernel/utf8.ts";
import { limits } from "../api/limits.ts";
import { systemClock } from "../clock.ts";
import type { Cluster } from "../cluster.ts";
import { inRange, MufakatError } from "../errors.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import { checkRate, type RateDecision, type RateLimitOptions, rateLimitOptions } from "../rate-limit.ts";
import { integerInRange, readFlag, readFunction, readHook, readNumber, readObject, readText } from "../values.ts";
import { warnOfOutage, warnOnce } from "../warnings.ts";
import { hashedKey } from "./hashed-key.ts";
import { unwatched } from "./watch-reads.ts";

export interface RateLimitMiddlewareOptions extends RateLimitOptions {
  /** Returns whose limit a request counts against, such as a user id. An error or missing id goes to `app.onError`. */
  readonly key: (c: Context) => string | Promise<string>;
  /** Middleware with the same name, limit and window shares its counts. Defaults to "http". */
  readonly name?: string | undefined;
  /** How much of the limit a request uses. Defaults to 1. */
  readonly cost?: number | ((c: Context) => number | Promise<number>) | undefined;
  /**
   * While the cluster is unavailable, each process enforces the limit by itself. With false, requests get 503 instead.
   */
  readonly failOpen?: boolean | undefined;
  /** How long a request waits for the decision. Defaults to 1,000. */
  readonly timeoutMs?: number | undefined;
  /** Receives the cluster's failures. Without it, they cause a warning. */
  readonly onError?: ((error: unknown, c: Context) => unknown) | undefined;
}

const known: OptionReaders<RateLimitMiddlewareOptions> = {
  ...rateLimitOptions,
  key: readFunction,
  name: readText,
  cost: (value, name) => (typeof value === "function" ? value : readNumber(value, name)),
  failOpen: readFlag,
  timeoutMs: readNumber,
  onError: readHook,
};

const DEFAULT_TIMEOUT_MS = 1_000;
/** During an outage, only one request per this interval is sent to the cluster. The others are decided locally. */
const PROBE_MS = 1_000;
/**
 * This many failures in a row count as an outage. Fewer may affect only the keys of one node. `ConnectionWatch` cannot
 * decide this, because rate limit calls can fail while the cluster answers other calls.
 */
const OUTAGE_FAILURES = 5;
const NO_HEADERS = new Headers();

/**
 * Answers 429 to a key that has exceeded its limit. Every decision sets the `RateLimit` headers.
 *
 * @example
 * ```ts
 * const key = (c: Context) => c.req.header("X-User") ?? "";
 * const app = new Hono().use(rateLimit(cluster, { limit: 100, windowMs: 60_000, key })).get("/", (c) => c.text("hi"));
 * await app.request("/");
 * ```
 */
export function rateLimit(cluster: Cluster, given: RateLimitMiddlewareOptions): MiddlewareHandler {
  readObject(cluster, "The cluster");
  const options = readOptions("rateLimit", given, known);
  const { name = "http", key, cost = 1, failOpen = true, onError = warnOfFailure } = options;
  const timeoutMs = inRange("timeoutMs", options.timeoutMs ?? DEFAULT_TIMEOUT_MS, 1, limits.maxRetryMs);
  const rate = checkRate(options);
  readFunction(key, "key");
  inRange("The name's length", utf8Length(name), 1, limits.maxNameBytes);
  const limiter = cluster.rateLimit(name, rate);
  if (typeof cost === "number") integerInRange("cost", cost, 0, rate.limit);
  const ownCounts = new RateCounts(limits.maxOwnRateLimitBytes);
  let failures = 0;
  let probeAtMs = 0;
  /**
   * The fallback that counts in this process. Allowing everything instead would let a flood that slows the cluster down
   * switch the limit off.
   */
  const decideHere = (subject: string, units: number): RateDecision => {
    const { isAllowed, ...figures } = ownCounts.take({ name, key: subject, ...rate }, units, systemClock.monotonicMs());
    return { allowed: isAllowed, ...figures };
  };
  const decide = async (c: Context, subject: string, units: number): Promise<RateDecision | MufakatError> => {
    if (failOpen && failures >= OUTAGE_FAILURES) {
      const nowMs = systemClock.monotonicMs();
      if (nowMs < probeAtMs) return decideHere(subject, units);
      probeAtMs = nowMs + timeoutMs + PROBE_MS;
    }
    try {
      const decision = await limiter.take(subject, { cost: units, timeoutMs });
      failures = 0;
      return decision;
    } catch (error) {
      if (!(error instanceof MufakatError)) throw error;
      new Promise((resolve) => resolve(onError(error, c))).catch(print);
      failures = error.retryable ? failures + 1 : 0;
      probeAtMs = systemClock.monotonicMs() + PROBE_MS;
      return failOpen ? decideHere(subject, units) : error;
    }
  };
  return async (c, next) => {
    // Errors of `key` and `cost` fail the request instead of failing open. Otherwise a visitor could skip the limit
    // with an odd value.
    const subject = await usableKey(await unwatched(() => key(c)));
    const units = readNumber(typeof cost === "function" ? await cost(c) : cost, "cost");
    if (units > rate.limit) {
      return c.json({ error: { code: "limit", message: "This request costs more than the whole limit." } }, 429);
    }
    const decision = await decide(c, subject, integerInRange("cost", units, 0, rate.limit));
    if (decision instanceof MufakatError) {
      c.error = decision;
      const error = { code: decision.code, message: "The rate limit is unavailable." };
      return c.json({ error }, 503, { "Retry-After": "1" });
    }
    if (decision.allowed) await next();
    else {
      const error = { code: "limit", message: "Too many requests." };
      c.res = c.json({ error }, 429, { "Retry-After": String(seconds(decision.retryAfterMs)) });
    }
    // Headers that are set before the route runs would be missing from a `Response` that it builds itself.
    announce(c, name, rate, decision);
    return undefined;
  };
}

/** Hashes a key that the API would refuse, such as an empty or a very long one. */
async function usableKey(given: unknown): Promise<string> {
  const key = readText(given, "The key");
  const isUsable = key !== "" && utf8Length(key) <= limits.maxNameBytes && key.isWellFormed();
  return isUsable ? key : hashedKey(key, NO_HEADERS, []);
}

/** Sets the headers of draft-ietf-httpapi-ratelimit-headers. They are lists, so stacked limits each add an item. */
function announce(c: Context, name: string, { limit, windowMs }: RateLimitOptions, decision: RateDecision): void {
  const policy = JSON.stringify(name.replace(/[^ -~]/g, "?"));
  const waitMs = decision.allowed ? decision.resetMs : decision.retryAfterMs;
  c.header("RateLimit-Policy", `${policy};q=${limit};w=${seconds(windowMs)}`, { append: true });
  c.header("RateLimit", `${policy};r=${decision.remaining};t=${seconds(waitMs)}`, { append: true });
}

function seconds(ms: number): number {
  return Math.ceil(ms / 1000);
}

/** Without this warning, a wrong address or token would leave each process to count by itself, unnoticed. */
function warnOfFailure(error: unknown): void {
  const { retryable, code } = error as MufakatError;
  if (retryable) warnOfOutage("rateLimit() gets no decisions from the cluster", error as MufakatError);
  else if (code !== "closed")
    warnOnce(`rateLimit() gets no decisions: ${code}. Its option onError receives the details.`);
}

function print(thrown: unknown): void {
  // oxlint-disable-next-line no-console -- an error of `onError` has no other place to go
  console.error("mufakat: onError of rateLimit:", thrown);
}

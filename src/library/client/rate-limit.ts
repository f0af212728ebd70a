import { limits } from "./api/limits.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { inRange } from "./errors.ts";
import type { Input } from "./operations.ts";
import { readOptions, requestOptions } from "./options.ts";
import { integerInRange, readForHandle, readNumber, readText } from "./values.ts";

export interface RateLimitOptions {
  /** The total cost that a key may use in one burst. A used-up limit is restored over `windowMs`. */
  readonly limit: number;
  readonly windowMs: number;
}

export interface TakeOptions extends RequestOptions {
  /**
   * How much of the limit to use, up to all of it. Defaults to 1. 0 uses nothing, and tells whether 1 would be allowed.
   */
  readonly cost?: number | undefined;
}

export interface RateDecision {
  readonly allowed: boolean;
  /** The cost that the key could still take at once. */
  readonly remaining: number;
  /** The time until the refused cost would be allowed, or 0. */
  readonly retryAfterMs: number;
  /** The time until the key has its whole limit again. */
  readonly resetMs: number;
}

export interface RateLimit {
  /**
   * Counts a call, unless it exceeds the key's limit. It is not sent again after an unknown outcome.
   *
   * @example
   * ```ts
   * const { allowed, retryAfterMs } = await cluster.rateLimit("api", { limit: 100, windowMs: 60_000 }).take("ani");
   * console.log(allowed, retryAfterMs);
   * ```
   */
  take(key: string, options?: TakeOptions): Promise<RateDecision>;

  /**
   * Gives the key its whole limit again.
   *
   * @example
   * ```ts
   * await cluster.rateLimit("logins", { limit: 5, windowMs: 900_000 }).reset("ani");
   * ```
   */
  reset(key: string, options?: RequestOptions): Promise<void>;
}

export interface RateLimitMethods {
  /**
   * Names a rate limit, without a request. All handles with the same name, limit and window share their counts.
   *
   * @example
   * ```ts
   * const exports = cluster.rateLimit("exports", { limit: 1_000, windowMs: 3_600_000 });
   * console.log((await exports.take("ani", { cost: 250 })).remaining);
   * ```
   */
  rateLimit(name: string, options: RateLimitOptions): RateLimit;
}

export const rateLimitOptions = { limit: readNumber, windowMs: readNumber };
const takeOptions = { ...requestOptions, cost: readNumber };

/** @param callerOf is called for each request, because on workerd each may need its own client */
export function rateLimitMethods(callerOf: () => Caller): RateLimitMethods {
  return {
    rateLimit(givenName, given) {
      const name = readForHandle(readText, givenName, "The rate limit's name");
      const rate = readForHandle(
        () => checkRate(readOptions("rateLimit", given, rateLimitOptions)),
        given,
        "rateLimit",
      );
      const inputOf = (key: unknown, cost?: number): Input<"rateLimits.take"> => {
        const { limit, windowMs } = rate();
        return { name: name(), key: readText(key, "The key"), limit, window: windowMs / 1000, cost };
      };
      return {
        async take(key, givenOptions, next?: unknown) {
          const options = readOptions("rateLimit.take", givenOptions, takeOptions, next);
          const reply = await callerOf().call("rateLimits.take", inputOf(key, options.cost), options);
          const { allowed, remaining, retry_after_ms: retryAfterMs, reset_ms: resetMs } = reply;
          return { allowed, remaining, retryAfterMs, resetMs };
        },
        async reset(key, options, next?: unknown) {
          const input = inputOf(key);
          await callerOf().call(
            "rateLimits.reset",
            input,
            readOptions("rateLimit.reset", options, requestOptions, next),
          );
        },
      };
    },
  };
}

export function checkRate({ limit, windowMs }: RateLimitOptions): RateLimitOptions {
  return {
    limit: integerInRange("limit", limit, 1, limits.maxRateLimitCost),
    windowMs: inRange("windowMs", windowMs, 1, limits.maxRateLimitWindowMs),
  };
}

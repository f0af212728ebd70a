import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import { duration, integer, Name } from "./names.ts";
import { operation } from "./operation.ts";

const count = z.strictObject({
  name: Name,
  /** Whose calls are counted, such as a user's id. */
  key: Name,
  /** The total cost that a key may spend in a burst. A key regains this amount over each `window`. */
  limit: integer(1, limits.maxRateLimitCost),
  window: duration(1, limits.maxRateLimitWindowMs),
});
const errors = ["home_unreachable", "outcome_unknown", "no_leader"] as const;

export const takeRate = operation({
  name: "rateLimits.take",
  summary: "Count a call against a rate limit, unless it exceeds the limit. A refusal also has the status 200.",
  input: () =>
    count.extend({ cost: integer(0, limits.maxRateLimitCost).default(1) }).refine(({ cost, limit }) => cost <= limit, {
      error: "must not exceed `limit`, or it could never be allowed",
      path: ["cost"],
    }),
  output: () =>
    z.strictObject({
      allowed: z.boolean(),
      /** The cost that the key could still take at once. */
      remaining: z.int(),
      /** The time until the refused cost would be allowed, or 0. */
      retry_after_ms: z.int(),
      /** The time until the key has its whole limit again. */
      reset_ms: z.int(),
    }),
  errors,
  access: { role: "writer", scope: "rate-limits", names: ({ name }) => [name] },
  retry: "unsafe",
  overwrites: true,
  audit: false,
});

export const resetRate = operation({
  name: "rateLimits.reset",
  summary: "Give a key its whole limit again.",
  input: () => count,
  output: () => z.strictObject({ status: z.literal("reset") }),
  errors,
  access: { role: "writer", scope: "rate-limits", names: ({ name }) => [name] },
  retry: "unsafe",
  overwrites: true,
  audit: false,
});

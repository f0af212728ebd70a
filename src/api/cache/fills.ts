import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { duration, Wait } from "../names.ts";
import { operation } from "../operation.ts";
import { CacheData, CacheKey, CacheTtl, entryFields, writtenFields } from "./fields.ts";

const tokenError = "must be the fill_token of a reply";
const FillToken = z.string({ error: tokenError }).regex(/^[\w-]{1,64}$/, { error: tokenError });
const idError = "must be the fill_id of a reply";
/**
 * Identifies a fill in progress, in which one client loads a missing value while others wait. Unlike the fill token, it
 * does not allow a client to complete that fill.
 */
const FillId = z.string({ error: idError }).regex(/^[\w-]{1,64}$/, { error: idError });
const defaultLeaseMs = 10_000;
/** How long the fill token stays valid without an extension. */
const Lease = duration(limits.minTtlMs, limits.maxFillMs).default(defaultLeaseMs);
const fillErrors = ["home_unreachable", "store_unavailable", "outcome_unknown"] as const;

export const beginFill = operation({
  name: "cache.beginFill",
  summary: "Read a value. On a miss, one client gets a token to load it, and the others wait.",
  input: () =>
    z.strictObject({
      key: CacheKey,
      lease: Lease,
      wait: Wait.default(0),
      /** Ends the wait as soon as the key is being loaded by a fill with another id. */
      fill_id: FillId.optional(),
    }),
  output: () =>
    z.discriminatedUnion("status", [
      z.strictObject({ status: z.literal("found"), ...entryFields }),
      z.strictObject({ status: z.literal("granted"), key: z.string(), fill_token: z.string() }),
      /** Another client still held the fill token when the wait ended. */
      z.strictObject({ status: z.literal("loading"), key: z.string(), fill_id: z.string().optional() }),
    ]),
  errors: ["read_only_origin", ...fillErrors],
  access: { role: "writer", scope: "cache", names: ({ key }) => [key] },
  retry: "unsafe",
  audit: false,
  returnsPayload: true,
});

export const completeFill = operation({
  name: "cache.completeFill",
  summary: "Store a loaded value, unless the key was written or deleted since the token was granted.",
  input: () => z.strictObject({ key: CacheKey, fill_token: FillToken, data: CacheData, ttl: CacheTtl.optional() }),
  output: () => z.strictObject({ status: z.literal("data updated"), ...writtenFields }),
  errors: ["stale_token", ...fillErrors],
  access: { role: "writer", scope: "cache", names: ({ key }) => [key], spared: true },
  retry: "unsafe",
  audit: false,
  stores: true,
  payload: { member: "data" },
});

export const extendFill = operation({
  name: "cache.extendFill",
  summary: "Keep a fill token valid for another lease.",
  input: () => z.strictObject({ key: CacheKey, fill_token: FillToken, lease: Lease }),
  output: () => z.strictObject({ status: z.literal("extended"), key: z.string() }),
  errors: ["stale_token", ...fillErrors],
  access: { role: "writer", scope: "cache", names: ({ key }) => [key], spared: true },
  retry: "unsafe",
  audit: false,
});

export const cancelFill = operation({
  name: "cache.cancelFill",
  summary: "Give up a fill token, so that another client can load the value.",
  input: () => z.strictObject({ key: CacheKey, fill_token: FillToken }),
  /** `absent`: the fill token was no longer valid. */
  output: () => z.strictObject({ status: z.enum(["cancelled", "absent"]), key: z.string() }),
  errors: fillErrors,
  access: { role: "writer", scope: "cache", names: ({ key }) => [key], spared: true },
  retry: "unsafe",
  audit: false,
});

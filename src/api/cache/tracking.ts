import { z } from "zod";
import { limits } from "../../core/kernel/limits.ts";
import { AnyJson } from "../json-text.ts";
import { integer, text } from "../names.ts";
import { operation } from "../operation.ts";
import { missReasons, CacheKey, entryFields } from "./fields.ts";

/** A reader's token needs this grant for a near cache, because a client that caches values locally can delay writes. */
export const NEAR_CACHE_GRANT = "near-cache:*";

const Count = integer(0, Number.MAX_SAFE_INTEGER);
const { data, content, version, expires_in_ms } = entryFields;

export const readTrackedEntry = operation({
  name: "cache.borrow",
  summary: "Read a value for a near cache. If it is `lent`, the client may keep it until a poll recalls it.",
  input: () => z.strictObject({ key: CacheKey, borrower: Count }),
  output: () => z.strictObject({ data, content, version, expires_in_ms, lent: z.boolean() }),
  errors: [...missReasons, "store_unavailable"],
  access: { role: "reader", scope: "cache", names: ({ key }) => [key] },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const keepEntry = operation({
  name: "cache.keep",
  summary:
    "Get a tracked copy of a value that the client has just read or loaded, if this node has it. It does not count as a read.",
  input: () => readTrackedEntry.input,
  output: () => readTrackedEntry.output,
  errors: ["absent"],
  access: { role: "reader", scope: "cache", names: ({ key }) => [key] },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const pollRecalls = operation({
  name: "cache.poll",
  summary: "Renew a near cache's lease, acknowledge its recalls, and wait up to 200 ms for more.",
  input: () =>
    z.strictObject({
      /** The client id from the last reply, or 0 to ask for one. */
      borrower: Count.default(0),
      /** The number of this poll. It must rise with each poll, so that the node can ignore a delayed one. */
      round: integer(1, Number.MAX_SAFE_INTEGER).default(1),
      /** The `recalls` of the last reply. It confirms that the client has dropped the keys in that reply's `recalled`. */
      acked: Count.default(0),
      /**
       * `resting`: the client gives up its near cache's lease, but the node keeps tracking the keys that it has cached.
       * `leaving`: the client gives up the lease and the keys.
       */
      intent: z.enum(["reading", "resting", "leaving"], { error: "must be reading, resting or leaving" }),
      /** The reads that the client has served since the last poll. The node only counts them. */
      hits: integer(0, 2 ** 32).default(0),
      /** The name under which the node reports this client if it is slow. Nodes without `cache.keep` refuse it. */
      client: text(limits.maxClientNameBytes).optional(),
      /** The keys of the last reply whose new values the client wants. Send it only if that reply had `refreshed`. */
      refresh: z.array(CacheKey).max(limits.maxRecalls).readonly().optional(),
    }),
  output: () =>
    z.strictObject({
      /**
       * The client's id on this node. If it differs from the request's, the client must drop all copies from this node.
       */
      borrower: z.int(),
      /** The client must drop these keys before it uses the lease. */
      recalled: z.array(z.string()).readonly(),
      recalls: z.int(),
      /** The length of the lease, counted from when the request was sent. 0 leaves the current lease unchanged. */
      lease_ms: z.int(),
      /**
       * If positive, the node neither lets the client cache a value nor gives it a lease for this long. That happens if
       * the client was slow, or the node is stopping.
       */
      barred_ms: z.int(),
      /**
       * New values for the keys in `refresh`. The client may keep them after it has dropped `recalled`. Like the lease,
       * their TTL counts from when the request was sent.
       */
      refreshed: z
        .array(z.strictObject({ key: z.string(), data: AnyJson, version, expires_in_ms }))
        .readonly()
        .optional(),
    }),
  errors: [],
  access: { role: "reader", scope: "cache", names: ({ refresh = [] }) => refresh, spared: true },
  // A poll cannot be retried, because the node gives an empty reply to a poll number (`round`) that it has already
  // seen.
  retry: "unsafe",
  audit: false,
  reserved: true,
  returnsPayload: true,
});

export const nearCacheStatistics = operation({
  name: "cache.loans",
  summary: "Get the hits of the near caches that this node tracks, and the latest clients that delayed a write.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      hits: z.number(),
      /** Latest first. The list is empty for a token with grants, because the clients may belong to other teams. */
      slow_clients: z.array(z.strictObject({ client: z.string(), times: z.int(), age_ms: z.int() })).readonly(),
    }),
  errors: [],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

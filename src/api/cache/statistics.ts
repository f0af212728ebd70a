import { z } from "zod";
import { operation } from "../operation.ts";

const count = z.int().nonnegative();

/** A histogram in ms. The last bucket has no upper bound. */
const latency = z.strictObject({
  count,
  mean_ms: z.number().nullable(),
  buckets: z.array(z.strictObject({ le_ms: z.number().nullable(), count })).readonly(),
});

export const cacheStatistics = operation({
  name: "cache.statistics",
  summary: "Get the size of this node's cache and its counters since startup.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      node: z.string(),
      hits: count,
      misses: count,
      /** The cached entries on this node that writes on other nodes have invalidated. */
      invalidations: count,
      evictions: count,
      write_backs: count,
      /** Messages dropped because they belong to an earlier epoch. */
      stale_messages: count,
      entries: count,
      bytes: count,
      max_entries: count,
      max_bytes: count,
      states: z.strictObject({ M: count, E: count, S: count, I: count }),
      /** Whether this node holds its cache lease. Without the lease, every read goes to another node. */
      has_lease: z.boolean(),
      epoch: count,
      latency: z.strictObject({
        local_hit: latency,
        remote_fill: latency,
        ownership_transfer: latency,
        invalidation_round: latency,
      }),
    }),
  errors: [],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

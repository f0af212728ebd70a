import { z } from "zod";
import { integer } from "../names.ts";
import { operation } from "../operation.ts";
import { absences, CacheKey, entryFields } from "./fields.ts";

/** A reader's token needs this grant for a near cache, because a client with copies can delay writes. */
export const NEAR_CACHE_GRANT = "near-cache:*";

const Count = integer(0, Number.MAX_SAFE_INTEGER);
const { data, content, version, expires_in_ms } = entryFields;

export const borrowEntry = operation({
  name: "cache.borrow",
  summary: "Read a value for a near cache. If it is `lent`, the client may keep it until a poll recalls it.",
  input: z.strictObject({ key: CacheKey, borrower: Count }),
  output: z.strictObject({ data, content, version, expires_in_ms, lent: z.boolean() }),
  errors: [...absences, "store_unavailable"],
  access: { role: "reader", scope: "cache", names: ({ key }) => [key] },
  retry: "read",
  audit: false,
  returnsPayload: true,
});

export const pollLoans = operation({
  name: "cache.poll",
  summary: "Renew a near cache's lease, acknowledge its recalls, and wait up to 200 ms for more.",
  input: z.strictObject({
    /** The id from the last reply, or 0. */
    borrower: Count.default(0),
    /** Must rise with each poll. */
    round: integer(1, Number.MAX_SAFE_INTEGER).default(1),
    /** The `recalls` of the last reply. */
    acked: Count.default(0),
    /** `resting` gives up the lease, and `leaving` the loans too. */
    intent: z.enum(["reading", "resting", "leaving"], { error: "must be reading, resting or leaving" }),
    /** Since the last poll, for the metrics. */
    hits: integer(0, 2 ** 32).default(0),
  }),
  output: z.strictObject({
    /** If it is not the request's, the client must drop all copies from this node. */
    borrower: z.int(),
    /** The client must drop these keys before it uses the lease. */
    recalled: z.array(z.string()).readonly(),
    recalls: z.int(),
    /** Counts from when the request was sent. 0 leaves the present lease as it is. */
    lease_ms: z.int(),
    /** If positive, the client must rest for this long: it was slow, the node stops, or the feature level is below 13. */
    barred_ms: z.int(),
  }),
  errors: [],
  access: { role: "reader", scope: "cache", names: () => [], spared: true },
  // A repeated round gets an empty reply.
  retry: "unsafe",
  audit: false,
  reserved: true,
});

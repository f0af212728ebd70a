import { z } from "zod";
import { CacheKey } from "./cache/fields.ts";
import { cacheStatistics } from "./cache/statistics.ts";
import { clusterStatus, UnfitToLead } from "./cluster.ts";
import { ledgerStatus } from "./ledger/operations.ts";
import { listLocks } from "./locks.ts";
import { NamePart, Switch } from "./names.ts";
import { EVERY_NAME, operation } from "./operation.ts";
import { MessageState } from "./queues/fields.ts";
import { listQueues } from "./queues/views.ts";

const Numbers = z.array(z.number()).readonly();
/** A histogram. `counts` is not cumulative, and has an extra last element for durations above the last bound. */
const Durations = z.strictObject({ bounds_ms: Numbers, counts: Numbers });
const Subsystem = z.enum(["locks", "queues", "jobs", "topics", "stores", "cache", "rate-limits", "ledger"]);

export const nodeFigures = operation({
  name: "node.figures",
  summary: "Get this node's status, counters and histograms, as sampled within the last half second.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      started_at_ms: z.number(),
      /** The time of the sample, on a monotonic clock. */
      uptime_ms: z.number(),
      cpu_ms: z.number(),
      resident_bytes: z.number(),
      connections: z.int(),
      /** The id of the timeline's newest event. */
      last_event: z.int(),
      cluster: clusterStatus.output,
      /** Present while this node is unhealthy. */
      unfit_to_lead: UnfitToLead.optional(),
      /** The members' client addresses as a browser reaches them. */
      published: z.record(z.string(), z.string()),
      requests: z.array(
        Durations.extend({
          /** Long polls and requests that queued for a lock have a row of their own, whose name ends in ` (waiting)`. */
          route: z.string(),
          subsystem: Subsystem,
          /** Replies with status 429 or 5xx. */
          failed: z.int(),
        }),
      ),
      fsync: Durations,
      turns: Durations,
      cache: cacheStatistics.output.omit({ latency: true }),
      /** The clients' near caches that this node tracks. */
      near_cache: z
        .strictObject({
          clients: z.int(),
          copies: z.int(),
          hits: z.number(),
          invalidations: z.int(),
          slow_clients: z.int(),
        })
        .optional(),
      cache_ring: z.strictObject({ replicas: Numbers, virtual_nodes: z.int() }),
      /** Includes the highest batch that has reached each phase. */
      ledger: ledgerStatus.output.extend({ proposed: z.int(), prepared: z.int(), committed: z.int() }).nullable(),
    }),
  errors: ["not_found"],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

export const nodeHistory = operation({
  name: "node.history",
  summary: "Get this node's rates of the last 15 minutes, oldest first. A time in which it did not run has no span.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      /** The current time, on the same clock as `from_ms` and `to_ms`. */
      uptime_ms: z.number(),
      /** The bucket bounds of the histograms in `spans`. Those histograms omit trailing empty buckets. */
      bounds_ms: z.strictObject({ requests: Numbers, fsync: Numbers, turns: Numbers }),
      /** Every count is per second. */
      spans: z.array(
        z.strictObject({
          from_ms: z.number(),
          to_ms: z.number(),
          requests: z.array(
            z.strictObject({ route: z.string(), subsystem: Subsystem, failed: z.number(), counts: Numbers }),
          ),
          fsync: Numbers,
          turns: Numbers,
          cores: z.number(),
          resident_bytes: z.number(),
          hits: z.number(),
          misses: z.number(),
          invalidations: z.number(),
          near_hits: z.number(),
          near_invalidations: z.number(),
          ledger_entries: z.number(),
        }),
      ),
    }),
  errors: ["not_found"],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

export const nodeTimeline = operation({
  name: "node.timeline",
  summary: "List the latest elections and faults that this node has seen since it started, oldest first.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      node_id: z.string(),
      events: z.array(
        z.strictObject({
          id: z.int(),
          at_ms: z.number(),
          kind: z.enum([
            "started",
            "elected",
            "leaderless",
            "connected",
            "disconnected",
            "removed",
            "disk_full",
            "disk_ok",
            "stopped",
            "repairing",
            "repaired",
            "primary",
            "convicted",
          ]),
          node: z.string().optional(),
          group: z.int().optional(),
          /** The Raft term, or the ledger's view. */
          term: z.int().optional(),
        }),
      ),
    }),
  errors: ["not_found"],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

export const nodeObstacles = operation({
  name: "node.obstacles",
  summary: "List what holds up work, as far as this node has seen it. Ask every node for the whole picture.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      /** The writes that this node has lately refused for lack of room, and the waits for locks that have timed out. */
      refusals: z.array(
        z.strictObject({
          subsystem: z.enum(["locks", "queues", "jobs", "topics", "stores"]),
          name: z.string(),
          /** The name of the limit, or `lock_held`. */
          reason: z.string(),
          message: z.string(),
          count: z.int(),
          /** The time since the first of these requests began, and since the last was refused. */
          first_ms: z.int(),
          last_ms: z.int(),
          /** The messages or events of the last request, and the size of their data and keys. */
          items: z.int(),
          bytes: z.int(),
        }),
      ),
      /** The queues in which messages have long waited behind a failed message of their group. */
      blocked_groups: z.array(
        z.strictObject({
          queue: z.string(),
          groups: z.int(),
          waiting: z.int(),
          /** The group that has waited longest, and the message that blocks it. */
          group: z.string(),
          waiting_ms: z.int(),
          id: z.string(),
          state: MessageState,
          attempt: z.int(),
          reason: z.string().optional(),
        }),
      ),
      /** The queues with ready messages that have lately had a consumer, which may now be between two receives. */
      attended_queues: z.array(z.string()),
      /** The queues with a schedule that has skipped several ticks in a row. */
      skipping_queues: z.array(z.string()),
      /** The job schedulers that have no next job, although they have not reached an end. */
      stopped_schedulers: z.array(
        z.strictObject({
          queue: z.string(),
          scheduler: z.string(),
          /** The time since its last job was due. */
          stopped_ms: z.int(),
        }),
      ),
      /** The largest job queue of each shard that has no room for jobs. BullMQ's adds are not among the refusals. */
      full_job_shards: z.array(z.string()),
    }),
  errors: ["not_found"],
  // The reply leaves out the names that the token may not see.
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

export const ownRights = operation({
  name: "node.rights",
  summary: "Get the role and grants of the request's own token, or null if it needed none.",
  input: () => z.strictObject({}),
  output: () =>
    z.strictObject({
      token: z
        .strictObject({
          label: z.string(),
          role: z.enum(["reader", "writer", "operator", "admin"]),
          allow: z.array(z.string()).readonly().nullable(),
        })
        .nullable(),
    }),
  errors: [],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

export const lockOverview = operation({
  name: "locks.overview",
  summary: "Get the first page of locks, as sampled within the last half second.",
  input: () => z.strictObject({}),
  output: () => listLocks.output.pick({ locks: true, wait_for_graph: true, next: true }),
  errors: listLocks.errors,
  // The token needs a grant for all locks: all readers share one sample, which cannot be filtered by grants.
  access: { role: "reader", scope: "locks", names: () => [EVERY_NAME] },
  retry: "read",
  audit: false,
});

export const queueOverview = operation({
  name: "queues.overview",
  summary: "Get the first page of queues, as sampled within the last half second.",
  input: () => z.strictObject({}),
  output: () => listQueues.output.extend({ age_ms: z.number() }),
  errors: listQueues.errors,
  // The token needs a grant for all queues: all readers share one sample, which cannot be filtered by grants.
  access: { role: "reader", scope: "queues", names: () => [EVERY_NAME] },
  retry: "read",
  audit: false,
});

export const queueHistory = operation({
  name: "queues.history",
  summary: "Get the total backlog and rates of a range of queues, as this node sampled them in the last 15 minutes.",
  input: () =>
    z.strictObject({
      prefix: NamePart.default(""),
      after: NamePart.default(""),
      /** The last name to include. For one queue, give its name as `prefix` and as `until`. */
      until: NamePart.optional(),
    }),
  output: () =>
    z.strictObject({
      /** Oldest first. The last three fields are messages per second since the previous sample. */
      points: z.array(
        z.strictObject({
          age_ms: z.int(),
          ready: z.number(),
          in_flight: z.number(),
          delayed: z.number(),
          dead: z.number(),
          published: z.number(),
          acked: z.number(),
          failed: z.number(),
        }),
      ),
      /**
       * Whether the range includes queues without a history, because the nodes record only a limited number of queues.
       */
      beyond_limit: z.boolean(),
    }),
  errors: ["not_found"],
  // The request names no queue to check. Instead, the totals leave out the queues that the token may not see.
  access: { role: "reader", scope: "queues", names: () => [] },
  retry: "read",
  audit: false,
});

export const cacheLine = operation({
  name: "cache.line",
  summary: "Get a key's state on this node, without loading it or counting as a use.",
  input: () =>
    z.strictObject({
      key: CacheKey,
      /** Also return the value of this node's copy. */
      value: Switch.optional(),
    }),
  output: () =>
    z.strictObject({
      state: z.string(),
      meaning: z.string(),
      /** This node's copy of the key, or null if it has no unexpired value. */
      copy: z
        .strictObject({
          version: z.string(),
          bytes: z.int(),
          expires_in_ms: z.number().nullable(),
          value: z
            .strictObject({
              content_type: z.string(),
              /** At most the first 64 KiB. Absent if the value is not UTF-8. */
              text: z.string().optional(),
              truncated: z.boolean(),
            })
            .optional(),
        })
        .nullable(),
    }),
  errors: ["not_found"],
  access: { role: "reader", scope: "cache", names: ({ key }) => [key] },
  retry: "read",
  audit: false,
});

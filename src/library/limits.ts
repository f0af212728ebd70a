/**
 * The limits that only the user's program applies. Those that it shares with the node are in
 * `src/core/kernel/limits.ts`.
 */
export const libraryLimits = {
  /** How far the time of a pushed request may be from the receiver's, in ms. */
  maxPushAgeMs: 300_000,

  /** How many extra pages a long listing of jobs may read to catch up with jobs that moved meanwhile. */
  maxCatchUpSteps: 250,
  /** The running jobs of one BullMQ Worker that its backend tracks. A Worker fills further slots one at a time. */
  maxWorkerSlots: 100_000,
  /** The `batch.size` of a `batchWorker`. */
  maxBatchJobs: 1_000,
  /** The `batch.timeout` of a `batchWorker` and the `waitMs` of `workBatch`, in ms. */
  maxBatchWaitMs: 86_400_000,
  /** How long a partial batch of jobs waits for the fetches that are under way, in ms. */
  maxBatchRefillMs: 1_000,
  /** The jobs that `moveJobs` holds in memory at once, and about how many bytes of their data. */
  maxMovedJobs: 250,
  maxMovedBytes: 8 * 1024 * 1024,
  /** The batches whose copies `moveJobs` recognizes after interruptions. An older copy is reported as `id_taken`. */
  maxInterruptedBatches: 8,
  /** How many more jobs than the queue's initial backlog a late pass of `moveJobs` may take from one list. */
  maxLateMovedJobs: 20,
  /** The entries in the list of what `moveJobs` has left in a queue. */
  maxListedLeftJobs: 1_000,
  /** The longest wait of one request for a job's result, in ms. Proxies end a request that is silent for 30 or 60 s. */
  maxJobWaitStepMs: 20_000,
  /** The longest wait of one request of a topic's listener, in ms, for the same reason. */
  maxListenStepMs: 20_000,
  /** The packets that a returning Socket.IO client may have missed. Beyond that, it gets a new session. */
  maxRecoveredPackets: 10_000,

  /** The name of a cache namespace in bytes, and the tags of one entry or one invalidation. */
  maxCacheNamespaceBytes: 256,
  maxCacheTags: 10_000,
  /** How long an entry's tags are kept after it was written, in ms. Without them, the entry misses. */
  maxTaggedTtlMs: 604_800_000,
  /**
   * The old values that a Keyv store is deleting because their writes have failed. Beyond that, it clears its
   * namespace.
   */
  maxDroppedKeyvValues: 256,
  /** The reads that a Keyv store runs at once. A write counts for four. Further calls wait for their turn. */
  maxRunningKeyvCalls: 256,
  /** The calls that wait for their turn in a Keyv store. Beyond that, the oldest one starts, and may time out. */
  maxWaitingKeyvCalls: 100_000,
  /** The size of one entry of Next.js, in bytes. */
  maxNextEntryBytes: 64 * 1024 * 1024,
  /** The tags whose invalidation a Next.js server keeps retrying. Beyond that, it clears its namespace. */
  maxRetriedTags: 10_000,
  /**
   * How many marks of its namespace, and how many rendered or stale pages, a Next.js server remembers. A render that
   * began before the oldest of them is not stored.
   */
  maxRememberedMarks: 10_000,
  /** The paths that each of the 64 buckets of a Next.js namespace lists as revalidated. A full bucket starts again. */
  maxBucketPaths: 256,
  /** The `maxBytes` of a client's near cache. */
  maxNearCacheBytes: 4 * 1024 * 1024 * 1024,

  /** Different warnings that the clients of one process print. */
  maxClientWarnings: 200,
  /** Characters of a name that a client repeats in a warning or an error. */
  maxShownName: 100,
  /** One `advance` of the in-memory cluster, in ms: ten years. */
  maxAdvanceMs: 3_650 * 86_400_000,
  /** After its handlers' time is over, a drain may wait at least this long for its last acks and returns, in ms. */
  drainConfirmMs: 2_000,
  /** Messages that one client has accepted for publishing and the cluster has not confirmed. */
  maxUnconfirmedMessages: 100_000,
  maxUnconfirmedBytes: 256 * 1024 * 1024,

  /**
   * The memory for the counts that the `rateLimit` middleware keeps locally while the cluster is unavailable, in bytes.
   */
  maxOwnRateLimitBytes: 2 * 1024 * 1024,
} as const;

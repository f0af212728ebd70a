/**
 * The limits that only the user's program applies. Those that it shares with the node are in
 * `src/core/kernel/limits.ts`.
 */
export const libraryLimits = {
  /** How far the time of a pushed request may be from the receiver's, in ms. */
  maxPushAgeMs: 300_000,

  /** How many extra pages a long listing of jobs may read to catch up with jobs that moved meanwhile. */
  maxCatchUpSteps: 250,
  /** How many running jobs of one BullMQ Worker its backend tracks. Beyond that, jobs are claimed one at a time. */
  maxWorkerSlots: 100_000,
  /** The largest `batch.size` of a `batchWorker`. */
  maxBatchJobs: 1_000,
  /** The largest `batch.timeout` of a `batchWorker` and `waitMs` of `workBatch`, in ms. */
  maxBatchWaitMs: 86_400_000,
  /** How long a partial batch of jobs waits for the fetches that are under way, in ms. */
  maxBatchRefillMs: 1_000,
  /** How many jobs `moveJobs` holds in memory at once, and about how many bytes of their data. */
  maxMovedJobs: 250,
  maxMovedBytes: 8 * 1024 * 1024,
  /**
   * How many batches of jobs an interrupted `moveJobs` remembers having copied to the target queue. A rerun reports a
   * job that was copied in an older batch as `id_taken`.
   */
  maxInterruptedBatches: 8,
  /**
   * After `moveJobs` has moved a queue's initial backlog, further passes move the jobs added meanwhile. Such a pass
   * takes from one list at most as many jobs as that backlog had, plus this many.
   */
  maxLateMovedJobs: 20,
  /** How many of the jobs and schedulers that `moveJobs` has left in a source queue are listed in its report. */
  maxListedLeftJobs: 1_000,
  /** The longest wait of one request for a job's result, in ms. Proxies end a request that is silent for 30 or 60 s. */
  maxJobWaitStepMs: 20_000,
  /** The longest wait of one request of a topic's listener, in ms. Proxies end requests that stay silent for long. */
  maxListenStepMs: 20_000,
  /** How many packets a returning Socket.IO client may have missed. Beyond that, it gets a new session. */
  maxRecoveredPackets: 10_000,

  /** The longest name of a cache namespace in bytes, and the most tags of one entry or one invalidation. */
  maxCacheNamespaceBytes: 256,
  maxCacheTags: 10_000,
  /** How many fields of one context variable `cached()` compares. */
  maxComparedFields: 1_000,
  /**
   * How many keys a Keyv store may be deleting at once because writes to them have failed. Beyond that, it clears its
   * whole namespace.
   */
  maxDroppedKeyvValues: 256,
  /** How many reads a Keyv store runs at once. A write counts as four reads. Further calls wait for their turn. */
  maxRunningKeyvCalls: 256,
  /** How many calls may wait for their turn in a Keyv store. Beyond that, the oldest one starts, and may time out. */
  maxWaitingKeyvCalls: 100_000,
  /** The largest cache entry of Next.js, in bytes. */
  maxNextEntryBytes: 64 * 1024 * 1024,
  /**
   * How long an entry of Next.js lasts beyond its `revalidate`, or in all if it has none, in ms. Each deployment leaves
   * its entries behind, so they must expire.
   */
  maxTaggedTtlMs: 604_800_000,
  /** For how many tags a Next.js server keeps retrying a failed invalidation. Beyond that, it clears its namespace. */
  maxRetriedTags: 10_000,
  /**
   * How many marks (readings of its cache namespace's clock), and how many rendered or stale pages, a Next.js server
   * remembers. A render that began before the oldest of them is not stored.
   */
  maxRememberedMarks: 10_000,
  /**
   * How many revalidated paths each of a Next.js namespace's 64 hash buckets records. A full bucket is emptied, and all
   * its paths then count as revalidated.
   */
  maxBucketPaths: 256,
  /** The largest `maxBytes` of a client's near cache. */
  maxNearCacheBytes: 4 * 1024 * 1024 * 1024,

  /** How many different warnings the clients of one process print. */
  maxClientWarnings: 200,
  /** How many characters of a name a client repeats in a warning or an error. */
  maxShownName: 100,
  /** The furthest that one `advance` moves the in-memory cluster's clock, in ms: ten years. */
  maxAdvanceMs: 3_650 * 86_400_000,
  /**
   * The least time that `queue.drain` allows after its handlers' deadline for its last acks and for returning messages
   * to the queue, in ms.
   */
  drainConfirmMs: 2_000,
  /** How many messages one client may have accepted for publishing that the cluster has not confirmed yet. */
  maxUnconfirmedMessages: 100_000,
  maxUnconfirmedBytes: 256 * 1024 * 1024,

  /**
   * The memory for the counts that the `rateLimit` middleware keeps locally while the cluster is unavailable, in bytes.
   */
  maxOwnRateLimitBytes: 2 * 1024 * 1024,
  /** The longest `Idempotency-Key` that the `idempotent` middleware accepts, in characters. */
  maxVisitorKeyLength: 255,
  /** The largest response body that `idempotent` keeps for a replay, in bytes. */
  maxReplayedBytes: 512 * 1024,
  /** How long `idempotent` records a streamed response, and then how long it tries to store a response, in ms. */
  maxRecordingMs: 600_000,
} as const;

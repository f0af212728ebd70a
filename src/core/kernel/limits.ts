/**
 * The limits of the core, and those that nodes and clients share. The node and the library each have a `limits.ts` for
 * their own.
 *
 * Limits used by state machines must be equal on all nodes, so changing one needs a feature level (rule R7).
 */
export const limits = {
  /** Lock, queue, key and resource names, in bytes of UTF-8. */
  maxNameBytes: 512,
  /** An `owner` label, in bytes of UTF-8. */
  maxOwnerBytes: 256,
  /** An `Idempotency-Key`, in bytes of UTF-8. */
  maxIdempotencyKeyBytes: 256,
  /** A request body over HTTP, in bytes. */
  maxBodyBytes: 1024 * 1024,
  /** The body of an SQS request, in bytes. JSON escapes can triple the size of a message. */
  maxSqsRequestBytes: 4 * 1024 * 1024,
  maxSqsBatchEntries: 10,
  /**
   * A stored message body, in bytes. The JSON escapes of SQS's stored format can double a
   * body.
   */
  maxStoredBodyBytes: 2112 * 1024,
  /** The messages in one move between queues, and the moves that one shard may have open (rule U6). */
  maxMoveMessages: 100,
  maxOpenMoves: 256,
  /** The message move tasks that a queue lists, and the source queues to which one task returns messages. */
  maxMoveTasks: 10,
  maxMoveSources: 1_000,
  /** Nesting depth of incoming JSON. Parsers in other languages stop between 100 and 10,000. */
  maxJsonDepth: 1_000,
  /** Fields per object in incoming JSON. */
  maxJsonFields: 50_000,
  /** Top-level fields of a request, including unknown ones. */
  maxRequestFields: 1_000,
  /** Leases of owners and sessions, in ms. */
  minTtlMs: 100,
  maxTtlMs: 86_400_000,
  /** The longest wait for a lock, in ms. */
  maxWaitMs: 60_000,

  /** Names in one request for several locks. */
  maxLocksPerRequest: 64,
  /** Permits of one semaphore. */
  maxPermits: 1024,
  /** The value that a holder attaches to a lock, in bytes of UTF-8. */
  maxValueBytes: 4096,

  /** Locks and semaphores held or waited for at once. */
  maxLocks: 1_000_000,
  /** Concurrent holds of locks and permits. Checked on acquire, so later grants to waiters may exceed it. */
  maxHolds: 1_000_000,
  /** Holders, waiters or grantees listed in one result. The oldest are shown. */
  maxShownHolders: 100,
  /**
   * Names in a read reply. Applies to one lock's holders, to its waiters, and to the total that ends a page of locks.
   */
  maxListedNames: 10_000,
  /** Waiters on one lock or semaphore. */
  maxWaitersPerLock: 200_000,
  /** Positions in all wait queues. A request for several locks takes one per lock. */
  maxWaiters: 400_000,
  maxSessions: 200_000,
  /** The locks, and likewise the semaphores, whose holds one renewal of a session may check. */
  maxCheckedHolds: 1_000,
  /** Sessions renewed by one log entry. With the longest ids the entry still fits in `maxProposalBytes`. */
  maxKeepaliveSessions: 3_000,
  maxFences: 1_000_000,
  /** Remembered idempotency keys, and how long each is kept, in ms of lease time. */
  maxIdempotencyKeys: 100_000,
  idempotencyKeyKeepMs: 600_000,
  /** The encoded results that one Raft group remembers under idempotency keys, in bytes. */
  maxKeptReplyBytes: 32 * 1024 * 1024,
  /**
   * How long locks or permits that were granted under an idempotency key are kept for a retry after their client
   * disconnects, in ms of lease time.
   */
  unheardGrantKeepMs: 5_000,
  /**
   * How many retries of one granted lock request are tracked, because their clients may still be connected. Beyond this
   * number the grant counts as delivered, so a cancel no longer revokes it.
   */
  maxToldRetries: 16,
  /** Sequence numbers between the lowest outstanding operation of a node and its newest. */
  maxOperationWindow: 65_536,
  /** Distinct node names that have ever accepted requests. */
  maxIngressNodes: 1024,
  /**
   * Token generations, one per restore or recovery. A token is generation · 2⁴⁰ + counter and must be a safe integer.
   */
  maxGenerations: 8_192,
  /** The previous runs of each node whose operations are still remembered for deduplication. */
  maxRetiredIngresses: 8,
  /** Holds, waiters, sessions and keys that one time entry expires. The next entry handles the rest. */
  maxExpiriesPerEntry: 3_000,

  /** A message's delay, lifetime and visibility timeout, in ms. `maxBodyBytes` limits its body. */
  maxDelayMs: 2_592_000_000,
  maxExpiresMs: 2_592_000_000,
  minVisibilityMs: 100,
  maxVisibilityMs: 43_200_000,
  maxBackoffMs: 86_400_000,
  maxDedupeWindowMs: 86_400_000,
  maxRateIntervalMs: 3_600_000,
  maxRate: 1_000_000,
  /** Delivery timestamps tracked by a rate-limited queue. */
  maxRateSteps: 100,
  /** Higher priorities are delivered first. */
  maxPriority: 9,
  maxDeliveries: 1_000,
  /** The failure reason stored with a message, in bytes of UTF-8. The API truncates longer text. */
  maxReasonBytes: 1024,
  /** A dedupe id and a group's key, in bytes of UTF-8. */
  maxDedupeIdBytes: 256,
  maxGroupKeyBytes: 256,
  /** A cron expression, and the name of a time zone, in bytes of UTF-8. */
  maxCronBytes: 256,
  maxZoneBytes: 64,
  /** Messages per publish and per receive, and receipts per settlement. */
  maxPublishMessages: 1_000,
  maxReceiveMessages: 1_000,
  /** A receive stops adding messages once their bodies reach this size. */
  maxReceiveBytes: 1024 * 1024,
  /** A reply to a node without a replica stops adding messages once their bodies reach this size. */
  maxAnswerBytes: 1024 * 1024,
  /** Per shard: non-empty or configured queues, messages, body bytes, waiting receives and dedupe ids. */
  maxQueues: 100_000,
  maxMessages: 20_000_000,
  maxQueuedBytes: 16 * 1024 * 1024 * 1024,
  maxReceivers: 100_000,
  maxDedupeIds: 1_000_000,
  /** Messages in flight per queue. */
  maxInFlight: 100_000,
  /**
   * A message that an SQS receiver has released goes ahead of new messages once this many others have been delivered
   * (rule U10).
   */
  maxReleasedWait: 1_000,
  maxSchedulesPerQueue: 100,
  /** Queues with a webhook, per shard. */
  maxPushes: 5_000,
  /**
   * A webhook's limits: the bytes of its URL and of each secret, the number of its fixed headers, and the total bytes
   * of those headers' names and values.
   */
  maxPushUrlBytes: 2048,
  maxPushSecretBytes: 128,
  maxPushHeaders: 16,
  maxPushHeaderBytes: 4096,
  maxPushConcurrency: 1_000,
  /** How long an endpoint may take to answer, in ms. */
  minPushTimeoutMs: 100,
  maxPushTimeoutMs: 3_600_000,
  /**
   * A webhook delivery stays in flight for the request's timeout plus these times for connecting and for reporting the
   * result, in ms (rule U8).
   */
  maxPushStartMs: 5_000,
  pushSettleMs: 2_000,
  /** The longest pause between two probes of an endpoint that is down, and after a `Retry-After`, in ms. */
  maxPushBackOffMs: 15_000,
  maxPushPauseMs: 600_000,
  /**
   * The largest `free_misses` of a webhook: the unanswered requests for one message that do not count as failures. This
   * allows about a week of retries.
   */
  maxFreeMisses: 1_000,
  /** The SQS attributes and tags of one queue, in bytes of JSON. */
  maxQueueRecordBytes: 16 * 1024,
  /** A schedule's interval. Nodes look for due schedules four times a second. */
  minScheduleIntervalMs: 500,
  maxScheduleIntervalMs: 365 * 86_400_000,
  /** Messages and body bytes that a shard keeps in memory before it pages some out. */
  maxHotMessages: 20_000,
  maxHotBytes: 16 * 1024 * 1024,
  /** Messages at the head of a list that are never paged out. */
  headMessages: 512,
  /** A page ends with the message that reaches either limit. */
  pageMessages: 256,
  pageBytes: 128 * 1024,
  /**
   * A body shorter than this is paged out only together with its message, because replacing it with a reference would
   * save little.
   */
  minPagedBodyBytes: 128,
  /**
   * The encoded size of a job's data, and separately of its other fields, in bytes. The limits on commands keep both
   * smaller.
   */
  maxJobValueBytes: 8 * 1024 * 1024,
  /** The events of all job queues of a shard, in bytes. Beyond this size, each queue keeps only `maxJobEventBytes`. */
  maxShardEventBytes: 4 * 1024 * 1024 * 1024,
  /** The events that a job queue keeps on a shard that is short of room, in bytes. */
  maxJobEventBytes: 32 * 1024 * 1024,

  /** A job's name, data and options together, and its return value, in bytes. */
  maxJobBytes: 750_000,
  /** A job's progress, a log row, and the reason and the stack of a failure, in bytes. */
  maxJobNoteBytes: 256 * 1024,
  /** The job commands of one request, in bytes. As base64 they fit into `maxBodyBytes`. */
  maxJobRequestBytes: 780_000,
  /** The id of a job or a deduplication, and the token of a lock, in bytes of UTF-8. */
  maxJobIdBytes: 1024,
  /** Jobs that one command adds. A larger flow is sent in parts. */
  maxFlowJobs: 1_000,
  /** Levels of a flow that is added as JSON, including its root. */
  maxFlowDepth: 20,
  /** A flow that is sent in parts: its jobs, and their names, data and options in bytes. */
  maxLargeFlowJobs: 100_000,
  maxLargeFlowBytes: 128 * 1024 * 1024,
  /** How long a shard waits for the next part of a flow, or the next step of a removal. */
  maxJobStepGapMs: 120_000,
  /**
   * The approximate number of jobs that one command may claim, move or remove. Also the most items in one answer (rule
   * D10).
   */
  maxJobsPerStep: 1_000,
  /** Jobs that one claim over HTTP takes. */
  maxClaimedJobs: 100,
  /** Jobs that one request over HTTP completes. They become one log entry, so it is at most `maxJobsPerStep`. */
  maxCompletedJobs: 1_000,
  /**
   * The longest delay, backoff, retention or scheduler interval that the HTTP API of jobs accepts, in ms: ten years.
   */
  maxJobDelayMs: 315_360_000_000,
  /** A text that a search looks for, in bytes of UTF-8. */
  maxSearchTextBytes: 1024,
  /** A step of a search ends with the item or the page that reaches either limit (rule D10). */
  maxSearchStepItems: 1_000,
  maxSearchStepBytes: 2 * 1024 * 1024,
  /**
   * How many message searches a shard caches the upcoming message numbers for. Any further concurrent searches are
   * slower.
   */
  maxSearchWindows: 16,
  /** The number of queues in a shard's report of its largest queues. */
  maxLargestQueues: 5,
  /** Per shard: job queues, jobs in any state, and their bytes. */
  maxJobQueues: 10_000,
  maxJobs: 2_000_000,
  maxKeptJobBytes: 16 * 1024 * 1024 * 1024,
  /** Per shard: log rows, links to children, deduplication ids, schedulers, groups and clients of job queues. */
  maxJobRecords: 4_000_000,
  /** Per job: children and log rows. */
  maxJobChildren: 100_000,
  maxJobLogRows: 100_000,
  /** Per job queue: fields of its metadata, schedulers, and listed workers and listeners. */
  maxJobMetaFields: 64,
  maxJobSchedulers: 100_000,
  maxJobClients: 1_000,
  /** Minutes of metrics that a job queue keeps: 31 days. */
  maxJobMetricsPoints: 44_640,

  /** The data of a topic's event, and its key, in bytes. */
  maxEventBytes: 750_000,
  maxEventKeyBytes: 256,
  /** The keys and prefixes in the filter of one listener or subscription. */
  maxKeyFilters: 16,
  /** The range of a topic's retention, in ms, and of its size, in bytes. */
  minTopicRetentionMs: 1_000,
  maxTopicRetentionMs: 86_400_000,
  minTopicBytes: 64 * 1024,
  maxTopicBytes: 4 * 1024 * 1024 * 1024,
  /** Per shard: topics, the bytes of their events, and the publish requests whose events they keep. */
  maxTopics: 100_000,
  maxShardTopicBytes: 16 * 1024 * 1024 * 1024,
  maxTopicBatches: 4_000_000,
  maxSubscriptionsPerTopic: 100,
  maxSubscriptionsPerQueue: 1_000,
  /** Per shard: the subscriptions of its topics, and likewise those of its queues. */
  maxShardSubscriptions: 20_000,
  /**
   * How many earlier filters a subscription may keep. It keeps a filter until its queue has received the events
   * published under that filter.
   */
  maxFilterChanges: 16,
  /** A read, or a delivery to a queue, stops adding events once they reach this size. */
  maxEventPageBytes: 256 * 1024,
  /** The batches of events that one entry drops, or one read examines (rule D10). */
  maxTopicStep: 1_000,

  /** A store's key, in bytes of UTF-8. */
  maxStoreKeyBytes: 512,
  /** The TTL of a store's key, and the window of a transaction's dedupe id, in ms: ten years. */
  maxStoreTtlMs: 315_360_000_000,
  /** A transaction's operations, and the bytes of its keys, values, messages, events and jobs together. */
  maxTransactionOperations: 128,
  maxTransactionBytes: 750_000,
  /** The operations of all transactions in one batch. */
  maxStoreBatchOperations: 1_000,
  /** The keys in one read or one page of a listing, and the bytes of the values in one read. */
  maxStoreReadKeys: 1_000,
  maxStoreReadBytes: 4 * 1024 * 1024,
  /** Per shard: stores, their keys and dedupe ids together, and their bytes with those of waiting effects. */
  maxStores: 20_000,
  maxShardStoreKeys: 10_000_000,
  maxShardStoreBytes: 16 * 1024 * 1024 * 1024,
  /** The pairs of a store and a target for which a shard has waiting effects, and the bytes that wait in one pair. */
  maxLanes: 8_192,
  maxLaneBytes: 64 * 1024 * 1024,
  /** The latest changes of a shard's stores that a node keeps in memory for listeners, in bytes. */
  maxStoreFeedBytes: 8 * 1024 * 1024,
  /** The dedupe ids that one entry expires, and the effects that it delivers (rule D10). */
  maxStoreStep: 1_000,
  /** A block of a store's sorted keys is split beyond this size. */
  keyBlockBytes: 2_048,

  /** The TTL of a cached value, in ms. `maxBodyBytes` limits its size. */
  minCacheTtlMs: 1,
  maxCacheTtlMs: 31_536_000_000,
  /** Operations on cached values in one request, and bytes of values in its reply. */
  maxCacheOperations: 1_000,
  maxCacheReplyBytes: 16 * 1024 * 1024,
  /** The near-cache clients that a node tracks, and how long it keeps tracking one that has stopped polling, in ms. */
  maxBorrowers: 10_000,
  maxBorrowerRestMs: 600_000,
  /** The cached values of a node that have tracked copies in near caches, and the total number of those copies. */
  maxLentLines: 100_000,
  maxLoans: 1_000_000,
  /**
   * The invalidated keys in one reply to a near cache. Also the most that a node remembers for a client that has given
   * up its lease.
   */
  maxRecalls: 2_000,
  /**
   * The largest value that a near cache gets as a refresh after a write, and all such values in one reply, in bytes.
   */
  maxRefreshBytes: 16 * 1024,
  maxReplyRefreshBytes: 256 * 1024,
  /**
   * How long a client may not add values to its near cache after it has delayed a write by acknowledging an
   * invalidation late, in ms.
   */
  slowClientMs: 60_000,

  /** Ledger validators in one set. */
  maxValidators: 10,
  /** Validator sets under one genesis. A receipt carries a proof of every earlier change of the set. */
  maxValidatorSets: 256,
  /** Ledger keys whose first use the cluster remembers. The oldest are forgotten. */
  maxClaimedKeys: 64,
  /**
   * The bytes of ledger frames that are buffered from one peer that has switched to the next validator set before this
   * node.
   */
  maxEarlyFrameBytes: 1024 * 1024,
  /** One operation of the ledger, in bytes. */
  maxLedgerOperationBytes: 64 * 1024,
  /** A client's name in the ledger, in bytes of UTF-8. */
  maxLedgerClientBytes: 256,
  /** Requests and bytes in a bundle, which a node signs as a unit. A bundle closes when it reaches either limit. */
  maxBundleRequests: 256,
  maxBundleBytes: 128 * 1024,
  /** Signed bundles of ledger requests from one node that wait to be ordered. */
  maxPendingBundles: 16,
  /** A ledger batch stops adding bundles of requests once it reaches this size. */
  maxBatchBytes: 512 * 1024,
  /** Batches that a primary has proposed but not executed. Requests that arrive at the limit fill later batches. */
  maxBatchesInFlight: 8,
  /**
   * Batches between checkpoints, and batches after a checkpoint for which votes are accepted (OSDI 1999 §4.3: K and L).
   */
  checkpointEvery: 16,
  maxBatchesAhead: 64,
  /** Bytes retransmitted to one lagging ledger replica per request interval. */
  maxAnsweredBytes: 2 * 1024 * 1024,
  /** Ledger entries and batches per reply. */
  maxListedEntries: 1_000,
  maxListedBatches: 64,
  /** How far a primary's clock may be from a backup's, in ms (rule P8). */
  maxBatchClockSkewMs: 10_000,
  /** Executed timestamps remembered per ledger client (rule P8), and across all clients of one node. */
  maxClientTimestamps: 4_096,
  maxNodeTimestamps: 131_072,
  /** Ledger clients whose first request came through one node. */
  maxNodeClients: 65_536,

  /** Clients whose request ids a shard remembers, and for how long after a client's last request, in ms. */
  maxRequestClients: 100_000,
  requestClientKeepMs: 600_000,
  /**
   * The sequence numbers between a client's oldest unanswered request and its newest. Then the results that a shard
   * remembers for retries.
   */
  maxRequestWindow: 16_384,
  maxRequestResults: 1_000_000,
  /** How long a client may retry one call, in ms. Must stay well below `requestClientKeepMs`. */
  maxRetryMs: 300_000,
  /** The name that a client gives itself, in bytes of UTF-8. */
  maxClientNameBytes: 128,
  /** Running and prefetched messages of one worker. */
  maxWorkerMessages: 1_000,
  /** A worker reports its name at least this often, in ms. An idle worker's polls are more frequent. */
  workerReportMs: 12_000,
  /** How long a queue lists a worker after its last report, in ms. */
  workerKeepMs: 30_000,
  /** Workers in the list of one queue. */
  maxListedWorkers: 1_000,
  /** How long one fill token of the cache is valid, in ms. */
  maxFillMs: 600_000,

  /** The `limit` of a rate limit, and its window in ms. */
  maxRateLimitCost: 1_000_000_000_000,
  maxRateLimitWindowMs: 366 * 86_400_000,

  /** A WebSocket frame from a client after its hello, in bytes. */
  maxRequestFrameBytes: 2 * 1024 * 1024,
  /** A connection is closed after this long without a frame or a pong, in ms. */
  connectionIdleMs: 32_000,
  /** How long a lock's waiter keeps its place in the wait queue after its connection breaks, in ms. */
  waiterGraceMs: 2_000,

  /** Uncommitted bytes per group. A tenth is reserved for keepalive, release, cancel and time entries (rule R9). */
  maxUncommittedBytes: 64 * 1024 * 1024,
  /** Entries of one append message, in bytes. */
  maxAppendBytes: 512 * 1024,
  /** Append messages sent to one follower and not yet answered. */
  maxInflightAppends: 256,
  /** One snapshot chunk, in bytes. Heartbeats and appends are sent between chunks (rule D10). */
  maxSnapshotChunkBytes: 256 * 1024,
  /** Bytes of a snapshot sent to one follower and not yet durable there. */
  maxSnapshotWindowBytes: 1024 * 1024,
  /** The bytes of a shard's checkpoint pages that a node verifies at startup. It verifies the rest while it serves. */
  maxStartVerifiedBytes: 16 * 1024 * 1024,
  /** Entries and bytes covered by a snapshot that stay in the log for slightly lagging followers. */
  maxTrailingEntries: 10_000,
  maxTrailingBytes: 32 * 1024 * 1024,
  /** Entries covered by a snapshot that stay in the log while a responsive follower needs them. */
  maxHeldEntries: 2_000_000,
  /** One frame between peers, in bytes. */
  maxFrameBytes: 8 * 1024 * 1024,
  /**
   * Nodes per cluster and replicas per group, including learners. A replaced node leaves before its successor joins.
   */
  maxNodes: 7,
  maxReplicas: 7,
  /** Groups per cluster, excluding the control group. */
  maxShards: 64,
  /** The dashboard: events in a node's timeline, rows of an overview, and how long readers share a sample. */
  maxTimelineEvents: 500,
  overviewRows: 50,
  sampleMs: 500,
  /** How long work must have waited before it counts as stuck. A polling consumer may be away for a while. */
  stuckMs: 30_000,
  /** How long a node remembers a refused write, or a wait for a lock that has timed out. */
  refusalKeepMs: 60_000,
  /**
   * The refusals, and the queues with blocked groups or skipping schedules, that a node reports. Also the overdue job
   * schedulers of a shard that it examines.
   */
  maxObstacles: 1_000,
  /** The queues that a node names as having both ready messages and a consumer. */
  maxAttendedQueues: 10_000,
  /** The queues, topics or stores of one listing for which the dashboard and `mufakat status` read further facts. */
  maxInspected: 20,
  /** How much of a cached value the dashboard shows. */
  cachePreviewBytes: 64 * 1024,
  /**
   * The history behind the dashboard's charts: its length, the time between samples, the longest time between two
   * samples that is not drawn as a gap, and the number of queues that it covers.
   */
  historyMs: 900_000,
  historyStepMs: 5_000,
  maxHistorySpanMs: 7_500,
  maxHistoryQueues: 200,
  /** The nodes keep 24 hours of history for this many message queues, and for as many job queues. */
  maxTimeSeriesQueues: 2_000,
  /** Members of a hash ring, and the weight of one member. */
  maxRingMembers: 64,
  maxRingWeight: 64,
  /** The bearer tokens stored, including expired ones. Then the tokens ever imported from access files. */
  maxAccessTokens: 1000,
  maxAdoptedTokens: 1000,
  /**
   * The number of grants of one token, the bytes of one grant, and the bytes of a token's label. A token must fit into
   * one element of a snapshot block.
   */
  maxTokenGrants: 32,
  maxGrantBytes: 160,
  maxTokenLabelBytes: 64,
  maxTokenLifeMs: 3650 * 86_400_000,
  /** The highest rate limit of a token, in requests per second. */
  maxTokenRate: 1_000_000,
  /**
   * One token's requests under way on a node, and the extra capacity for its renewals and releases (rule R9). The first
   * must stay below `maxLedgerRequests` and `maxObservers`, and the sum below the unreserved part of
   * `maxOutstandingOperations`.
   */
  maxTokenRequests: 7_500,
  reservedTokenRequests: 2_500,
  /**
   * One token's connections to a node, and the total bytes of their requests that the node holds back because the
   * clients do not read their replies.
   */
  maxTokenConnections: 10_000,
  maxTokenHeldBackBytes: 64 * 1024 * 1024,
  /** The id of a node, and a host in an address, in bytes. */
  maxNodeIdBytes: 64,
  maxHostBytes: 253,
} as const;

/**
 * The part of a limit that ordinary requests may fill. The last tenth is reserved for renewals and releases (rule R9).
 * State machines use it too, so a change needs a new feature level.
 */
export function unreserved(limit: number): number {
  return limit - Math.floor(limit / 10);
}

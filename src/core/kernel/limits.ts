/**
 * Every limit of the system. Limits used by state machines must be equal on all nodes, so changing one changes
 * behaviour and needs a feature level (rule R7).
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
  /** A stored message from feature level 14 on, in bytes. The escapes of an SQS envelope can double a body. */
  maxStoredBodyBytes: 2112 * 1024,
  /** The `AWSTraceHeader` that a message takes from a request header, in bytes. */
  maxTraceHeaderBytes: 1024,
  /** The messages that move from one queue to another in one step, and the steps that one shard has open. */
  maxMoveMessages: 100,
  maxOpenMoves: 256,
  /** The message move tasks that a queue lists, and the source queues to which one task returns messages. */
  maxMoveTasks: 10,
  maxMoveSources: 1_000,
  /** How long a redrive from a dead-letter queue waits for its messages to arrive. */
  maxMoveWaitMs: 4_000,
  /** Nesting depth of incoming JSON. Parsers in other languages stop between 100 and 10,000. */
  maxJsonDepth: 1_000,
  /** Fields per object in incoming JSON. */
  maxJsonFields: 50_000,
  /** Top-level fields of a request, including unknown ones. */
  maxRequestFields: 1_000,
  /** A settings, ledger key or genesis file, in bytes. */
  maxSettingsFileBytes: 64 * 1024,
  /** A file of CA certificates, in bytes. The bundle of an operating system has a few hundred KiB. */
  maxCaFileBytes: 4 * 1024 * 1024,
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
  /** Edges of the cycle shown in a deadlock refusal. Must be even. */
  maxShownWaits: 100,
  /**
   * Names in a read reply. Applies to one lock's holders, to its waiters, and to the total that ends a page of locks.
   */
  maxListedNames: 10_000,
  /** Waiters on one lock or semaphore. */
  maxWaitersPerLock: 200_000,
  /** Positions in all wait queues. A request for several locks takes one per lock. */
  maxWaiters: 400_000,
  maxSessions: 200_000,
  /** Sessions renewed by one log entry. With the longest ids the entry still fits in `maxProposalBytes`. */
  maxKeepaliveSessions: 3_000,
  maxFences: 1_000_000,
  /** Remembered idempotency keys, and how long each is kept, in ms of lease time. */
  maxIdempotencyKeys: 100_000,
  idempotencyKeyKeepMs: 600_000,
  /** How long a grant with an idempotency key is kept for a retry after its client disconnects, in ms of lease time. */
  unheardGrantKeepMs: 5_000,
  /** Retries of one granted request whose clients may still be connected. Beyond this the grant counts as delivered. */
  maxToldRetries: 16,
  /** Sequence numbers between the lowest outstanding operation of a node and its newest. */
  maxOperationWindow: 65_536,
  /** Distinct node names that have ever accepted requests. */
  maxIngressNodes: 1024,
  /**
   * Token generations, one per restore or recovery. A token is generation · 2⁴⁰ + counter and must be a safe integer.
   */
  maxGenerations: 8_192,
  /** Earlier processes per node whose operations are recorded as finished. */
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
  /** The turns of other messages after which a released SQS message goes before new ones (rule U10). */
  maxReleasedWait: 1_000,
  maxSchedulesPerQueue: 100,
  /** Queues with a push, per shard. */
  maxPushes: 5_000,
  /** A push's URL and one of its secrets, in bytes. Its fixed headers, and their names and values together. */
  maxPushUrlBytes: 2048,
  maxPushSecretBytes: 128,
  maxPushHeaders: 16,
  maxPushHeaderBytes: 4096,
  maxPushConcurrency: 1_000,
  /** How long an endpoint may take to answer, in ms. */
  minPushTimeoutMs: 100,
  maxPushTimeoutMs: 3_600_000,
  /** A pushed delivery also lasts this long for connecting, and this long for reporting its result, in ms (rule U8). */
  maxPushStartMs: 5_000,
  pushSettleMs: 2_000,
  /** The longest pause between two probes of an endpoint that is down, and after a `Retry-After`, in ms. */
  maxPushBackOffMs: 15_000,
  maxPushPauseMs: 600_000,
  /** The messages of one push whose unanswered requests a node remembers. */
  maxPushTroubled: 10_000,
  /** The open requests of one node to all endpoints, and the bytes of their bodies. */
  maxPushRequests: 4_096,
  maxPushBytes: 64 * 1024 * 1024,
  /** The bytes that a node reads of an endpoint's reply. They must cover a quote that ends in the longest secret. */
  maxPushReplyBytes: 16 * 1024,
  /** How long a stopping node waits for its open requests to endpoints, in ms. */
  maxPushStopMs: 2_000,
  /** How far the time of a pushed request may be from the receiver's, in ms. */
  maxPushAgeMs: 300_000,
  /** The SQS attributes and tags of one queue, in bytes of JSON. */
  maxQueueRecordBytes: 16 * 1024,
  /** A schedule's interval. Nodes look for due schedules four times a second. */
  minScheduleIntervalMs: 500,
  maxScheduleIntervalMs: 365 * 86_400_000,
  /** How long Redis keeps the counters of an empty, unconfigured queue after its last message. */
  idleQueueKeepMs: 86_400_000,
  /** How long a Redis that has started without data counts as empty, although other programs write to it. */
  redisRestartMs: 60_000,
  /** Messages and body bytes that a shard keeps in memory before it pages some out. */
  maxHotMessages: 20_000,
  maxHotBytes: 16 * 1024 * 1024,
  /** Messages at the head of a list that are never paged out. */
  headMessages: 512,
  /** A page ends with the message that reaches either limit. */
  pageMessages: 256,
  pageBytes: 128 * 1024,
  /** A shorter body is paged out only with its message, because the reference to it would save little. */
  minPagedBodyBytes: 128,
  /** The stored form of a job's data, or of the rest of the job. The limits of commands keep both below it. */
  maxJobValueBytes: 8 * 1024 * 1024,
  /** The events of all job queues of a shard, in bytes. Beyond it, each queue keeps only `maxJobEventBytes`. */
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
  /** A flow that is sent in parts: its jobs, and their names, data and options in bytes. */
  maxLargeFlowJobs: 100_000,
  maxLargeFlowBytes: 128 * 1024 * 1024,
  /** How long a shard waits for the next part of a flow, or the next step of a removal. */
  maxJobStepGapMs: 120_000,
  /** The answers in which a long listing of jobs catches up with those that moved meanwhile. */
  maxCatchUpSteps: 250,
  /** Jobs that one command claims, moves or removes, approximately, and items in one answer (rule D10). */
  maxJobsPerStep: 1_000,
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
  /** The running jobs of one BullMQ Worker that its backend tracks. A Worker fills further slots one at a time. */
  maxWorkerSlots: 100_000,
  /** Minutes of metrics that a job queue keeps: 31 days. */
  maxJobMetricsPoints: 44_640,
  /** The jobs that `moveJobs` holds in memory at once, and about how many bytes of their data. */
  maxMovedJobs: 250,
  maxMovedBytes: 8 * 1024 * 1024,
  /** The batches whose copies `moveJobs` recognizes after interruptions. An older copy is reported as `id_taken`. */
  maxInterruptedBatches: 8,
  /** The jobs that a pass of `moveJobs` takes from a list, beyond the number that its queue had at the start. */
  maxLateMovedJobs: 20,
  /** The entries in the list of what `moveJobs` has left in a queue. */
  maxListedLeftJobs: 1_000,

  /** The TTL of a cached value, in ms. `maxBodyBytes` limits its size. */
  minCacheTtlMs: 1,
  maxCacheTtlMs: 31_536_000_000,
  /** How long the cache may remember that its origin has no value, in ms. */
  maxAbsentTtlMs: 60_000,
  /** Keys for which a node remembers an origin failure. For other keys, the next read waits for the origin. */
  maxFailingKeys: 10_000,
  /** The content type of a cached value, in bytes. */
  maxContentTypeBytes: 256,
  /** Operations on cached values in one request, and bytes of values in its reply. */
  maxCacheOperations: 1_000,
  maxCacheReplyBytes: 16 * 1024 * 1024,
  /** The name of a cache namespace in bytes, and the tags of one entry or one invalidation. */
  maxCacheNamespaceBytes: 256,
  maxCacheTags: 10_000,
  /** How long an entry's tags are kept after it was written, in ms. Without them, the entry misses. */
  maxTaggedTtlMs: 604_800_000,
  /** The entries of namespaces whose reads a node remembers, so that it can count an outdated one as a miss. */
  maxRecentEntryReads: 16_384,
  /** The old values that a Keyv store is deleting because their writes have failed. Beyond that, it clears its namespace. */
  maxDroppedKeyvValues: 256,
  /** The reads that a Keyv store runs at once. A write counts for four. Further calls wait for their turn. */
  maxRunningKeyvCalls: 256,
  /** The calls that wait for their turn in a Keyv store. Beyond that, the oldest one starts, and may time out. */
  maxWaitingKeyvCalls: 100_000,
  /** The size of one entry of Next.js, in bytes. */
  maxNextEntryBytes: 64 * 1024 * 1024,
  /** The tags whose invalidation a Next.js server keeps retrying. Beyond that, it clears its namespace. */
  maxRetriedTags: 10_000,
  /** The changes of its namespace, and the old results, that a Next.js server remembers. A render that began before them is not stored. */
  maxRememberedMarks: 10_000,
  /** The `maxBytes` of a client's near cache. */
  maxNearCacheBytes: 4 * 1024 * 1024 * 1024,
  /** The clients with a near cache that a node knows, and how long it keeps the loans of one that rests, in ms. */
  maxBorrowers: 10_000,
  maxBorrowerRestMs: 600_000,
  /** The values that a node has lent to near caches, and all their copies. */
  maxLentLines: 100_000,
  maxLoans: 1_000_000,
  /** The recalled keys in one reply to a near cache, and those that a node remembers for one that rests. */
  maxRecalls: 2_000,
  /** How long a client that has delayed a write keeps no copies, in ms. */
  slowClientMs: 60_000,
  /** The size of a cache origin file and of a seed file, and the keys in either. */
  maxOriginFileBytes: 16 * 1024 * 1024,
  maxSeedFileBytes: 64 * 1024 * 1024,
  maxFileKeys: 1_000_000,
  /** Cached keys that the metrics show as JSON, the most recently used first. */
  maxShownLines: 128,

  /** Ledger validators in one set. */
  maxValidators: 10,
  /** Validator sets under one genesis. A receipt carries a proof of every change before it. */
  maxValidatorSets: 256,
  /** Ledger keys whose first use the cluster remembers. The oldest are forgotten. */
  maxClaimedKeys: 64,
  /** Bytes kept from one node that has already entered the next validator set. */
  maxEarlyFrameBytes: 1024 * 1024,
  /** How long a backup pauses the writes of a healthy cluster, and of one where that was too short, in ms (rule M3). */
  backupPauseMs: 200,
  maxBackupPauseMs: 800,
  /** How long the leaders may take to confirm a backup's moment, and how long a backup tries to find one, in ms. */
  backupConfirmMs: 2_000,
  maxBackupAttemptsMs: 10_000,
  /** How long a node keeps a snapshot for another node's backup without hearing from that node, in ms. */
  backupKeepMs: 10_000,
  /** How long a backup waits for the other nodes to say which ledger they hold, and for its own to catch up, in ms. */
  backupLedgerMs: 2_000,
  /** How long the removal of a running node waits for another to fetch its ledger entries, in ms. */
  ledgerHandOverMs: 5_000,
  /** The room that the dry run of a recovery sets aside for the new log: its first segment and two spare ones. */
  recoveryLogBytes: 48 * 1024 * 1024,
  /** How long the fetch of an earlier ledger counts as under way after its last piece, in ms. */
  pastLedgerSilenceMs: 5_000,
  /** How long the first submits wait for the node to fetch the earlier ledgers, in ms. */
  pastLedgerWaitMs: 3_000,
  /** How long Redis's promoted primary may be unreachable before sentinels that missed its promotion count, in ms. */
  lostPrimaryMs: 30_000,
  /** How long a node keeps looking for an unreachable primary that it has left without a failover, in ms. */
  abandonedPrimaryMs: 3_600_000,
  /** Nodes whose audit logs one backup may hold. */
  maxBackupAuditLogs: 64,
  /** One operation of the ledger, in bytes. */
  maxLedgerOperationBytes: 64 * 1024,
  /** A client's name in the ledger, in bytes of UTF-8. */
  maxLedgerClientBytes: 256,
  /** Requests and bytes in a bundle, which a node signs as a unit. A bundle closes when it reaches either limit. */
  maxBundleRequests: 256,
  maxBundleBytes: 128 * 1024,
  /** Bundles of one node that wait to be ordered. */
  maxPendingBundles: 16,
  /** A batch stops adding bundles once it reaches this size. */
  maxBatchBytes: 512 * 1024,
  /** Batches that a primary has proposed but not executed. Requests that arrive at the limit fill later batches. */
  maxBatchesInFlight: 8,
  /**
   * Batches between checkpoints, and batches after a checkpoint for which votes are accepted (OSDI 1999 §4.3: K and L).
   */
  checkpointEvery: 16,
  maxBatchesAhead: 64,
  /** A JSON file with a proof, or with a batch and its proof. Several times the largest batch. */
  maxProofBytes: 64 * 1024 * 1024,
  /** Bytes retransmitted to one lagging ledger replica per request interval. */
  maxAnsweredBytes: 2 * 1024 * 1024,
  /** Messages from one ledger replica that await signature verification. Further messages are dropped. */
  maxUncheckedMessages: 1_024,
  /** Signatures verified on the main thread per turn, at 0.1 ms each (rule D10). */
  maxChecksPerTurn: 40,
  /** Requests that wait at one node to be ordered, or for their result. */
  maxLedgerRequests: 8_192,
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
  /** Sequence numbers between a client's floor and its newest request, and remembered results per shard. */
  maxRequestWindow: 16_384,
  maxRequestResults: 1_000_000,
  /** How long a client may retry one call, in ms. Must stay well below `requestClientKeepMs`. */
  maxRetryMs: 300_000,
  /** The name that a client gives itself, in bytes of UTF-8. */
  maxClientNameBytes: 128,
  /** Different warnings that the clients of one process print. */
  maxClientWarnings: 200,
  /** Characters of a name that a client repeats in a warning or an error. */
  maxShownName: 100,
  /** One `advance` of the in-memory cluster, in ms: ten years. */
  maxAdvanceMs: 3_650 * 86_400_000,
  /** Running and prefetched messages of one worker. */
  maxWorkerMessages: 1_000,
  /** After its handlers' time is over, a drain may wait at least this long for its last acks and returns, in ms. */
  drainConfirmMs: 2_000,
  /** A worker reports its name at least this often, in ms. An idle worker's polls are more frequent. */
  workerReportMs: 12_000,
  /** How long a queue lists a worker after its last report, in ms. */
  workerKeepMs: 30_000,
  /** Workers in the list of one queue. */
  maxListedWorkers: 1_000,
  /** Messages that one client has accepted for publishing and the cluster has not confirmed. */
  maxUnconfirmedMessages: 100_000,
  maxUnconfirmedBytes: 256 * 1024 * 1024,
  /** How long one fill token of the cache is valid, in ms. */
  maxFillMs: 600_000,

  /** The `limit` of a rate limit, and its window in ms. */
  maxRateLimitCost: 1_000_000_000_000,
  maxRateLimitWindowMs: 366 * 86_400_000,
  /** The counts of rate limits on one node, in bytes. A count with a short key takes about 250. */
  maxRateLimitBytes: 32 * 1024 * 1024,
  /** The counts that a middleware keeps while the cluster cannot decide, in bytes. */
  maxOwnRateLimitBytes: 2 * 1024 * 1024,
  /** How long a node waits for the decision of a key's home, in ms. */
  maxRateLimitWaitMs: 2_000,

  /** WebSocket connections per node. */
  maxConnections: 20_000,
  /** A connection's first frame, in bytes, and the time allowed for it, in ms. */
  maxHelloBytes: 4096,
  helloTimeoutMs: 5_000,
  /** Any later frame from a client, in bytes. */
  maxRequestFrameBytes: 2 * 1024 * 1024,
  /** A frame of several replies, in UTF-16 code units. At three bytes each, it stays under the 1 MiB of many libraries. */
  maxReplyFrameLength: 256 * 1024,
  /** Unanswered requests per connection. A tenth is reserved for renewals and releases (rule R9). */
  maxConnectionRequests: 20_000,
  /** Bytes of requests held back while a client does not read its replies, and how long it may stall, in ms. */
  maxHeldBackBytes: 16 * 1024 * 1024,
  maxStallMs: 10_000,
  /** A connection is closed after this long without a frame or a pong, in ms. */
  connectionIdleMs: 32_000,
  /**
   * TCP probes the connection of a push or a backup after this long without traffic, because the NATs of common clouds
   * forget one after four minutes. Bun drops the connection if ten probes, a second apart, get no answer.
   */
  tcpKeepAliveMs: 60_000,
  /** Former certificates of a client port that keep their connections. Beyond that, the oldest one's clients reconnect. */
  maxRetiredListeners: 8,
  /** How long a lock's waiter keeps its place after its connection breaks, in ms. */
  waiterGraceMs: 2_000,

  /** The least memory budget under which a node works under load, and the size below which its cache does not give way. */
  minMemoryBytes: 256 * 1024 * 1024,
  /** The disk space that a node keeps for the log of a drain, beside the space for its next checkpoints (rule D12). */
  drainReserveBytes: 128 * 1024 * 1024,
  minCacheBytes: 4 * 1024 * 1024,
  /** A request of at most this many bytes does not wait behind large ones for memory. */
  smallRequestBytes: 4096,
  /** How long an HTTP request waits for memory, and how long a connection is slowed without a break, in ms. */
  maxIntakeWaitMs: 5_000,
  maxPauseMs: 2_000,
  /** A body that has been arriving for this long is refused if another request needs its memory, in ms. */
  slowUploadMs: 5_000,

  /** Operations that one node has proposed and not yet seen applied. */
  maxOutstandingOperations: 16_384,
  /** Requests of one node that wait for a lock to change. Its idle workers and its listeners of jobs each have as many. */
  maxObservers: 10_000,
  /** Concurrent requests per node, including waiting ones. */
  maxPendingRequests: 150_000,
  /** Uncommitted bytes per group. A tenth is reserved for keepalive, release, cancel and time entries (rule R9). */
  maxUncommittedBytes: 64 * 1024 * 1024,
  /** One proposal, in bytes. */
  maxProposalBytes: 2304 * 1024,
  /** Entries of one append message, in bytes. */
  maxAppendBytes: 512 * 1024,
  /** How long a leader may be silent before a node takes back a forwarded write that is late, or could become so, in ms. */
  recallSilenceMs: 250,
  maxRecallSilenceMs: 750,
  /** Append messages sent to one follower and not yet answered. */
  maxInflightAppends: 256,
  /** Log entries that a group keeps in memory, in bytes; older ones are read back from the log. */
  maxLogCacheBytes: 16 * 1024 * 1024,
  /** Entries between comparisons of state hashes. Must be equal on all replicas (rule R8). */
  stateHashEvery: 1_000,
  /** State hashes kept per replica of a group, and sent to a replica when it connects. */
  maxStateHashes: 16,
  /** One snapshot chunk, in bytes. Heartbeats and appends are sent between chunks (rule D10). */
  maxSnapshotChunkBytes: 256 * 1024,
  /** Bytes of a snapshot sent to one follower and not yet durable there. */
  maxSnapshotWindowBytes: 1024 * 1024,
  /** Snapshot bytes sent per turn, approximately. */
  maxTurnChunkBytes: 512 * 1024,
  /** Snapshots are taken at multiples of this many entries, and whenever this many bytes follow the previous one. */
  snapshotEveryEntries: 100_000,
  snapshotEveryBytes: 32 * 1024 * 1024,
  /** A state of this many records takes half as many snapshots, and one of twice as many a quarter. */
  largeStateRecords: 50_000,
  /**
   * The changes of state, in all groups of a node together, after which it asks for a snapshot (rule D11). A new process
   * replays them in a few seconds of processor time. From twice as many that no snapshot covers, it slows the writers down.
   */
  maxReplayWork: 500_000,
  /** The longest that a node holds writes back at a time for another's snapshot, in ms. */
  maxWritePauseMs: 1_500,
  /** The segments of the log that a group may keep on disk before the node asks for its snapshot. */
  maxHeldSegments: 32,
  /** The pages of a shard's checkpoints that a start verifies, in bytes. It verifies the others while it serves. */
  maxStartVerifiedBytes: 16 * 1024 * 1024,
  /** The largest state, apart from jobs, that the loop encodes itself (rule D10). */
  maxCaptureRecords: 3_000,
  maxCaptureBytes: 8 * 1024 * 1024,
  /** The time between two replicas' starts of the same snapshot. */
  maxSnapshotSlotMs: 3_000,
  /** Entries and bytes covered by a snapshot that stay in the log for slightly lagging followers. */
  maxTrailingEntries: 10_000,
  maxTrailingBytes: 32 * 1024 * 1024,
  /** Entries covered by a snapshot that stay in the log while a responsive follower needs them. */
  maxHeldEntries: 2_000_000,
  /** One frame between peers, in bytes. */
  maxFrameBytes: 8 * 1024 * 1024,
  /** Bytes buffered for one peer before frames to it are dropped. */
  maxPeerBufferBytes: 32 * 1024 * 1024,
  /** One handshake frame, in bytes. Bounds the memory that an unidentified connection can use. */
  maxHandshakeBytes: 4096,
  /** Incoming peer connections that are still handshaking. A further one displaces one of the busiest address. */
  maxPendingHandshakes: 64,
  /** Bytes that an incoming peer connection may send before its certificate is verified. */
  maxTlsHandshakeBytes: 32 * 1024,
  /** Addresses that the peer port remembers as those of peers. Any other address is a stranger's. */
  maxFamiliarAddresses: 64,
  /** TLS handshakes per second on the peer port, from one stranger and from all strangers. */
  maxTlsHandshakesPerStranger: 8,
  maxStrangerTlsHandshakes: 64,
  /** Pairs of reason and peer whose refusals have their own back-off in the log. Further peers share one per reason. */
  maxLoggedRefusals: 32,
  /** Log sync durations kept for the median that nodes compare. */
  maxSyncSamples: 64,
  /**
   * Nodes per cluster and replicas per group, including learners. A replaced node leaves before its successor joins.
   */
  maxNodes: 7,
  maxReplicas: 7,
  /** Requests that a node is passing on to other members because of `Mufakat-Relay-To`. */
  maxRelayedRequests: 32,
  /** How long a node waits for the answer to a relayed read. */
  maxRelayedReadMs: 8_000,
  /** How long it waits for a relayed change of the validators, whose own timeout is 20 s. */
  maxRelayedChangeMs: 21_000,
  /** Groups per cluster, excluding the control group. */
  maxShards: 64,
  /** The dashboard: events in a node's timeline, rows of an overview, and how long readers share a sample. */
  maxTimelineEvents: 500,
  overviewRows: 50,
  sampleMs: 500,
  /** The charts' history: its length, the time between samples, the longest span that is no gap, and its queues. */
  historyMs: 900_000,
  historyStepMs: 5_000,
  maxHistorySpanMs: 7_500,
  maxHistoryQueues: 200,
  /** Members of a hash ring, and the weight of one member. */
  maxRingMembers: 64,
  maxRingWeight: 64,
  /** Replicas that a node connects to: members of its configurations, and nodes that may have joined since. */
  maxKnownReplicas: 28,
  /** Bearer tokens, including expired ones, and those ever adopted from access files. */
  maxAccessTokens: 1000,
  maxAdoptedTokens: 1000,
  /** The grants of one token, and one grant and its label in bytes. A token must fit one element of a snapshot. */
  maxTokenGrants: 32,
  maxGrantBytes: 160,
  maxTokenLabelBytes: 64,
  maxTokenLifeMs: 3650 * 86_400_000,
  /** The highest rate limit of a token, in requests per second. */
  maxTokenRate: 1_000_000,
  /** Requests with an unknown token that wait for a read barrier. */
  maxTokenLookups: 1000,
  /** The bodies that are arriving under one SQS key id before their signatures can be checked, in bytes. */
  maxUnverifiedBytes: 64 * 1024 * 1024,
  /** How far the time of an SQS signature may be from the node's, in ms. */
  maxSignatureAgeMs: 900_000,
  /** Such requests per second from one address, and its requests for the dashboard or API pages without a token. */
  maxAddressLookups: 50,
  maxAddressPageRequests: 50,
  /** Addresses that each of these rates tells apart in one second. */
  maxRatedAddresses: 1_024,
  /** HTTP sockets that stay open after a request without a valid token, per address and in all. */
  maxAddressSockets: 64,
  maxTokenlessSockets: 1_024,
  /** Connections whose required token is not accepted yet. A further one displaces one of the busiest address. */
  maxGreetingConnections: 512,
  /**
   * One token's requests under way on a node, and its further renewals and releases (rule R9). The first must stay below
   * `maxLedgerRequests` and `maxObservers`, and the sum below the unreserved part of `maxOutstandingOperations`.
   */
  maxTokenRequests: 7_500,
  reservedTokenRequests: 2_500,
  /** One token's connections to a node, and the bytes of requests that they hold back together. */
  maxTokenConnections: 10_000,
  maxTokenHeldBackBytes: 64 * 1024 * 1024,
  /** How long a node trusts its tokens without contact with a leader. */
  maxTokenStalenessMs: 10_000,
  /** How long a revocation waits for the confirmations of connected nodes. */
  revocationWaitMs: 3_000,
  /** How long `cluster remove --wait` keeps trying. */
  maxRemovalWaitMs: 3_600_000,
  /** How long a failed `restore -` keeps discarding its input, and how long it waits for the next part of it. */
  maxDrainMs: 30_000,
  maxDrainSilenceMs: 2_000,
  /** The highest `--timeout` of `status --wait-for`. */
  maxStatusWaitMs: 24 * 3_600_000,
  /** The highest `--stop-wait`. */
  maxStopWaitMs: 30 * 24 * 3_600_000,
  /** A node that waits to stop counts a peer as down, or a group as leaderless, once that has lasted this long. */
  stopStallMs: 30_000,
  /** The id of a node, and a host in an address, in bytes. */
  maxNodeIdBytes: 64,
  maxHostBytes: 253,
  /** The size at which the audit log starts a new file, and the files that it keeps. */
  auditFileBytes: 4 * 1024 * 1024,
  maxAuditFiles: 32,
  /** Audit events that wait in memory while the log cannot be written. */
  maxPendingAuditEvents: 1_024,
  /** Separate sums in one minute's denials. */
  maxAuditDenialSums: 16,
  /** Findings that `audit verify` lists. */
  maxAuditFindings: 100,
} as const;

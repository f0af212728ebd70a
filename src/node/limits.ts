/** The limits that only the executable applies. Those of the core and the API are in `src/core/kernel/limits.ts`. */
export const nodeLimits = {
  /** The `AWSTraceHeader` that a message takes from a request header, in bytes. */
  maxTraceHeaderBytes: 1024,
  /** How long a redrive from a dead-letter queue waits for its messages to arrive. */
  maxMoveWaitMs: 4_000,
  /** The ends of jobs whose positions among their queues' events a node remembers. */
  maxIndexedJobEnds: 100_000,
  /** A settings, ledger key or genesis file, in bytes. */
  maxSettingsFileBytes: 64 * 1024,
  /** A file of CA certificates, in bytes. The bundle of an operating system has a few hundred KiB. */
  maxCaFileBytes: 4 * 1024 * 1024,

  /** The most edges of the wait-for cycle that a deadlock error shows. Must be even. */
  maxShownWaits: 100,

  /**
   * The most messages, for each queue that pushes to an endpoint, for which a node remembers the last request that went
   * unanswered.
   */
  maxPushTroubled: 10_000,
  /** The push requests that one node has open to all endpoints together, and the bytes of their bodies. */
  maxPushRequests: 4_096,
  maxPushBytes: 64 * 1024 * 1024,
  /**
   * The bytes that a node reads of a push endpoint's reply. A failure's reason quotes the start of the reply, so the
   * node must read enough to recognize and mask the longest secret, even if it begins at the end of that quote.
   */
  maxPushReplyBytes: 16 * 1024,
  /** How long a stopping node waits for its open requests to endpoints, in ms. */
  maxPushStopMs: 2_000,
  /** How long Redis keeps the counters of an empty, unconfigured queue after its last message. */
  idleQueueKeepMs: 86_400_000,
  /**
   * For this long after Redis has started without loading any data, it counts as empty even if it has keys, because
   * other programs may have written them since.
   */
  redisRestartMs: 60_000,

  /** The lifetime of an origin's value that has no expiry, and the longest that `Last-Modified` gives one, in ms. */
  originTtlMs: 120_000,
  maxHeuristicTtlMs: 86_400_000,
  /** How long the cache may remember that its origin has no value, in ms. */
  maxAbsentTtlMs: 60_000,
  /** How many keys a node remembers an origin failure for. A read of any other key waits for the origin. */
  maxFailingKeys: 10_000,
  /** The content type of a cached value, in bytes. */
  maxContentTypeBytes: 256,
  /**
   * How many recent reads of entries in cache namespaces a node remembers. A read counts as a hit at first, and is
   * recounted as a miss if the client then finds the entry outdated.
   */
  maxRecentEntryReads: 16_384,
  /** The size of a cache origin file and of a seed file, and the keys in either. */
  maxOriginFileBytes: 16 * 1024 * 1024,
  maxSeedFileBytes: 64 * 1024 * 1024,
  maxFileKeys: 1_000_000,
  /** Cached keys that the metrics show as JSON, the most recently used first. */
  maxShownLines: 128,

  /**
   * How long a backup may pause writes to get a consistent snapshot of all groups, in ms (rule M3). The longer pause
   * applies after attempts with the shorter one have failed.
   */
  backupPauseMs: 200,
  maxBackupPauseMs: 800,
  /**
   * How long the leaders may take to confirm a backup's snapshot point, and how long a backup keeps trying to get a
   * confirmed one, in ms.
   */
  backupConfirmMs: 2_000,
  maxBackupAttemptsMs: 10_000,
  /** How long a node keeps a snapshot for another node's backup without hearing from that node, in ms. */
  backupKeepMs: 10_000,
  /**
   * How long a backup waits for the other nodes to report which ledger they hold, and how long it waits for this node's
   * ledger to catch up, in ms.
   */
  backupLedgerMs: 2_000,
  /** How long the removal of a running node waits for another node to copy the leaving node's ledger entries, in ms. */
  ledgerHandOverMs: 5_000,
  /** The room that the dry run of a recovery sets aside for the new log: its first segment and two spare ones. */
  recoveryLogBytes: 48 * 1024 * 1024,
  /** How long the download of an earlier ledger still counts as running after its last piece has arrived, in ms. */
  pastLedgerSilenceMs: 5_000,
  /**
   * How long the first ledger submits wait for the node to download the closed ledgers that the present one continues,
   * in ms.
   */
  pastLedgerWaitMs: 3_000,
  /**
   * A majority of Redis sentinels may name an older primary because they missed a failover. The node follows them only
   * after the promoted primary has been unreachable for this long, in ms.
   */
  lostPrimaryMs: 30_000,
  /**
   * After switching Redis primaries without a failover, a node checks whether the old one still acts as a second
   * primary. It stops checking once the old one has been unreachable for this long, in ms.
   */
  abandonedPrimaryMs: 3_600_000,
  /** Nodes whose audit logs one backup may hold. */
  maxBackupAuditLogs: 64,
  /** A JSON file with a proof, or with a batch and its proof. Several times the largest batch. */
  maxProofBytes: 64 * 1024 * 1024,
  /** The most messages from one ledger replica that may await signature verification. Further messages are dropped. */
  maxUncheckedMessages: 1_024,
  /** Signatures verified on the main thread per turn, at 0.1 ms each (rule D10). */
  maxChecksPerTurn: 40,
  /** The most ledger requests that may wait at one node to be ordered, or for their result. */
  maxLedgerRequests: 8_192,

  /** The memory for rate-limit counters on one node, in bytes. A counter with a short key takes about 250. */
  maxRateLimitBytes: 32 * 1024 * 1024,
  /** How long a node waits for a rate-limit decision from the key's home, the node that keeps its counter, in ms. */
  maxRateLimitWaitMs: 2_000,

  /** WebSocket connections per node. */
  maxConnections: 20_000,
  /**
   * The records (holds, waiters, sessions and remembered results) that locks may still add while memory or disk space
   * is short.
   */
  reservedLockRecords: 50_000,
  /** The bytes of its newest events that a job queue keeps while disk space is short. */
  keptEventBytes: 1024 * 1024,
  /**
   * The file descriptors that waiting HTTP requests must leave free, but at most a quarter of the process's limit. New
   * WebSockets must leave half as many free.
   */
  spareDescriptors: 1_024,
  /** A connection's first frame, in bytes, and the time allowed for it, in ms. */
  maxHelloBytes: 4096,
  helloTimeoutMs: 5_000,
  /**
   * A WebSocket frame that batches several replies, in UTF-16 code units. Even at three bytes per unit, it stays under
   * the 1 MiB that many WebSocket libraries accept.
   */
  maxReplyFrameLength: 256 * 1024,
  /** Unanswered requests per connection. A tenth is reserved for renewals and releases (rule R9). */
  maxConnectionRequests: 20_000,
  /**
   * The bytes of requests that a node leaves unprocessed while their client does not read its replies, and how long
   * that client may stall, in ms.
   */
  maxHeldBackBytes: 16 * 1024 * 1024,
  maxStallMs: 10_000,
  /**
   * The idle time after which TCP sends keepalive probes on the connection of a push or a backup. The NATs of common
   * clouds drop a connection that is idle for four minutes. Bun closes the connection if ten probes, a second apart,
   * get no answer.
   */
  tcpKeepAliveMs: 60_000,
  /**
   * After a certificate renewal, the client port's old listener stays open for its existing connections. If there are
   * more old listeners than this, the oldest is closed and its clients must reconnect.
   */
  maxRetiredListeners: 8,

  /** The smallest memory budget with which a node works under load. A smaller one causes a warning. */
  minMemoryBytes: 256 * 1024 * 1024,
  /**
   * The disk space that a node reserves for the log entries that consumers write while they drain a backlog. It comes
   * on top of the space for the node's next checkpoints (rule D12).
   */
  drainReserveBytes: 128 * 1024 * 1024,
  /** The size below which memory pressure does not shrink the cache. */
  minCacheBytes: 4 * 1024 * 1024,
  /** The recently used pages of stores that a node keeps in memory, if a sixteenth of its budget is not less. */
  maxPageCacheBytes: 512 * 1024 * 1024,
  /** A request of at most this many bytes does not wait behind large ones for memory. */
  smallRequestBytes: 4096,
  /**
   * How long an HTTP request waits for memory, and how long a node may hold back a WebSocket's requests at a time to
   * slow the client down, in ms.
   */
  maxIntakeWaitMs: 5_000,
  maxPauseMs: 2_000,
  /** A body that has been arriving for this long is refused if another request needs its memory, in ms. */
  slowUploadMs: 5_000,

  /** Operations that one node has proposed to one Raft group and not yet seen applied. */
  maxOutstandingOperations: 16_384,
  /**
   * Requests on one node that wait for a lock to change. The same limit applies separately to idle job workers and to
   * job listeners.
   */
  maxObservers: 10_000,
  /** The most concurrent searches of jobs or messages on one node. They take turns to run. */
  maxSearches: 256,
  /** How long one search request runs, in ms. Its reply then has a cursor from which to continue. */
  maxSearchMs: 1_000,
  /** Concurrent requests per node, including waiting ones. */
  maxPendingRequests: 150_000,
  /** One proposal, in bytes. */
  maxProposalBytes: 2304 * 1024,
  /**
   * How long a leader may be silent before a node takes back a write that it has forwarded there, in ms. The shorter
   * time applies if the client may already have given up and written again. The longer one applies to a write whose
   * client could still do so.
   */
  recallSilenceMs: 250,
  maxRecallSilenceMs: 750,
  /** Log entries that a group keeps in memory, in bytes; older ones are read back from the log. */
  maxLogCacheBytes: 16 * 1024 * 1024,
  /** Entries between comparisons of state hashes. Must be equal on all replicas (rule R8). */
  stateHashEvery: 1_000,
  /** State hashes kept per replica of a group, and sent to a replica when it connects. */
  maxStateHashes: 16,
  /** Snapshot bytes sent per turn, approximately. */
  maxTurnChunkBytes: 512 * 1024,
  /** Snapshots are taken at multiples of this many entries, and whenever this many bytes follow the previous one. */
  snapshotEveryEntries: 100_000,
  snapshotEveryBytes: 32 * 1024 * 1024,
  /** A group with this many records takes snapshots half as often, and one with twice as many a quarter as often. */
  largeStateRecords: 50_000,
  /**
   * The state changes, summed over a node's groups, after which the node requests a snapshot (rule D11). A restart
   * replays that many in a few seconds of processor time. Once twice as many are not covered by a snapshot, the node
   * slows writers down.
   */
  maxReplayWork: 500_000,
  /** The longest single pause of writes that a node makes so that another node can finish a snapshot, in ms. */
  maxWritePauseMs: 1_500,
  /** The segments of the log that a group may keep on disk before the node asks for its snapshot. */
  maxHeldSegments: 32,
  /**
   * The largest state, in records and in bytes and not counting jobs, whose snapshot is encoded on the event loop
   * (rule D10).
   */
  maxCaptureRecords: 3_000,
  maxCaptureBytes: 8 * 1024 * 1024,
  /** Replicas build the same snapshot one after another. This is the longest time between two starts, in ms. */
  maxSnapshotSlotMs: 3_000,
  /** Bytes buffered for one peer before frames to it are dropped. */
  maxPeerBufferBytes: 32 * 1024 * 1024,
  /** One handshake frame, in bytes. Bounds the memory that an unidentified connection can use. */
  maxHandshakeBytes: 4096,
  /**
   * Incoming peer connections that are still handshaking. At the limit, a new one evicts a connection of the address
   * that has the most.
   */
  maxPendingHandshakes: 64,
  /** Bytes that an incoming peer connection may send before its certificate is verified. */
  maxTlsHandshakeBytes: 32 * 1024,
  /** Addresses that the peer port remembers as belonging to peers. Any other address counts as a *stranger*. */
  maxFamiliarAddresses: 64,
  /**
   * TLS handshakes per second on the peer port, from one address that is not known as a peer's, and from all such
   * addresses.
   */
  maxTlsHandshakesPerStranger: 8,
  maxStrangerTlsHandshakes: 64,
  /**
   * Logging of refused peer connections backs off separately for this many pairs of reason and peer. Further peers
   * share one back-off per reason.
   */
  maxLoggedRefusals: 32,
  /** The recent durations of log syncs that a node keeps. Nodes compare their medians to detect a slow disk. */
  maxSyncSamples: 64,
  /** Requests that a node is passing on to other members because of `Mufakat-Relay-To`. */
  maxRelayedRequests: 32,
  /** How long a node waits for the answer to a relayed read. */
  maxRelayedReadMs: 8_000,
  /** How long a node waits for a relayed change of the ledger's validators. That operation times out after 20 s. */
  maxRelayedChangeMs: 21_000,
  /** Replicas that a node connects to: members of its configurations, and nodes that may have joined since. */
  maxKnownReplicas: 28,
  /**
   * Requests with an unknown access token that wait for this node to catch up with the leader, in case the token is
   * new.
   */
  maxTokenLookups: 1000,
  /**
   * The bytes of request bodies that may be arriving for one SQS access key id. A signature covers the body, so these
   * requests are not authenticated yet.
   */
  maxUnverifiedBytes: 64 * 1024 * 1024,
  /** How far the time of an SQS signature may be from the node's, in ms. */
  maxSignatureAgeMs: 900_000,
  /**
   * The requests per second that one address may send with an unknown token, and that it may send without a token to
   * the dashboard or the API pages.
   */
  maxAddressLookups: 50,
  maxAddressPageRequests: 50,
  /**
   * How many addresses `maxAddressLookups` and `maxAddressPageRequests` count separately in a second. Further addresses
   * share one counter.
   */
  maxRatedAddresses: 1_024,
  /** HTTP sockets that stay open after a request without a valid token, per address and in all. */
  maxAddressSockets: 64,
  maxTokenlessSockets: 1_024,
  /**
   * WebSockets that need a token and have not had one accepted yet. At the limit, a new one evicts a connection of the
   * address that has the most.
   */
  maxGreetingConnections: 512,
  /** How long a node trusts its copy of the access tokens without contact with a leader. */
  maxTokenStalenessMs: 10_000,
  /** How long a revocation waits for the confirmations of connected nodes. */
  revocationWaitMs: 3_000,
  /** The most encryption keys in a file given to `--recipients` or `--identity`, and the size of that file. */
  maxAgeKeys: 16,
  maxAgeKeyFileBytes: 256 * 1024,
  /** How long `cluster remove --wait` keeps trying, and `cluster replicas --wait` waits. */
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
  /** The size at which the audit log starts a new file, and the files that it keeps. */
  auditFileBytes: 4 * 1024 * 1024,
  maxAuditFiles: 32,
  /** Audit events that wait in memory while the log cannot be written. */
  maxPendingAuditEvents: 1_024,
  /**
   * The audit log sums up each minute's denials by token, address, operation and reason. This is the most separate sums
   * in a minute.
   */
  maxAuditDenialSums: 16,
  /** Findings that `audit verify` lists. */
  maxAuditFindings: 100,
} as const;

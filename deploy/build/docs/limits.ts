import { libraryLimits } from "../../../src/library/limits.ts";
import { peerTimings } from "../../../src/node/io/peer/options.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { CLIENT_LIMITS } from "../../../src/node/server/plumbing/telemetry/http-statistics.ts";
import { code, generatedFrom, table } from "./markdown.ts";

const values = { ...limits, ...nodeLimits, ...libraryLimits, handshakeTimeoutMs: peerTimings.handshakeTimeoutMs };
type Name = keyof typeof values;
/** A row says what a limit applies to and what happens beyond it. It names a metric only if the usual one does not apply. */
type Row = readonly [what: string, beyond: string, metric?: string];
type Rows = Partial<Readonly<Record<Name, Row>>>;

const INVALID = "400 `bad_request`";
const TOO_LARGE = "413 `too_large`";
const REFUSED = "429 `limit`";
const THROWS = "the call throws";
const CUT = "the rest is omitted";
const OVERLOADED = 'mufakat_peer_refusals_total{reason="overloaded"}';

/** The limits that a user can meet. The others only shape the work inside a node. */
export const documentedLimits: Readonly<Record<string, Rows>> = {
  Requests: {
    maxBodyBytes: [
      "a request body, and therefore a message or a cached value",
      `${TOO_LARGE}; above 16 MiB without a JSON body`,
    ],
    maxSqsRequestBytes: ["the body of an SQS request", "400 `InvalidParameterValue`"],
    maxOpenMoves: [
      "batches of messages that a shard moves to other queues at once",
      "further moves wait, or get 429 `limit`",
    ],
    maxMoveTasks: ["listed message move tasks of an SQS queue", "the oldest are dropped"],
    maxMoveSources: ["queues to which one move task returns messages", "the task is refused"],
    maxSqsBatchEntries: ["entries of an SQS batch", "400 `TooManyEntriesInBatchRequest`"],
    maxNameBytes: ["the name of a lock, queue or resource, or a cache key", INVALID],
    maxJsonDepth: ["levels of nesting in JSON", INVALID],
    maxJsonFields: ["fields of one JSON object", INVALID],
    maxRequestFields: ["top-level fields of a request", INVALID],
    maxWaitMs: ["one wait for a lock, permits or a message", `${INVALID}; the client waits in steps`],
    maxIdempotencyKeyBytes: ["an `Idempotency-Key`", INVALID],
    maxIdempotencyKeys: ["remembered idempotency keys", `${REFUSED} for new keys`],
    maxKeptReplyBytes: ["the replies that the locks, or one shard, remember for keys", `${REFUSED} for new keys`],
    idempotencyKeyKeepMs: ["how long a key is remembered", "a retry executes again"],
    unheardGrantKeepMs: ["how long a grant waits for the retry of a client that disconnected", "the grant is released"],
    maxSearchTextBytes: ["a text or value that a search looks for", INVALID],
    maxSearchMs: ["how long one request searches", "the reply says where to continue"],
    maxSearches: ["requests that search on one node at once", REFUSED],
    maxRetryMs: ["the timeout of one call", "`bad_request`"],
    maxClientNameBytes: ["the name of a client or a worker", INVALID],
  },
  Locks: {
    maxOwnerBytes: ["an `owner`", INVALID],
    maxValueBytes: ["a holder's value", INVALID],
    minTtlMs: ["the shortest lease", INVALID],
    maxTtlMs: ["the longest lease", INVALID],
    maxLocksPerRequest: ["locks in one request", INVALID],
    maxCheckedHolds: ["`locks`, and `semaphores`, in one renewal of a session", INVALID],
    maxPermits: ["permits of a semaphore", INVALID],
    maxLocks: ["locks and semaphores in use", REFUSED],
    maxHolds: ["held locks and permits", REFUSED],
    maxWaitersPerLock: ["waiters for one name", REFUSED],
    maxWaiters: ["waiters for all names", REFUSED],
    waiterGraceMs: ["how long a waiter keeps its position after its connection breaks", "it leaves the queue"],
    maxSessions: ["open sessions", REFUSED],
    maxFences: ["resources with a fence, which never expires", REFUSED],
    maxObservers: [
      "requests on one node that wait for a lock to change, and likewise for a topic's event, a store's change or a job",
      REFUSED,
    ],
    maxShownHolders: ["entries of `holders` and `queue` in a reply", "the oldest are shown"],
    maxListedNames: ["entries of `owners` and `waiters` in a reply", CUT],
    maxShownWaits: ["waits in a deadlock's `cycle`", "the middle is omitted"],
  },
  Queues: {
    maxPublishMessages: ["messages in one publish", INVALID],
    maxReceiveMessages: ["messages in one receive, and `ack_tokens` in one request", INVALID],
    maxReceiveBytes: ["bodies in one receive", "the reply takes no further message"],
    maxDelayMs: ["`delay`", INVALID],
    maxExpiresMs: ["`expires`", INVALID],
    minVisibilityMs: ["the shortest `visibility`", INVALID],
    maxVisibilityMs: ["the longest `visibility`", INVALID],
    maxPriority: ["`priority`", INVALID],
    maxGroupKeyBytes: ["`group`", INVALID],
    maxDedupeIdBytes: ["`dedupe_id`", INVALID],
    maxReasonBytes: ["the `reason` of a nack", "the string is truncated"],
    maxDeliveries: ["`max_deliveries`", INVALID],
    maxBackoffMs: ["`backoff` and `max_backoff`", INVALID],
    maxDedupeWindowMs: ["`dedupe_window`", INVALID],
    maxRate: ["`rate_limit`", INVALID],
    maxRateIntervalMs: ["`rate_interval`", INVALID],
    maxInFlight: ["messages in flight per queue, and `max_in_flight`", "the queue behaves as if empty"],
    maxSchedulesPerQueue: ["schedules per queue", REFUSED],
    maxQueueRecordBytes: ["the SQS attributes and tags of a queue", INVALID],
    minScheduleIntervalMs: ["the shortest interval of a schedule", INVALID],
    maxScheduleIntervalMs: ["the longest interval of a schedule", INVALID],
    maxCronBytes: ["a cron expression", INVALID],
    maxZoneBytes: ["the name of a time zone", INVALID],
    maxQueues: ["queues per shard", REFUSED],
    maxMessages: ["messages per shard", REFUSED],
    maxQueuedBytes: ["bodies per shard", REFUSED],
    maxReceivers: ["waiting receives per shard", REFUSED],
    maxDedupeIds: ["remembered dedupe ids per shard, of queues and likewise of topics", REFUSED],
    maxRequestClients: ["clients with request ids per shard, and likewise subscriptions", REFUSED],
    requestClientKeepMs: ["how long a shard remembers an inactive client", "a retry executes again"],
    maxRequestWindow: ["the distance between the `SEQUENCE` and the `FLOOR` of a request id", REFUSED],
    maxRequestResults: ["remembered results per shard", REFUSED],
    idleQueueKeepMs: ["how long Redis keeps an empty queue without settings", "its counters restart"],
    maxWorkerMessages: [
      "a worker's `concurrency`, times the `size` of its batches, plus `prefetch`",
      "the client throws `bad_request`",
    ],
    maxBatchWaitMs: [
      "`waitMs` of `workBatch`, and `batch.timeout` of `batchWorker`",
      "the client throws `bad_request`",
    ],
    drainConfirmMs: ["the wait of a short `drain` for its last acks", "their messages may be delivered again"],
    workerReportMs: ["the time between a worker's reports", "the client sends one"],
    workerKeepMs: ["how long a queue lists a worker that has stopped reporting", "it leaves the list"],
    maxListedWorkers: ["listed workers per queue", "the reply says `truncated`"],
    maxTimeSeriesQueues: ["message queues, and job queues, with 24 hours of history", "those last by name have none"],
    maxUnconfirmedMessages: ["messages that one client is still publishing", "the client throws `limit`"],
    maxUnconfirmedBytes: ["the total size of those messages", "the client throws `limit`"],
  },
  Push: {
    maxPushes: ["queues with a webhook, per shard", REFUSED],
    maxPushUrlBytes: ["a webhook's URL", INVALID],
    maxPushHeaders: ["fixed headers", INVALID],
    maxPushHeaderBytes: ["their names and values together", INVALID],
    maxPushConcurrency: ["`concurrency`", INVALID],
    minPushTimeoutMs: ["the shortest request timeout", INVALID],
    maxPushTimeoutMs: ["the longest request timeout", INVALID],
    maxPushStartMs: ["the time to connect to a webhook", "the webhook counts as down"],
    maxPushPauseMs: ["the wait for `Retry-After`", "the webhook is probed"],
    maxFreeMisses: ["`freeMisses`", INVALID],
    maxPushTroubled: ["messages per webhook whose last request a node remembers", "the oldest is forgotten"],
    maxPushRequests: [
      "a node's concurrent webhook requests; a queue gets no more slots than remain free",
      "messages wait",
    ],
    maxPushBytes: ["the bodies of those requests", "messages wait"],
    maxPushReplyBytes: [
      "the part of a response body that a node reads",
      "the connection is closed, and the status counts",
    ],
    maxPushAgeMs: ["the age of a request that `pushed` accepts", "401"],
  },
  Topics: {
    maxEventBytes: ["an event's data", TOO_LARGE],
    maxEventKeyBytes: ["an event's key", INVALID],
    maxKeyFilters: ["keys and prefixes of a listener or a subscription", INVALID],
    minTopicRetentionMs: ["the shortest `retention`", INVALID],
    maxTopicRetentionMs: ["the longest `retention`", INVALID],
    minTopicBytes: ["the smallest `max_bytes`", INVALID],
    maxTopicBytes: ["the largest `max_bytes`", INVALID],
    maxEventPageBytes: ["events in one read", "the reply takes no further event"],
    maxTopics: ["topics per shard", REFUSED],
    maxShardTopicBytes: ["kept events per shard", REFUSED],
    maxTopicBatches: ["publish requests whose events are kept, per shard", REFUSED],
    maxSubscriptionsPerTopic: ["queues subscribed to one topic", REFUSED],
    maxSubscriptionsPerQueue: ["topics to which one queue is subscribed", REFUSED],
    maxShardSubscriptions: ["subscriptions per shard", REFUSED],
    maxRecoveredPackets: ["the missed packets of a returning Socket.IO client", "it gets a new session"],
    maxFilterChanges: ["changes of a subscription's keys while its queue is behind", REFUSED],
  },
  Stores: {
    maxStoreKeyBytes: ["a key", INVALID],
    maxStoreTtlMs: ["a key's `ttl`, or a `dedupe_window`", INVALID],
    maxTransactionOperations: ["operations of a transaction", INVALID],
    maxTransactionBytes: ["keys, values, messages, events and jobs of one write or transaction", TOO_LARGE],
    maxStoreBatchOperations: ["operations of all transactions in a batch", INVALID],
    maxStoreReadKeys: ["keys in one read, or in one page of a listing", INVALID],
    maxStoreReadBytes: ["values in one read", REFUSED],
    maxStores: ["stores per shard", REFUSED],
    maxShardStoreKeys: ["keys and dedupe ids per shard", REFUSED],
    maxShardStoreBytes: ["keys, values and waiting effects per shard", REFUSED],
    maxLanes: ["pairs of a store and a target with waiting effects, per shard", REFUSED],
    maxLaneBytes: ["a store's waiting effects for one target; `blockedTarget` if the target refuses them", REFUSED],
    maxStoreFeedBytes: [
      "the latest changes that a node keeps for listeners, per shard",
      "a listener that lags lists its keys again",
    ],
  },
  "Rate limits": {
    maxRateLimitCost: ["`limit`", INVALID],
    maxRateLimitWindowMs: ["the window", INVALID],
    maxOwnRateLimitBytes: [
      "a middleware's local counters while the cluster is unavailable",
      "the least recently used are evicted",
    ],
    maxRateLimitBytes: [
      "the counters on one node",
      "the least recently used are evicted",
      "mufakat_rate_limit_evictions_total",
    ],
  },
  "Hono's idempotency keys": {
    maxVisitorKeyLength: ["the characters of a key", "400"],
    maxReplayedBytes: ["a response's body", "a retry gets 410"],
    maxRecordingMs: ["streaming a response, and then trying to store it", "a retry gets 410, or runs the route again"],
  },
  Jobs: {
    maxJobBytes: ["a job's name, data and options, or its return value", THROWS],
    maxJobNoteBytes: [
      "progress, a log row, or a failure",
      `${THROWS}; a failure's reason is truncated, and its stack trace omitted`,
    ],
    maxJobIdBytes: ["a job's id or deduplication id", THROWS],
    maxFlowJobs: ["jobs in one batch or flow over HTTP", INVALID],
    maxFlowDepth: ["levels of a flow over HTTP", INVALID],
    maxClaimedJobs: ["jobs in one claim over HTTP", INVALID],
    maxCompletedJobs: ["jobs that one request over HTTP completes", INVALID],
    maxJobDelayMs: ["a delay, backoff, retention or interval over HTTP", INVALID],
    maxLargeFlowJobs: ["jobs in one flow", THROWS],
    maxLargeFlowBytes: ["the total size of one flow", THROWS],
    maxJobRequestBytes: ["the job commands of one request", "the client sends several requests"],
    maxBatchJobs: ["`batch.size` of `batchWorker`", THROWS],
    maxBatchRefillMs: ["the wait of a partial batch for jobs that are being fetched", "the batch starts"],
    maxJobChildren: ["children of a job", THROWS],
    maxJobLogRows: ["log rows of a job", THROWS],
    maxJobs: ["jobs per shard, including finished ones", THROWS],
    maxKeptJobBytes: ["the total size of a shard's jobs", THROWS],
    maxJobRecords: ["log rows, children, deduplication ids, schedulers and groups per shard", THROWS],
    maxLargestQueues: ["queues that `mufakat status` names as the largest", "the smaller ones are omitted"],
    maxInspected: [
      "queues, topics or stores of one kind whose cause the dashboard and `mufakat status` read",
      "the less urgent ones are named without it",
    ],
    maxObstacles: ["refusals, or queues with blocked groups, that a node reports", "the others are omitted"],
    maxJobQueues: ["job queues per shard", THROWS],
    maxJobSchedulers: ["schedulers per job queue", THROWS],
    maxJobMetaFields: ["metadata fields of a job queue", THROWS],
    maxJobClients: ["listed workers and listeners of a job queue", CUT],
    maxShardEventBytes: ["the events of all job queues of a shard", "`maxJobEventBytes` applies to each queue"],
    maxJobEventBytes: ["the events of one job queue on a shard that is over that limit", "the oldest are dropped"],
    maxJobMetricsPoints: ["`maxDataPoints`", CUT],
  },
  Cache: {
    minCacheTtlMs: ["the shortest `ttl`", INVALID],
    maxCacheTtlMs: ["the longest `ttl`", INVALID],
    maxContentTypeBytes: ["a content type", INVALID],
    maxCacheOperations: ["operations in a batch", INVALID],
    maxCacheReplyBytes: ["values in the reply to a batch", "further reads fail with `limit`"],
    maxFillMs: ["the lifetime of a fill token", INVALID],
    maxCacheNamespaceBytes: ["the name of a cache namespace", "its methods throw"],
    maxCacheTags: ["the tags of an entry, or of one invalidation", "the call throws"],
    maxRecentEntryReads: ["the tagged entries whose reads a node remembers", "an outdated one may count as a hit"],
    maxComparedFields: ["the fields of a variable that `cached()` compares", "the deepest ones are ignored"],
    maxRunningKeyvCalls: ["the reads that a Keyv store runs at once; a write counts for four", "further calls wait"],
    maxWaitingKeyvCalls: ["the calls that wait in a Keyv store", "the oldest starts, and may time out"],
    maxDroppedKeyvValues: [
      "the old values that a Keyv store deletes at once after failed writes",
      "it clears its namespace",
    ],
    maxNextEntryBytes: ["a page or other entry of Next.js", "it is not cached"],
    maxTaggedTtlMs: ["an entry of Next.js after its `revalidate`, or without one", "it is loaded again"],
    maxRetriedTags: ["the failed invalidations that a Next.js server retries", "it clears its namespace"],
    maxRememberedMarks: ["the invalidations during one render of Next.js", "its result is not cached"],
    maxBucketPaths: [
      "the revalidated paths of Next.js in each of 64 buckets",
      "new URLs in that bucket load older data once more",
    ],
    maxNearCacheBytes: ["the `maxBytes` of a near cache", "`connect` throws"],
    maxBorrowers: ["near caches on a node", "further clients read without one"],
    maxBorrowerRestMs: ["the time for which an idle near cache stays valid", "it drops its copies"],
    maxLentLines: ["distinct values of a node that near caches hold", "the oldest copies are invalidated"],
    maxLoans: ["copies of those values in all near caches", "the oldest copies are invalidated"],
    maxRecalls: [
      "invalidations in one reply, or pending for an idle near cache",
      "more replies follow; an idle near cache drops its copies",
    ],
    slowClientMs: ["the time that a slow client goes without its near cache", "it gets copies again"],
    originTtlMs: ["an origin's value without an expiry or `Last-Modified`", "it is loaded again"],
    maxHeuristicTtlMs: ["an origin's value with `Last-Modified` and no expiry", "it is loaded again"],
    maxAbsentTtlMs: ["`--cache-absent-ttl`", "exit code 78"],
    maxOriginFileBytes: ["an origin file", "the file is refused"],
    maxSeedFileBytes: ["a seed file", "the file is refused"],
    maxFileKeys: ["keys in either file", "the file is refused"],
    maxShownLines: ["cached keys in the JSON metrics", "the most recently used are shown"],
  },
  Ledger: {
    maxLedgerOperationBytes: ["an entry", TOO_LARGE],
    maxLedgerClientBytes: ["a client's name", INVALID],
    maxLedgerRequests: ["requests in flight on one node", REFUSED],
    maxClientTimestamps: ["remembered timestamps of one client", "409 `stale_timestamp` for older ones"],
    maxNodeTimestamps: ["remembered timestamps of one node's clients", "409 `stale_timestamp` for older ones"],
    maxNodeClients: ["clients whose first request came through one node", REFUSED],
    maxListedEntries: ["entries in one page", INVALID],
    maxListedBatches: ["batches in one page", INVALID],
    maxValidators: ["validators", "the genesis file is refused"],
    maxValidatorSets: ["sets of validators under one genesis", REFUSED],
    maxProofBytes: ["a file with a proof", "the file is refused"],
  },
  Connections: {
    helloTimeoutMs: ["time until a WebSocket's `hello` is accepted", "close 4408"],
    maxHelloBytes: ["data before the `hello` is accepted", "close 1009"],
    maxRequestFrameBytes: ["one WebSocket frame", "close 1009"],
    maxReplyFrameLength: ["characters in a frame of several replies", "the next reply starts a new frame"],
    maxConnectionRequests: [
      "requests in flight, a tenth of them reserved",
      `${REFUSED}; close 1009 if one frame has more`,
    ],
    maxStallMs: ["time that a reply stays unread", "close 4429"],
    maxHeldBackBytes: ["requests buffered while a reply stays unread", "close 4429"],
    connectionIdleMs: ["time without a frame or a pong", "dropped"],
  },
  "Access tokens": {
    maxAccessTokens: ["valid tokens", REFUSED],
    maxTokenGrants: ["grants of a token", INVALID],
    maxGrantBytes: ["one grant", INVALID],
    maxTokenLabelBytes: ["a label", INVALID],
    maxTokenLifeMs: ["`--expires`", INVALID],
    maxTokenRate: [
      "`--rate`, in requests per second",
      `${INVALID}; requests over a token's own rate get ${REFUSED}`,
      'mufakat_access_denials_total{reason="rate"}',
    ],
    maxTokenRequests: ["a token's requests in flight on one node", REFUSED],
    reservedTokenRequests: ["a token's additional reserved requests", REFUSED],
    maxTokenConnections: ["a token's WebSockets to one node", `${REFUSED}, then close 4429`],
    maxTokenHeldBackBytes: ["requests buffered for all of a token's WebSockets", "close 4429"],
    maxUnverifiedBytes: [
      "SQS bodies under one key id that await the check of their signatures; each counts at least 64 KiB",
      "403 `RequestThrottled`",
      'mufakat_access_denials_total{reason="unverified"}',
    ],
    maxSignatureAgeMs: [
      "the clock skew between an SQS signature and the node",
      "403 `SignatureDoesNotMatch`",
      'mufakat_access_denials_total{reason="signature"}',
    ],
    maxTokenLookups: [
      "unknown tokens that a node is checking with the leader",
      "503 `no_leader`",
      'mufakat_access_denials_total{reason="unverified"}',
    ],
    maxTokenStalenessMs: [
      "how long a node trusts its tokens without a leader",
      "503 `no_leader`, except for status and metrics",
    ],
  },
  Addresses: {
    maxAddressLookups: ["unknown tokens per second from one address", `${REFUSED} instead of 401`],
    maxAddressPageRequests: [
      "one address's requests per second for `/ui`, `/docs` and `/openapi.json` without a token",
      REFUSED,
    ],
    maxAddressSockets: [
      "one address's HTTP sockets kept open after a request without a valid token",
      "the usual reply, with `Connection: close`",
    ],
    maxTokenlessSockets: ["such sockets from all addresses", "the same"],
  },
  Nodes: {
    maxReplayWork: [
      "state changes after which a node requests a snapshot",
      "writers are throttled once a majority of nodes has twice as many",
    ],
    maxWritePauseMs: ["one pause of throttled writers", "writes resume briefly"],
    maxConnections: ["WebSocket connections", `${REFUSED} at the upgrade`],
    reservedLockRecords: [
      "growth of the locks' holds, waiters, sessions and remembered results while memory or disk space is low",
      "new locks are refused like publishes",
    ],
    keptEventBytes: ["the events of one job queue while disk space is low", "older ones are dropped after a second"],
    spareDescriptors: [
      "file descriptors that waiting HTTP requests leave free, at most a quarter of `ulimit -n`",
      `${REFUSED} for a wait on a new socket; with half as many left, also for a new WebSocket`,
    ],
    maxGreetingConnections: [
      "WebSockets whose required token is not accepted yet",
      `${REFUSED}, then close 4429, for the oldest one of the busiest address`,
    ],
    maxRelayedRequests: ["requests that one node is relaying to others", REFUSED],
    maxPendingRequests: ["requests in flight, a tenth of them reserved", REFUSED],
    maxIntakeWaitMs: ["time that a large HTTP request waits for [memory](../operating/memory.md)", REFUSED],
    maxPauseMs: [
      "time that a producer's WebSocket is throttled continuously",
      `${REFUSED} for requests that store data`,
    ],
    slowUploadMs: ["time that a large body takes to arrive, if other requests need its memory", REFUSED],
    drainReserveBytes: [
      "free disk space that is [kept for draining](../operating/troubleshoot.md#a-full-disk)",
      "507 `disk_full` for new data",
    ],
    backupPauseMs: ["the pause of writes for a backup", "writes go on, and the backup tries again"],
    maxBackupPauseMs: ["that pause after four such attempts", "the same"],
    maxBackupAttemptsMs: ["time for a backup's attempts", "`backup_failed`"],
    maxOutstandingOperations: ["changes that a node has proposed to one group and not yet applied", REFUSED],
    maxOperationWindow: ["changes proposed since the oldest unapplied one", REFUSED],
    maxProposalBytes: ["one entry of a group's log", REFUSED],
    maxUncommittedBytes: ["entries of a leader that a majority has not stored yet", REFUSED],
    maxSettingsFileBytes: ["a settings, genesis or ledger key file", "the file is refused"],
    maxCaFileBytes: ["a file of CA certificates", "the file is refused"],
    auditFileBytes: ["a file of the audit log", "a new file starts"],
    maxAuditFiles: ["files of the audit log", "the oldest is deleted"],
    maxPendingAuditEvents: [
      "audit events that wait while the log cannot be written",
      "events are dropped",
      "mufakat_audit_lost_total",
    ],
  },
  Cluster: {
    maxNodes: ["nodes", `exit code 78 for \`--peers\`; ${REFUSED} for a join`],
    maxNodeIdBytes: ["a node's id", `exit code 78, or ${INVALID}`],
    maxHostBytes: ["the host in a member's address", INVALID],
    maxShards: ["the number of a shard", INVALID],
    maxIngressNodes: ["node ids that have ever served requests", REFUSED],
    handshakeTimeoutMs: ["time for a peer's handshake", "dropped", 'mufakat_peer_refusals_total{reason="timeout"}'],
    maxTlsHandshakeBytes: [
      "data in a peer's TLS handshake",
      "dropped",
      'mufakat_peer_refusals_total{reason="tls_failed"}',
    ],
    maxTlsHandshakesPerStranger: [
      "TLS handshakes per second from one address that is not a known peer",
      "dropped",
      OVERLOADED,
    ],
    maxStrangerTlsHandshakes: ["TLS handshakes per second from all such addresses", "dropped", OVERLOADED],
    maxPendingHandshakes: [
      "handshakes in progress on the peer port",
      "a handshake from the busiest unknown address is dropped",
      OVERLOADED,
    ],
  },
};

/** Gives a value in the largest unit that divides it. The end of a limit's name tells its kind. */
export function shownValue(name: string, value: number): string {
  const bytes = { GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10, bytes: 1 };
  const times = { days: 86_400_000, h: 3_600_000, min: 60_000, s: 1_000, ms: 1 };
  const units: Record<string, number> = name.endsWith("Bytes") ? bytes : name.endsWith("Ms") ? times : {};
  // "24 h" reads better than "1 days".
  const fits = (size: number): boolean => value % size === 0 && (value > size || size === 1 || units === bytes);
  const [unit, size] = Object.entries(units).find(([, each]) => fits(each)) ?? ["", 1];
  return `${(value / size).toLocaleString("en")} ${unit}`.trimEnd();
}

function section([title, rows]: readonly [string, Rows]): string {
  const cells = Object.entries(rows).map(([name, [what, beyond, metric]]) => {
    const mark = CLIENT_LIMITS.some((counted) => counted === name) ? " †" : "";
    const counter = metric === undefined ? "" : ` (${code(metric)})`;
    return [what, shownValue(name, values[name as Name]), `${beyond}${counter}`, `${code(name)}${mark}`];
  });
  return `## ${title}\n\n${table(["what", "limit", "when exceeded", "name"], cells)}`;
}

export function limitsPage(): string {
  return `# Limits

${generatedFrom("the files limits.ts in src, and deploy/build/docs/limits.ts")}

These numbers are fixed. Only the cache's size and the memory budget are [settings](settings.md). A full cache evicts, and a value that
is larger than the whole cache gets ${REFUSED}. So do publishes, new jobs and ledger entries while a node is
[low on memory](../operating/troubleshoot.md#short-of-memory). Strings are measured in bytes of UTF-8.

A refused request has no effect, and a 429 names the limit in \`details.limit\`. The client retries if the cause is temporary. The
numbers after "close" are the close codes of a [WebSocket](connection.md). \`mufakat_limit_hits_total{limit="NAME"}\` counts the
limits marked †.

${Object.entries(documentedLimits).map(section).join("\n\n")}

## How they apply

- **You set a queue's [size limits](../guides/managing-queues.md) yourself.** Their names in a 429 are \`queueMaxMessages\` and \`queueMaxBytes\`.
- **A waiting request counts as in flight.** A fleet with more waiting workers than one token allows needs several tokens.
- **Reserved requests** are renewals, releases, acks and revocations. A client at its limit can still keep and free what it holds.
- **A request with a valid token counts against that token, not its address**, so a faulty client cannot lock out others behind the same proxy or NAT. Only a token
  that has not reached the node yet, or a connection that was displaced before its hello, needs a retry.
- **An address is the socket's IP address.** The node ignores \`X-Forwarded-For\`. If very many addresses arrive in one second, the later ones
  share one rate.
- **Without \`--tokens require\`**, the limits of tokens and addresses do not apply to clients without a token.
- **Lists are paginated.** \`/locks\` and \`/sessions\` return up to 1,000 entries, and \`wait_for_graph\` has up to 1,000 edges.

## What a node does not limit

Bun shows the node an HTTP socket only once the headers of a request are complete. Until then, Bun's own rules apply, and no metric counts them:

- It closes a new socket that has not completed its headers within 12 s, and a used one after \`--idle-timeout\`.
- It answers headers over 16 KiB with 431, and anything that is not HTTP with 400.

Nothing limits the number of new sockets or the rate of TLS handshakes on the client port, so a flood can use up the node's CPU or file
descriptors. Bun also buffers a whole frame before the node can refuse it as too large for a hello. On an untrusted network, limit the
connections per address in a firewall or [load balancer](../operating/proxies.md#load-balancers). Avoid \`--idle-timeout 0\` there, since it
keeps idle sockets indefinitely.

A token has no limit on its idle HTTP sockets, on the total size of its requests in flight, or on the locks, messages and cached values that it
stores. Only \`--rate\` limits its CPU time.
`;
}

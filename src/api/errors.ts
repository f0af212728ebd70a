import { limits } from "../core/kernel/limits.ts";

/**
 * Every error code, with its HTTP status and default message. A `definite` outcome means that the request did not take
 * effect and never will. An `unknown` outcome means that it may have taken effect, or still may (rule Q2).
 */
export const errorCodes = {
  bad_request: { status: 400, outcome: "definite", message: "The request is invalid." },
  unauthorized: { status: 401, outcome: "definite", message: "The token is missing, malformed, revoked or expired." },
  forbidden: { status: 403, outcome: "definite", message: "The request is not allowed." },
  not_owner: { status: 403, outcome: "definite", message: "The lock is held by another client." },
  not_found: { status: 404, outcome: "definite", message: "The requested resource does not exist." },
  not_held: { status: 404, outcome: "definite", message: "The lock is not held." },
  session_expired: { status: 404, outcome: "definite", message: "The session is unknown or has expired." },
  unknown_node: { status: 404, outcome: "definite", message: "No node of the cluster has this id." },
  unknown_receipt: {
    status: 404,
    outcome: "definite",
    message: "This ack_token does not match any delivery.",
  },
  absent: {
    status: 404,
    outcome: "definite",
    message: "The key has no value: it was never written, or it was deleted, expired or evicted.",
  },
  lost: {
    status: 404,
    outcome: "definite",
    message: "The value is lost: the only node that had it failed or was unresponsive for a second.",
  },
  unreachable: {
    status: 404,
    outcome: "definite",
    message: "The key may have a value, but the nodes responsible for it are unreachable: retry later.",
  },
  read_only_origin: {
    status: 403,
    outcome: "definite",
    message: "The cache origin is read-only: change the value at the origin, then DELETE it here.",
  },
  bad_signature: {
    status: 403,
    outcome: "definite",
    message: "The signature is not valid for this key and request.",
  },
  push_not_allowed: {
    status: 403,
    outcome: "definite",
    message: "The nodes may not push to this URL: see --push-to.",
  },
  chaos_disabled: {
    status: 403,
    outcome: "definite",
    message: "Byzantine simulation is disabled: this node was not started with --chaos.",
  },
  unknown_entry: { status: 404, outcome: "definite", message: "The ledger has no such entry." },
  method_not_allowed: { status: 405, outcome: "definite", message: "This method is not allowed for this path." },
  deadlock: { status: 409, outcome: "definite", message: "Waiting for the lock would cause a deadlock." },
  upgrade_conflict: {
    status: 409,
    outcome: "definite",
    message: "Only the sole holder can upgrade a shared lock to exclusive: release the lock first.",
  },
  semaphore_limit: {
    status: 409,
    outcome: "definite",
    message: "The semaphore already exists with a different limit.",
  },
  permits_conflict: {
    status: 409,
    outcome: "definite",
    message: "You already hold a different number of permits: release them first.",
  },
  stale_token: { status: 409, outcome: "definite", message: "This fencing token is stale." },
  stale_attempt: {
    status: 409,
    outcome: "definite",
    message: "The delivery has already ended: it was acked, returned or timed out.",
  },
  stale_request: {
    status: 409,
    outcome: "definite",
    message:
      "The request_id is below a floor that its client has sent. This copy had no effect, and the result of any earlier copy is forgotten.",
  },
  message_in_flight: {
    status: 409,
    outcome: "definite",
    message: "The message is in flight: try again after the delivery has ended.",
  },
  out_of_range: {
    status: 409,
    outcome: "definite",
    message: "The result of the increment would be outside its bounds.",
  },
  not_integer: { status: 409, outcome: "definite", message: "The key's value is not an integer." },
  wrong_job_state: { status: 409, outcome: "definite", message: "The job's state does not allow this." },
  not_dead_letter: {
    status: 409,
    outcome: "definite",
    message: "The message is not a dead letter, so it cannot be redriven.",
  },
  stale_timestamp: {
    status: 409,
    outcome: "definite",
    message: "The timestamp is too old: the ledger can no longer tell whether it executed this request.",
  },
  timestamp_reused: {
    status: 409,
    outcome: "definite",
    message: "The client has already used this timestamp for a different request.",
  },
  transfer_refused: { status: 409, outcome: "definite", message: "Leadership was not transferred." },
  replicas_refused: { status: 409, outcome: "definite", message: "The replication factor was not changed." },
  loss_not_accepted: {
    status: 409,
    outcome: "definite",
    message: "The shard is not lost, or a node that may have more of its data is unreachable.",
  },
  node_exists: { status: 409, outcome: "definite", message: "A node with this id is already a member." },
  last_voter: { status: 409, outcome: "definite", message: "The last voting node of a cluster cannot be removed." },
  wrong_cluster: { status: 409, outcome: "definite", message: "This node belongs to another cluster." },
  cancelled: { status: 409, outcome: "definite", message: "The request was cancelled before it was granted." },
  version_mismatch: { status: 412, outcome: "definite", message: "The value does not have the expected version." },
  too_large: { status: 413, outcome: "definite", message: "The body is too large." },
  lock_held: { status: 423, outcome: "definite", message: "The lock is held: retry later." },
  limit: {
    status: 429,
    outcome: "definite",
    message: "A limit has been reached. The error message names the limit and the remedy.",
  },
  internal: { status: 500, outcome: "unknown", message: "An internal error occurred: see the node's log." },
  no_leader: {
    status: 503,
    outcome: "definite",
    message: "No leader with a quorum is reachable. The request had no effect.",
  },
  no_ledger: {
    status: 503,
    outcome: "definite",
    message:
      "The ledger is not enabled on this node: start it with the --genesis and --secrets files from `mufakat init`.",
  },
  no_quorum: {
    status: 503,
    outcome: "definite",
    message: "Too few ledger validators are reachable. The request had no effect.",
  },
  cannot_sign: {
    status: 503,
    outcome: "definite",
    message: "This node can no longer sign ledger messages: try another node.",
  },
  group_stopped: {
    status: 503,
    outcome: "definite",
    message: "The consensus group has stopped on this node: try another node.",
  },
  store_unavailable: {
    status: 503,
    outcome: "definite",
    message: "The store is unreachable. The request had no effect.",
  },
  home_unreachable: {
    status: 503,
    outcome: "definite",
    message: "The home node of this key is unreachable. The request had no effect.",
  },
  change_under_way: {
    status: 503,
    outcome: "definite",
    message:
      "Another membership change is in progress, or a queue shard still needs the node (`mufakat ring show`): retry later.",
  },
  quorum_at_risk: {
    status: 503,
    outcome: "definite",
    message: "Too few of the remaining nodes are connected to form a quorum without this node.",
  },
  feature_level: {
    status: 503,
    outcome: "definite",
    message: "Some nodes run a version without this feature, or hold the level: upgrade them, and remove --hold-level.",
  },
  backup_under_way: {
    status: 409,
    outcome: "definite",
    message: "A backup is already in progress on this node: wait for it to finish, or try another node.",
  },
  backup_failed: { status: 503, outcome: "definite", message: "This node could not make a backup: try another node." },
  not_ready: { status: 503, outcome: "definite", message: "The node is not ready for requests yet." },
  disk_full: {
    status: 507,
    outcome: "definite",
    message:
      "The disk is full on this node or on others: `mufakat status` says where, and how much to free. The request had no effect.",
  },
  store_full: {
    status: 507,
    outcome: "definite",
    message: "The queue store is full: consume or purge messages, or give it more space. The request had no effect.",
  },
  outcome_unknown: {
    status: 504,
    outcome: "unknown",
    message: "The outcome of the request is unknown: it may have taken effect, or still may.",
  },
} as const satisfies Record<string, ErrorMeaning>;

export interface ErrorMeaning {
  readonly status: number;
  readonly outcome: "definite" | "unknown";
  readonly message: string;
}

export type ErrorCode = keyof typeof errorCodes;
export type ErrorStatus = (typeof errorCodes)[ErrorCode]["status"];

/** The body of every error reply. `detail` repeats the message for legacy clients. */
export interface ErrorBody {
  readonly detail: string;
  readonly error: {
    readonly code: ErrorCode;
    readonly message: string;
    readonly details?: Readonly<Record<string, unknown>>;
    readonly trace_id?: string;
  };
}

/** The code's default message, made specific where the details allow it. */
function defaultMessage(code: ErrorCode, details: Readonly<Record<string, unknown>> = {}): string {
  const { message } = errorCodes[code];
  if (code === "limit") return limitAdvice(details)?.message ?? message;
  const { max_bytes: maxBytes, allow } = details;
  if (code === "too_large" && typeof maxBytes === "number") {
    return `The body is too large: the limit is ${maxBytes} bytes.`;
  }
  if (code === "method_not_allowed" && typeof allow === "string") {
    return `This method is not allowed for this path. Allowed: ${allow}.`;
  }
  return message;
}

/** An expected failure of an operation. Handlers throw it, and clients see it unchanged. */
export class ApiError extends Error {
  override name = "ApiError";
  readonly details: Readonly<Record<string, unknown>> | undefined;

  constructor(
    readonly code: ErrorCode,
    options: { readonly message?: string; readonly details?: Readonly<Record<string, unknown>> } = {},
  ) {
    // Skip the stack trace: it is never printed, and contention creates thousands of these errors per second.
    const depth = Error.stackTraceLimit;
    Error.stackTraceLimit = 0;
    super(options.message ?? defaultMessage(code, options.details));
    Error.stackTraceLimit = depth;
    this.details = options.details;
  }

  get status(): ErrorStatus {
    return errorCodes[this.code].status;
  }

  body(traceId?: string): ErrorBody {
    const { code, message, details } = this;
    const error = details === undefined ? { code, message } : { code, message, details };
    return { detail: message, error: traceId === undefined ? error : { ...error, trace_id: traceId } };
  }
}

/** Throws the result of a check in `admission.ts`, if it is a refusal. */
export function throwIfRefused(refusal: ConstructorParameters<typeof ApiError>[1]): void {
  if (refusal !== undefined) throw new ApiError("limit", refusal);
}

/** The error for one invalid field, in the same format as a schema violation. */
export function badField(name: string, message: string): ApiError {
  // The name may come from the request, such as an unknown field, so its length must be bounded.
  const field = name.slice(0, 64);
  return new ApiError("bad_request", { message: `${field}: ${message}`, details: { fields: [{ field, message }] } });
}

/** Explains to a client which limit rejected its request. */
interface LimitAdvice {
  /** The cause and the remedy. */
  readonly message: string;
  /** Whether the same request may succeed later without any other action. */
  readonly retryable: boolean;
}

const transient = (message: string): LimitAdvice => ({ message, retryable: true });
const persistent = (message: string): LimitAdvice => ({ message, retryable: false });
const FREE_JOB_ROOM =
  "Let the workers catch up, and remove finished jobs with `remove_on_complete` or `mufakat jobs purge QUEUE --state completed`.";
const busy = transient("The node has too many requests in flight: retry shortly, or try another node.");

/** Keyed by `details.limit`. */
const adviceByLimit: Readonly<Record<string, LimitAdvice>> = {
  maxPendingRequests: busy,
  maxOutstandingOperations: transient(
    "The node has too many changes that are proposed and not yet applied: retry shortly, or try another node.",
  ),
  maxOperationWindow: transient(
    "The node has proposed too many changes since its oldest unapplied one: retry shortly, or try another node.",
  ),
  maxUncommittedBytes: transient(
    "The leader has too many bytes that a majority has not stored yet: retry shortly, and look for a slow disk or link.",
  ),
  maxProposalBytes: persistent("The request is too large for one log entry: send fewer items at once."),
  maxLedgerRequests: busy,
  maxRelayedRequests: busy,
  maxObservers: busy,
  maxSearches: busy,
  maxConnections: transient("The node has too many connections: share one client, or try another node."),
  maxConnectionRequests: transient("The connection has too many requests under way: wait for some replies."),
  maxTokenRequests: transient(
    `The token has ${limits.maxTokenRequests} requests under way on this node: wait for replies, or use more tokens.`,
  ),
  maxUnverifiedBytes: transient("Too many signed requests with this key id are still arriving: retry shortly."),
  maxTokenConnections: transient(
    `The token has ${limits.maxTokenConnections} connections to this node: share one client, or use more tokens.`,
  ),
  maxGreetingConnections: transient(
    "Too many connections have not sent their hello: connect again, and send it at once.",
  ),
  maxAddressLookups: transient(
    "This node does not know the token, and your address has sent too many unknown ones: replace revoked tokens, and retry.",
  ),
  maxAddressPageRequests: transient(
    "Your address has requested the dashboard or the API pages too often: retry in a second.",
  ),
  maxWaiters: transient(`${limits.maxWaiters} requests are already waiting for locks: retry later.`),
  maxWaitersPerLock: transient(`${limits.maxWaitersPerLock} requests are already waiting for this name: retry later.`),
  maxReceivers: transient(
    `${limits.maxReceivers} requests are already waiting for messages: receive more per request with \`max\`.`,
  ),
  maxIdempotencyKeys: transient(
    `The cluster already stores ${limits.maxIdempotencyKeys} keys, each for ten minutes: send Idempotency-Key only where a duplicate would do harm.`,
  ),
  maxKeptReplyBytes: transient(
    `The cluster already stores ${limits.maxKeptReplyBytes} bytes of replies for idempotency keys, each for ten minutes: send Idempotency-Key only where a duplicate would do harm.`,
  ),
  maxDedupeIds: transient(
    `The shard already stores ${limits.maxDedupeIds} dedupe ids: omit the id where duplicates are harmless, or set a shorter \`dedupe_window\`.`,
  ),
  maxRequestWindow: transient(
    `The request_id is ${limits.maxRequestWindow} or more above its floor: wait for the answers to earlier requests.`,
  ),
  maxRequestClients: transient(
    `The shard already tracks ${limits.maxRequestClients} clients or subscriptions, each for ten minutes: reuse clients and workers.`,
  ),
  maxRequestResults: transient(
    `The shard already stores ${limits.maxRequestResults} results for request ids: raise the floor in request_id as answers arrive.`,
  ),
  maxAccessTokens: persistent(`The cluster has ${limits.maxAccessTokens} valid tokens: revoke unused ones first.`),
  maxLocks: persistent(`${limits.maxLocks} locks and semaphores are in use: release some first.`),
  maxHolds: persistent(`${limits.maxHolds} locks and permits are held: release some first.`),
  maxSessions: persistent(
    `${limits.maxSessions} sessions are open: close some first, or open them with a shorter \`ttl\`.`,
  ),
  maxFences: persistent(
    `${limits.maxFences} resources have fences, which never expire: reuse one resource name for related tokens.`,
  ),
  maxIngressNodes: persistent(
    `${limits.maxIngressNodes} node ids have already served requests: reuse the ids of removed nodes.`,
  ),
  maxQueues: persistent(`The shard has ${limits.maxQueues} queues: consume or purge those that are not needed.`),
  maxMessages: persistent(`The shard has ${limits.maxMessages} messages: consume or purge some first.`),
  maxQueuedBytes: persistent(`The shard has ${limits.maxQueuedBytes} bytes of messages: consume or purge some first.`),
  queueMaxMessages: persistent(
    "The queue is full: these messages would exceed its `max_messages` or the cluster's default. Messages in flight and dead letters count too. Dead letters, such as expired messages, stay until you redrive them or run `mufakat queue purge QUEUE --dead`. Otherwise consume messages, or raise the bound. A request that alone exceeds the bound never fits.",
  ),
  queueMaxBytes: persistent(
    "The queue is full: these messages would exceed its `max_bytes` or the cluster's default. Messages in flight and dead letters count too. Dead letters, such as expired messages, stay until you redrive them or run `mufakat queue purge QUEUE --dead`. Otherwise consume messages, or raise the bound. A request that alone exceeds the bound never fits.",
  ),
  maxJobs: persistent(`The shard of this prefix has ${limits.maxJobs} jobs. ${FREE_JOB_ROOM}`),
  maxKeptJobBytes: persistent(
    `The job queue is full: its jobs have reached the bound that \`mufakat jobs bound\` shows, or else the limit of its shard. ${FREE_JOB_ROOM}`,
  ),
  maxJobRecords: persistent(`The shard of this prefix has too many log rows or deduplication ids. ${FREE_JOB_ROOM}`),
  maxJobQueues: persistent(`The shard of this prefix has ${limits.maxJobQueues} job queues: use an existing one.`),
  maxJobLogRows: persistent(`The job has ${limits.maxJobLogRows} log rows: write the log elsewhere.`),
  maxJobSchedulers: persistent(`The job queue has ${limits.maxJobSchedulers} schedulers: remove some first.`),
  maxSchedulesPerQueue: persistent(
    `The queue has the maximum of ${limits.maxSchedulesPerQueue} schedules: remove one first, or use another queue.`,
  ),
  maxPushes: persistent(`The shard has ${limits.maxPushes} queues with a push: stop those that are not needed.`),
  topicMaxBytes: persistent(
    "The topic is full: it holds `max_bytes` of events that a subscribed queue has not received. `mufakat topic stats TOPIC` names that queue. Make room in it, raise the topic's `max_bytes`, or unsubscribe it with `--drop-backlog`.",
  ),
  maxTopics: persistent(
    `The shard has ${limits.maxTopics} topics: use fewer topics and tell events apart by their keys. An unused topic vanishes after five minutes.`,
  ),
  maxShardTopicBytes: persistent(
    `The shard's topics keep ${limits.maxShardTopicBytes} bytes: lower the \`retention\` or \`max_bytes\` of the largest.`,
  ),
  maxTopicBatches: persistent(
    `The shard's topics keep the events of ${limits.maxTopicBatches} requests: lower their \`retention\`, or publish in batches.`,
  ),
  maxSubscriptionsPerTopic: persistent(
    `The topic has ${limits.maxSubscriptionsPerTopic} subscriptions: unsubscribe a queue first, or let processes listen instead.`,
  ),
  maxSubscriptionsPerQueue: persistent(
    `The queue is subscribed to ${limits.maxSubscriptionsPerQueue} topics: use fewer topics and tell events apart by their keys.`,
  ),
  maxShardSubscriptions: persistent(
    `The shard has ${limits.maxShardSubscriptions} subscriptions: end those that are not needed.`,
  ),
  maxFilterChanges: persistent(
    `The subscription's filter has changed ${limits.maxFilterChanges} times since its queue last caught up: make room in the queue first.`,
  ),
  maxStores: persistent(
    `The shard has ${limits.maxStores} stores: use fewer stores and tell their keys apart by prefixes.`,
  ),
  maxShardStoreKeys: persistent(
    `The shard's stores have ${limits.maxShardStoreKeys} keys and dedupe ids: delete keys, give them a \`ttl\`, shorten \`dedupe_window\`, or spread them over several stores.`,
  ),
  maxShardStoreBytes: persistent(
    `The shard's stores have ${limits.maxShardStoreBytes} bytes: delete keys, or spread them over several stores.`,
  ),
  maxLanes: transient(
    `The shard's stores have waiting effects for ${limits.maxLanes} targets: retry shortly. If it lasts, run \`mufakat store ls --blocked\`.`,
  ),
  maxLaneBytes: transient(
    `${limits.maxLaneBytes} bytes of the store's effects are on their way to one target: retry shortly.`,
  ),
  blockedTarget: persistent(
    `A target is full or unreachable, and ${limits.maxLaneBytes} bytes of the store's effects already wait for it: \`mufakat store stats STORE\` names it, and says why.`,
  ),
  spaceShortage: transient(
    "The nodes are short of memory or disk space, so a transaction may store no more than its acks free: `mufakat status` says what to free.",
  ),
  maxStoreReadBytes: persistent(
    `The values of these keys exceed ${limits.maxStoreReadBytes} bytes: read fewer keys at once.`,
  ),
  maxOpenMoves: transient(
    `The shard is moving ${limits.maxOpenMoves} batches of messages to other queues: retry shortly.`,
  ),
  maxMoveSources: persistent(
    `More than ${limits.maxMoveSources} queues use this dead-letter queue: redrive each of them, or give the task a destination.`,
  ),
  maxNodeClients: persistent(
    `${limits.maxNodeClients} ledger clients have already used this node: reuse a client name, or try another node.`,
  ),
  maxValidatorSets: persistent(
    `A genesis allows ${limits.maxValidatorSets} sets of validators: restore a new backup, and run "mufakat ledger continue".`,
  ),
  maxCacheBytes: persistent(
    "The value is larger than the cache of this node: start the nodes with a larger --cache-mib.",
  ),
  maxCacheReplyBytes: persistent(
    `The reply has reached its limit of ${limits.maxCacheReplyBytes} bytes: read the remaining values in another request.`,
  ),
};

/** @returns undefined for a limit whose message is written where the limit is checked */
export function limitAdvice(details: Readonly<Record<string, unknown>> | undefined): LimitAdvice | undefined {
  const name = details?.["limit"];
  return typeof name === "string" && Object.hasOwn(adviceByLimit, name) ? adviceByLimit[name] : undefined;
}

/** Whether the same request may succeed after a short pause. */
export function suggestsRetry({ code, details }: ApiError): boolean {
  switch (code) {
    case "no_leader":
    case "group_stopped":
    case "not_ready":
    case "disk_full":
    case "store_unavailable":
    case "store_full":
      return true;
    case "limit":
      return limitAdvice(details)?.retryable !== false;
    default:
      return false;
  }
}

/** Whether the reply must close its HTTP socket: the rest of the body is unread, or the node needs the descriptor. */
export function closesSocket({ code, details }: ApiError): boolean {
  return code === "too_large" || details?.["limit"] === "spareDescriptors";
}

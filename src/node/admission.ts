/**
 * Admission control: the checks by which a loaded node answers 429 `limit`, in the order in which a request meets them.
 *
 * | stage | caller | limits |
 * |---|---|---|
 * | 1. opening a WebSocket | `routes/connection` | `maxConnections`, `spareDescriptors`, `maxGreetingConnections` |
 * | 2. authentication | `AccessGate` | `maxAddressPageRequests`, `maxAddressLookups`, `maxUnverifiedBytes` |
 * | 3. the token | `Connection`, `Dispatcher` | `maxTokenConnections`, `maxTokenRequests` |
 * | 4. the node | `Dispatcher` | `memoryBudget` (WebSocket), `maxConnectionRequests`, `maxPendingRequests` |
 * | 5. the input | `Upload`, `HttpExchange`, `AccessGate` | `memoryBudget` (HTTP), `spareDescriptors`, `tokenRate` |
 * | 6. the feature | `EngineControlGroup`, the handler | `memoryBudget` of any member, and those of {@link checkFeature} |
 * | 7. the Raft group | `GroupClient`, `Ingress` | `maxPendingRequests`, `maxOutstandingOperations`, `maxOperationWindow`, `maxProposalBytes` |
 * | 8. the leader | `Raft` | `maxUncommittedBytes` |
 *
 * A stage counts its own load, passes the counts in, and gets a {@link Refusal} or nothing. The functions keep no state.
 * The numbers are in the two files of limits that this file imports, and the messages that need no facts are in
 * `api/errors.ts`, by the limit's name. `memoryBudget` is no fixed number: see docs/internals/memory.md.
 *
 * **The reserve** (rule R9) is capacity for requests that keep or free what a client holds: renewals, releases and acks.
 * It is the last tenth of a node's limits, and comes on top of a token's limit. An operation may use a node's reserve if
 * it declares `reserved`, and a token's if it declares `access.spared`.
 *
 * Some operations are only sometimes of that kind: an acquire may be a renewal. They pass stages 3 to 5 on the reserve,
 * and `RunContext.overload` then holds the refusal that an ordinary request would have got. The code that can tell throws
 * it unless the request renews or frees something. For an acquire, that is `EngineControlGroup.submit`.
 *
 * Two other kinds of limit also answer 429, and do not depend on load. A state machine checks those on stored state, such
 * as `maxLocks` or `queueMaxMessages`, because all replicas must agree on the result. A handler checks those on a single
 * request, such as `maxCacheReplyBytes` or `maxRequestWindow`.
 */
import { limits, unreserved } from "../core/kernel/limits.ts";
import { nodeLimits } from "./limits.ts";

/** The options of an `ApiError` with the code `limit`. */
export interface Refusal {
  readonly message?: string;
  readonly details: {
    /** The limit that was reached. */
    readonly limit: keyof typeof limits | keyof typeof nodeLimits | "memoryBudget" | "tokenRate";
    /** Set if the refusal counts as a denial of access, which the audit log records. */
    readonly reason?: "unverified" | "rate";
    readonly nodes?: readonly string[];
  };
}

/** Whether a request may use the reserve. A `cancel` gets half of it, so that a wave of disconnects leaves room for renewals. */
export type Priority = "ordinary" | "cancel" | "reserved";

function capacity(limit: number, priority: Priority): number {
  if (priority === "reserved") return limit;
  return priority === "cancel" ? (unreserved(limit) + limit) / 2 : unreserved(limit);
}

function reached(limit: Refusal["details"]["limit"]): Refusal {
  return { details: { limit } };
}

// 1. Opening a WebSocket

/** @param connections the node's open WebSockets */
export function checkConnections(connections: number): Refusal | undefined {
  if (connections < nodeLimits.maxConnections) return undefined;
  const message = `This node already has ${nodeLimits.maxConnections} connections: use one client per process.`;
  return { message, details: { limit: "maxConnections" } };
}

/** For a new WebSocket, or an HTTP request that would wait, when the `SocketBudget` is used up. */
export function descriptorsShort(nodeId: string, maxDescriptors: number): Refusal {
  return {
    message: `${nodeId} refuses new waits, because clients hold most of its ${maxDescriptors} file descriptors. Retry, or raise its \`ulimit -n\`. The request had no effect.`,
    details: { limit: "spareDescriptors", nodes: [nodeId] },
  };
}

/** For the connection that a newer one has displaced from the pool of those without a hello. */
export const GREETING_DISPLACED: Refusal = reached("maxGreetingConnections");

// 2. Authentication

/** For an address without a valid token that has used up its rate of page requests. */
export const PAGE_RATE_EXCEEDED: Refusal = reached("maxAddressPageRequests");

/** For an address that has used up its rate of unknown tokens, each of which costs a read barrier. */
export const LOOKUP_RATE_EXCEEDED: Refusal = { details: { limit: "maxAddressLookups", reason: "unverified" } };

/** @param bytes the bodies that name one token and whose signatures are not checked yet, including this request's */
export function checkUnverifiedBytes(bytes: number): Refusal | undefined {
  if (bytes <= nodeLimits.maxUnverifiedBytes) return undefined;
  return { details: { limit: "maxUnverifiedBytes", reason: "unverified" } };
}

// 3. The token

/** @param connections the token's other connections to this node */
export function checkTokenConnections(connections: number): Refusal | undefined {
  return connections < limits.maxTokenConnections ? undefined : reached("maxTokenConnections");
}

/**
 * A token's reserve comes on top of its limit.
 *
 * @param requests the token's requests on this node, including this one
 */
export function checkToken(requests: number, priority: Priority): Refusal | undefined {
  const maxRequests = limits.maxTokenRequests + (priority === "reserved" ? limits.reservedTokenRequests : 0);
  return requests <= maxRequests ? undefined : reached("maxTokenRequests");
}

// 4. The node

/** What a transport knows about the load that one request meets. */
export interface TransportLoad {
  /** Set if the node has no memory or no file descriptor for the request. */
  readonly shortage?: Refusal | undefined;
  /** The other requests that were under way on its WebSocket when it arrived. Absent for HTTP. */
  readonly connectionRequests?: number;
}

/** @param requests the node's requests in flight, including this one */
export function checkNode(requests: number, load: TransportLoad, priority: Priority): Refusal | undefined {
  if (load.shortage !== undefined && priority !== "reserved") return load.shortage;
  if ((load.connectionRequests ?? 0) >= capacity(nodeLimits.maxConnectionRequests, priority)) {
    const message = `This connection already has ${unreserved(nodeLimits.maxConnectionRequests)} requests under way: wait for replies.`;
    return { message, details: { limit: "maxConnectionRequests" } };
  }
  return requests <= capacity(nodeLimits.maxPendingRequests, priority) ? undefined : reached("maxPendingRequests");
}

// 5. The input

/** For a request that stores data, when the `Intake` can neither work on it nor hold it. */
export function requestMemoryFull(nodeId: string): Refusal {
  return {
    message: `Requests under way fill their part of the memory budget of ${nodeId}: retry shortly, or send fewer at once. The request had no effect.`,
    details: { limit: "memoryBudget", nodes: [nodeId] },
  };
}

/** For a token whose bucket is empty. @param rate its requests per second */
export function tokenRateExceeded(rate: number): Refusal {
  const message = `The token has exceeded its rate of ${rate} per second: slow down, or use a token with a higher --rate.`;
  return { message, details: { reason: "rate", limit: "tokenRate" } };
}

// 6. The feature

/**
 * For new data while any member is short of memory, because every replica would have to store it.
 *
 * @param holders a sentence that says what holds the memory
 */
export function memberMemoryShort(nodes: readonly string[], holders: string): Refusal {
  return {
    message: `Memory is short on ${nodes.join(", ")}. ${holders} The request had no effect.`,
    details: { limit: "memoryBudget", nodes },
  };
}

/** The limits on one kind of request. They have no reserve. @param requests the others of that kind on this node */
export function checkFeature(
  limit: "maxObservers" | "maxSearches" | "maxLedgerRequests" | "maxRelayedRequests",
  requests: number,
): Refusal | undefined {
  if (requests < nodeLimits[limit]) return undefined;
  if (limit !== "maxObservers") return reached(limit);
  const message = "Too many requests on this node are waiting for a change: retry later, or try another node.";
  return { message, details: { limit } };
}

// 7. The Raft group

/** @param requests the other commands and reads that wait for the group, including the node's own */
export function checkGroup(requests: number, priority: Priority): Refusal | undefined {
  return requests < capacity(nodeLimits.maxPendingRequests, priority) ? undefined : reached("maxPendingRequests");
}

/**
 * @param outstanding the other operations that this node has proposed to the group and not yet applied
 * @param window the sequence numbers from the oldest of them to this operation
 */
export function checkIngress(outstanding: number, window: number, priority: Priority): Refusal | undefined {
  if (outstanding >= capacity(nodeLimits.maxOutstandingOperations, priority))
    return reached("maxOutstandingOperations");
  return window < capacity(limits.maxOperationWindow, priority) ? undefined : reached("maxOperationWindow");
}

export function checkProposal(bytes: number): Refusal | undefined {
  return bytes <= nodeLimits.maxProposalBytes ? undefined : reached("maxProposalBytes");
}

// 8. The leader

/** For a proposal that the leader has answered with `overloaded`. Raft decides that, because only it knows its log. */
export const LEADER_OVERLOADED: Refusal = reached("maxUncommittedBytes");

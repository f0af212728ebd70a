import { QueueError } from "../../../plumbing/shards/errors.ts";
import { ApiError, badField } from "../../../../../api/errors.ts";
import type { JsonBytes } from "../../../../../api/json-text.ts";
import type { ChangeOptions, Durability, QueueBackend } from "../backend.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import type { NewMessage, RequestId } from "../../../../../core/queue/types.ts";
import type { AccessGate } from "../../../plumbing/access/gate.ts";
import type { RunContext } from "../../../plumbing/handlers/handler.ts";

/** The backend as the handlers see it. It takes only validated JSON, so replies may embed its bodies unchecked. */
export type JsonQueues = QueueBackend<JsonBytes>;

/** Gives handlers the queue backend, or an API error if queues are unavailable. */
export interface QueueStore {
  /** @throws {ApiError} */
  readonly backend: JsonQueues;
  /** The fields common to all queue replies. */
  confirmed(): { readonly node: string; readonly durability: Durability };
  readonly wallMs: () => number;
  /** Counts and audits the access denials that a handler detects after the request has passed the gate. */
  readonly gate?: Pick<AccessGate, "denied"> | undefined;
}

interface QueueDependencies {
  readonly nodeId: string;
  /** Undefined if the node has no queues. */
  readonly queues: QueueBackend | undefined;
  /** Returns the reason if queues cannot be served at present. */
  readonly conflict?: (() => string | undefined) | undefined;
  readonly wallMs?: QueueStore["wallMs"];
  readonly gate?: QueueStore["gate"];
}

export function queueStore(deps: QueueDependencies): QueueStore {
  const { nodeId, queues, conflict, gate, wallMs = Date.now } = deps;
  const kept = (): JsonQueues => {
    // The cast is safe: a store returns the bytes that it was given, and only these handlers give it any.
    if (queues !== undefined) return queues as JsonQueues;
    throw new ApiError("store_unavailable", {
      message: "This cluster has no shards: create a new one to use queues.",
    });
  };
  const served = (): JsonQueues => {
    const message = conflict?.();
    if (message !== undefined) throw new ApiError("store_unavailable", { message });
    return kept();
  };
  return {
    get backend() {
      return served();
    },
    confirmed: () => ({ node: nodeId, durability: kept().durability }),
    wallMs,
    gate,
  };
}

/**
 * Builds a change's options: its idempotency key or request id, and its sender. There is no abort signal: a change
 * proceeds even if the client disconnects, unless `sender.isLate` shows that it could overwrite a newer write.
 *
 * @param isSettlement if the request id is at least `maxRequestWindow` ahead of the client's oldest open request, drop
 * the id instead of refusing the request. That is safe because a receipt settles only once (rule R9). Otherwise one
 * publish that is stuck on a leaderless shard would block the client's extensions on every shard.
 * @throws {ApiError}
 */
export function changeOptions(
  requestId: RequestId | undefined,
  { idempotencyKey, sender }: RunContext,
  isSettlement: boolean = false,
): ChangeOptions {
  if (requestId === undefined) return { idempotencyKey, sender };
  if (idempotencyKey !== undefined) throw badField("request_id", "cannot be combined with Idempotency-Key");
  // A client's `floor` (its oldest open request) only rises between attempts, so a request that passed this check once
  // passes it on every retry. The refusal is therefore definite (rule Q2).
  if (requestId.sequence - requestId.floor >= limits.maxRequestWindow) {
    if (isSettlement) return {};
    throw new ApiError("limit", { details: { limit: "maxRequestWindow" } });
  }
  return { requestId, sender };
}

/** Retrying a publish can duplicate the message, so its `outcome_unknown` error explains how to retry safely. */
export function publishError(
  error: unknown,
  messages: readonly NewMessage[],
  { idempotencyKey, requestId }: ChangeOptions,
  { replicas }: Pick<QueueBackend, "replicas">,
): unknown {
  if (!(error instanceof QueueError) || error.code !== "outcome_unknown") return error;
  const isNamed = requestId !== undefined || messages.every(({ dedupeId }) => dedupeId !== undefined);
  const general = "The outcome of the publish is unknown: it may have taken effect, or still may.";
  // The error has its own message only if too few Redis replicas confirmed the publish. Keep that explanation.
  const unseen = replicas === undefined || error.message === error.code ? general : error.message;
  const remedy = isNamed
    ? `Retry with the same ${requestId === undefined ? "dedupe_id" : "request_id"}: the message is stored only once.`
    : "A retry may publish it twice: use a dedupe_id to make retries safe.";
  const keyed = idempotencyKey === undefined ? remedy : "Retry with the same Idempotency-Key or dedupe_id.";
  return new ApiError("outcome_unknown", {
    message: `${unseen} ${isNamed ? remedy : keyed}`,
    details: { safe_to_retry: isNamed },
  });
}

import { ApiError, type ErrorBody, errorCodes } from "../../src/api/errors.ts";
import { jsonText } from "../../src/api/json-text.ts";
import { simulateByzantine } from "../../src/api/ledger/operations.ts";
import { type Operation, waitMsOf } from "../../src/api/operation.ts";
import type { OperationName } from "../../src/library/client/operations.ts";
import { limits } from "../../src/core/kernel/limits.ts";
import type { Run } from "../../src/node/server/plumbing/handlers/handler.ts";
import { forward, type Upstream } from "./forward.ts";

/** The headers that are forwarded with every request. */
const COMMON_HEADERS = ["traceparent", "tracestate", "prefer"];

/**
 * Runs operations by forwarding them to a cluster with `fetch`.
 *
 * @param copies maps each incoming request to a clone whose body is unread
 */
export function clusterRun(upstream: Upstream, copies: WeakMap<Request, Request>): Run {
  return async (operation, input, { request, idempotencyKey }) => {
    const copy = request === undefined ? undefined : copies.get(request);
    if (copy === undefined || !isForwarded(operation)) {
      const message = `The gateway does not forward ${operation.name}: send it to a node.`;
      throw new ApiError("forbidden", { message, details: { reason: "role" } });
    }
    const name = operation.name as OperationName;
    const { request_id: id } = input as { request_id?: unknown };
    // Such an operation refuses a key. A repeated subscribe would also hide a lost reply from the worker, which then
    // would not resume to return its deliveries.
    const repeatable = typeof operation.retry !== "object";
    // All attempts share one key or one request id, so the operation runs at most once. A node refuses both together.
    const key = idempotencyKey ?? (repeatable && id === undefined ? crypto.randomUUID() : undefined);
    const headers = [...copy.headers].filter(([header]) => COMMON_HEADERS.includes(header));
    if (key !== undefined) headers.push(["Idempotency-Key", key]);
    const reply = await forward(upstream, copy, { name, headers, waitMs: waitMsOf(input), repeatable });
    const bytes = new Uint8Array(await reply.arrayBuffer());
    if (!reply.ok) throw refusalOf(bytes);
    // Return the raw reply, because parsing could alter a message's JSON.
    return (jsonText(bytes) ?? refuse()) as never;
  };
}

/** The gateway refuses to administer the cluster even if its token would allow it. `--chaos` guards the one exception. */
function isForwarded(operation: Operation): boolean {
  return operation.access.scope !== "all" || operation === simulateByzantine;
}

/** The headers that are forwarded with cache requests. */
const CACHE_HEADERS = [
  ...COMMON_HEADERS,
  "cache-control",
  "content-type",
  "if-match",
  "if-none-match",
  // Without these, the node would store a partial or compressed body as the whole value instead of rejecting it.
  "content-encoding",
  "content-range",
];

/**
 * Forwards a cache request unchanged. A write with an unknown outcome is not retried: it could overwrite a newer value.
 */
export async function forwardCacheRequest(upstream: Upstream, request: Request): Promise<Response> {
  const headers = [...request.headers].filter(([name]) => CACHE_HEADERS.includes(name));
  const name = request.method === "GET" || request.method === "HEAD" ? "cache.read" : "cache.write";
  // The gateway does not parse the request, so it allows a fill the longest wait.
  const waitMs = /^(\/v1)?\/cache-fill\//.test(new URL(request.url).pathname) ? limits.maxWaitMs : 0;
  return forward(upstream, request, { name, headers, waitMs, repeatable: false });
}

function refusalOf(bytes: Uint8Array): ApiError {
  const { error } = (jsonText(bytes) ?? refuse()).toJSON() as ErrorBody;
  if (!Object.hasOwn(errorCodes, error.code)) return refuse();
  return new ApiError(error.code, error);
}

/** Fails a request whose reply did not come from a mufakat node. */
function refuse(): never {
  throw new ApiError("internal");
}

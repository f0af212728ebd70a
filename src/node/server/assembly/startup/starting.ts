import { ApiError } from "../../../../api/errors.ts";
import { isSqsRequest, sqsErrorResponse } from "../../../../api/sqs/replies.ts";
import type { Steps } from "../../../../core/kernel/steps.ts";

/** The longest that loading blocks the event loop, unless a single step takes longer. */
const BUSY_MS = 20;

/**
 * Runs startup work, yielding to the event loop so that it can handle requests and signals. If a step yields a promise,
 * the next step waits for it.
 *
 * @param signal aborts the work; the promise then rejects with the abort reason
 */
export async function runWithPauses<Result>(
  steps: Steps<Result, Promise<unknown> | undefined>,
  signal: AbortSignal | undefined,
): Promise<Result> {
  for (let pauseAtMs = performance.now() + BUSY_MS; ;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    if (step.value !== undefined) await step.value;
    if (performance.now() < pauseAtMs) continue;
    await new Promise((resolve) => setImmediate(resolve));
    if (signal?.aborted === true) {
      steps.return(undefined as never);
      signal.throwIfAborted();
    }
    pauseAtMs = performance.now() + BUSY_MS;
  }
}

/** The request handler during startup. Health checks succeed; other requests get the definite error `not_ready`. */
export function answerStarting(request: Request): Response {
  const { url, method } = request;
  // HTTP/1.0 health checks omit `Host`, and the URL is then only a path.
  const path = new URL(url, "http://localhost").pathname.replace(/^\/v1(?=\/)/, "");
  const isCheck = path === "/healthz" || path === "/health" || (path === "/" && method === "OPTIONS");
  if (isCheck && ["GET", "HEAD", "OPTIONS"].includes(method)) {
    return Response.json({ status: "ok" }, { headers: NO_STORE });
  }
  const error = new ApiError("not_ready", {
    details: { reasons: ["the node is loading its data or waiting to join its cluster"] },
  });
  if (isSqsRequest(request)) return sqsErrorResponse(error);
  return Response.json(error.body(), { status: error.status, headers: { ...NO_STORE, "Retry-After": "1" } });
}

const NO_STORE = { "Cache-Control": "no-store" };

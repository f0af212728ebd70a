import { type ApiError, closesSocket, suggestsRetry } from "../../src/api/errors.ts";
import type { Dispatcher } from "../../src/node/server/plumbing/dispatch/dispatcher.ts";
import { bearerToken, challengeOf } from "./guard.ts";
import type { Controls } from "./route.ts";

export const NO_STORE = { "Cache-Control": "no-store" };
/** The `Retry-After` value. It is one second, because an election takes about that long. */
const RETRY_AFTER_SECONDS = "1";

/** The HTTP response for an error. */
export function errorResponse(error: ApiError, traceId?: string): Response {
  return Response.json(error.body(traceId), { status: error.status, headers: headersOf(error) });
}

function headersOf(error: ApiError): Record<string, string> {
  if (error.code === "method_not_allowed") return { Allow: String(error.details?.["allow"]) };
  const challenge = challengeOf(error);
  if (challenge !== undefined) return { ...NO_STORE, "WWW-Authenticate": challenge };
  const headers = suggestsRetry(error) ? { ...NO_STORE, "Retry-After": RETRY_AFTER_SECONDS } : NO_STORE;
  return closesSocket(error) ? { ...headers, Connection: "close" } : headers;
}

/**
 * Adds `Connection: close` if the request has no valid token, and too many sockets without a valid token are already
 * open.
 */
export function closeIfSurplus(
  { access, statistics }: Dispatcher,
  request: Request,
  controls: Controls,
  response: Response,
): Response {
  if (access === undefined || access.knows(bearerToken(request))) return response;
  const socket = controls?.socketOf?.(request);
  if (socket === undefined || access.keepsSocket(socket.address, socket.port)) return response;
  statistics.countHit("maxAddressSockets");
  response.headers.set("Connection", "close");
  return response;
}

/**
 * Gives a reply to HEAD the `Content-Length` of the GET (RFC 9110 §8.6). Hono drops the body, so the server would
 * report 0.
 */
export async function withContentLength(response: Response): Promise<Response> {
  if (response.body === null) return response;
  const { byteLength } = await response.clone().arrayBuffer();
  response.headers.set("Content-Length", String(byteLength));
  return response;
}

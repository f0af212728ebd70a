import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import { ApiError } from "./errors.ts";
import { integer, text } from "./names.ts";
import { operation } from "./operation.ts";

// The definitions of the WebSocket protocol at `GET /connect`, which docs/reference/connection.md describes.

export const SUBPROTOCOL = "mufakat.v1";

/** The client's first frame. */
export const Hello = z.strictObject({
  version: z.literal(1, { error: "must be 1" }),
  token: z.string({ error: "must be text" }).nullish(),
});

/**
 * Not a callable operation. `AccessGate` checks the token in the client's first frame against this declaration when the
 * connection opens, and for as long as it stays open.
 */
export const greet = operation({
  name: "node.connect",
  summary: "Begin to use a connection.",
  input: () => Hello,
  output: () => z.unknown(),
  errors: [],
  access: { role: "reader", scope: "status" },
  retry: "read",
  audit: false,
});

/** The optional fourth element of a request. */
export const RequestOptions = z.strictObject({
  timeoutMs: integer(1, limits.maxRetryMs).optional(),
  idempotencyKey: text(limits.maxIdempotencyKeyBytes).optional(),
  /** Invalid trace values are ignored, as they are in the HTTP headers of the same names. */
  traceparent: z.unknown().optional(),
  tracestate: z.unknown().optional(),
});

/** The status of an interim reply: the request was applied and is waiting, for example for a lock or a message. */
export const WAITING = 102;

/** Codes below 4000 are those of RFC 6455 §7.4.1. The others are 4000 plus the nearest HTTP status. */
export const closeCodes = {
  stopping: 1001,
  binary: 1003,
  tooLarge: 1009,
  malformed: 4400,
  unauthorized: 4401,
  noHello: 4408,
  limit: 4429,
  unverified: 4503,
} as const;

/** A definite error: the request was not started. */
export function stoppingError(): ApiError {
  const message = "This node is stopping: try another node.";
  return new ApiError("no_leader", { message, details: { reason: "stopping" } });
}

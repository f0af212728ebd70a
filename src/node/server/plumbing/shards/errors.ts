import { ApiError } from "../../../../api/errors.ts";
import type { Refusal } from "../../../admission.ts";

/**
 * Why an operation failed. `outcome_unknown`: the operation may have taken effect or may still do so; a publish with a
 * dedupe id is safe to retry. `aborted`: the client disconnected. The other codes are definite: the operation has not
 * taken effect and never will.
 */
export type QueueFailure =
  | "no_leader"
  | "store_unavailable"
  | "store_full"
  | "disk_full"
  | "limit"
  | "outcome_unknown"
  | "aborted";

export class QueueError extends Error {
  override name = "QueueError";

  /** @param refusal names the limit, if the code is `limit` */
  constructor(
    readonly code: QueueFailure,
    message: string = code,
    readonly refusal?: Refusal,
  ) {
    super(message);
  }
}

/** Converts a {@link QueueError} to an `ApiError`. Other errors pass through. */
export function queueApiError(error: unknown): unknown {
  if (!(error instanceof QueueError)) return error;
  const { code, message, refusal } = error;
  // The client of an aborted request has disconnected and reads no reply.
  if (code === "aborted") return new ApiError("outcome_unknown");
  if (refusal !== undefined) return new ApiError("limit", refusal);
  // Keep the backend's message if it has one.
  return new ApiError(code, message === code ? {} : { message });
}

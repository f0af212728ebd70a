import { MufakatError } from "../errors.ts";

/** An older node answers an unknown route with `not_found`, so only the message tells that from a missing job. */
const UNKNOWN_ROUTE = /^(Unknown (path|operation)|There is nothing at this path)/;

export const UPGRADE_FOR_JOBS = "A node's release has no JSON API for jobs: upgrade all nodes to 0.7.0 or later.";

export function isUnknownRoute({ code, message }: { readonly code: string; readonly message: string }): boolean {
  return code === "not_found" && UNKNOWN_ROUTE.test(message);
}

/** Rethrows the error, as `feature_level` if it comes from a node before 0.7.0. */
export function explainOldNode(error: MufakatError): never {
  throw isUnknownRoute(error) ? new MufakatError("feature_level", UPGRADE_FOR_JOBS, error) : error;
}

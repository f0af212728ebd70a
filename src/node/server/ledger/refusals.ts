import { ApiError } from "../../../api/errors.ts";
import { unreachable } from "../../../core/kernel/assert.ts";
import type { RequestResult } from "../../../core/ledger/ledger.ts";

/** The error for a request that became no entry. */
export function refusalError(reason: Extract<RequestResult, { type: "refused" }>["reason"]): ApiError {
  switch (reason) {
    case "stale_timestamp":
      return new ApiError("stale_timestamp");
    case "too_many_clients":
      return new ApiError("limit", { details: { limit: "maxNodeClients" } });
    case "too_many_sets":
      return new ApiError("limit", { details: { limit: "maxValidatorSets" } });
    case "not_signing":
      return new ApiError("cannot_sign", { message: "This node has stopped signing. The request had no effect." });
    case "other_set":
      return badChange("It does not name the present validator set: it was made before, or another one came first.");
    case "used_key":
      return badChange("It gives a node a key that a validator has had before.");
    case "same_set":
      return badChange("It lists the present validators and keys.");
    default:
      return unreachable(reason);
  }
}

function badChange(why: string): ApiError {
  return new ApiError("bad_request", { message: `The change had no effect. ${why}` });
}

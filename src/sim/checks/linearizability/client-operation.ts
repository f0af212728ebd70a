import type { LockMode } from "../../../core/locks/types.ts";
import type { ModelOperation } from "./model.ts";

/**
 * A request to a real or simulated cluster, in the models' terms. Principals are `owner:NAME`, `session:ID` or
 * `once:ID`.
 */
export type ClientRequest =
  | AcquireRequest
  | ReleaseRequest
  | ReadRequest
  | AcquirePermitsRequest
  | ReleasePermitsRequest
  | ReadPermitsRequest
  | { readonly type: "openSession"; readonly session: string; readonly leaseUs: number }
  | { readonly type: "renewSession"; readonly session: string }
  | { readonly type: "closeSession"; readonly session: string }
  | OfferRequest;

export interface AcquireRequest {
  readonly type: "acquire";
  readonly lock: string;
  readonly principal: string;
  readonly mode: LockMode;
  /** The minimum duration of the hold, from when the request was sent. A session's hold expires with the session. */
  readonly leaseUs: number;
  /** The holder's name as reads show it: the owner, or the node for `once:`. Only a grant reveals a session's name. */
  readonly shown: string | undefined;
  /**
   * The request is part of a multi-lock (rule L6). A waiting multi-lock holds none of its locks, but blocks later
   * requests.
   */
  readonly joint?: boolean;
}

export interface ReleaseRequest {
  readonly type: "release";
  readonly lock: string;
  /** Undefined if the release may end any anonymous (`once:`) hold that reads show under the name `shown`. */
  readonly principal: string | undefined;
  readonly shown: string | undefined;
  readonly token: number | undefined;
}

export interface ReadRequest {
  readonly type: "read";
  readonly lock: string;
}

export interface AcquirePermitsRequest extends Pick<AcquireRequest, "principal" | "leaseUs" | "shown"> {
  readonly type: "acquirePermits";
  readonly semaphore: string;
  readonly permits: number;
  readonly limit: number;
}

/** Releases all permits of the hold. */
export interface ReleasePermitsRequest extends Pick<ReleaseRequest, "principal" | "shown" | "token"> {
  readonly type: "releasePermits";
  readonly semaphore: string;
}

export interface ReadPermitsRequest {
  readonly type: "readPermits";
  readonly semaphore: string;
}

export interface OfferRequest {
  readonly type: "offer";
  readonly resource: string;
  readonly token: number;
}

export type ClientAnswer =
  /** The request ended without revealing anything about its object. */
  | { readonly type: "nothing" }
  | { readonly type: "done" }
  | { readonly type: "granted"; readonly mode: LockMode; readonly token: number; readonly shown: string }
  | PermitsGranted
  | Refused
  /** A closed session, with the locks and semaphores that it held, if known. */
  | {
      readonly type: "closed";
      readonly released: readonly string[] | undefined;
      readonly releasedSemaphores: readonly string[] | undefined;
    }
  | LockShown
  | PermitsShown
  | { readonly type: "highest"; readonly highest: number };

/** An error that reveals something about the state. */
export interface Refused {
  readonly type: "refused";
  readonly code: RefusalCode;
  /** With `stale_token`: the hold's token. */
  readonly highest?: number | undefined;
  /** With `semaphore_limit`: the current limit. */
  readonly limit?: number | undefined;
  /** With `permits_conflict`: how many permits the principal holds. */
  readonly permits?: number | undefined;
}

export interface PermitsGranted {
  readonly type: "permitsGranted";
  readonly limit: number;
  /** In ascending order. */
  readonly slots: readonly number[];
  readonly token: number;
  readonly shown: string;
}

export interface ShownHolder {
  readonly owner: string;
  readonly slots: readonly number[];
  readonly token: number;
}

export interface PermitsShown {
  readonly type: "permitsShown";
  /** `limit` and `available` are undefined while no permits are held. */
  readonly limit: number | undefined;
  readonly available: number | undefined;
  readonly holders: readonly ShownHolder[];
}

export interface LockShown {
  readonly type: "shown";
  /** Undefined if the lock is free. */
  readonly mode: LockMode | undefined;
  readonly token: number | undefined;
  readonly owners: readonly string[];
}

const refusals = [
  "lock_held",
  "deadlock",
  "upgrade_conflict",
  "not_owner",
  "not_held",
  "stale_token",
  "session_expired",
  "semaphore_limit",
  "permits_conflict",
] as const;
export type RefusalCode = (typeof refusals)[number];

/** Whether the error reveals state. Other errors only mean that the request had no effect. */
export function isRefusal(code: string | undefined): code is RefusalCode {
  return refusals.some((refusal) => refusal === code);
}

/**
 * One logical operation: attempts under the same idempotency key are merged, and errors that reveal nothing are
 * dropped.
 *
 * @typeParam Source the records that it was built from
 */
export interface ClientOperation<Source> extends ModelOperation<ClientRequest, ClientAnswer> {
  readonly source: Source;
}

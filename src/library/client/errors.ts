import type { ErrorCode } from "../../api/errors.ts";
import { brand } from "./brand.ts";

/** The failures that the client detects itself. */
export type ClientErrorCode =
  /** No node could be reached, or none answered in time. */
  | "no_connection"
  /** The caller's `AbortSignal` ended the call. `cause` is the signal's reason. */
  | "aborted"
  /** The client has been closed. */
  | "closed"
  /** The reply did not come from a compatible node, or a value could not be parsed. */
  | "bad_reply"
  /** The lease of a lock or of permits has ended, or may have. */
  | "lock_lost"
  /** A message may have been delivered to another worker. */
  | "delivery_lost"
  /** A message's handler ran longer than its worker's `handlerTimeoutMs`. */
  | "job_timeout"
  /** The job whose result was awaited has failed its last attempt. */
  | "job_failed"
  /** The job whose result was awaited had not finished after `waitMs`. It may still run. */
  | "job_pending"
  /** A cache loader ran longer than its `loaderTimeoutMs`. */
  | "load_timeout"
  /** Another caller's load, for which this call waited, has failed. */
  | "load_failed"
  /**
   * A listener without `onGap` has stopped, because events of its topic may be missing. Or a store changes faster than
   * its listener can read it.
   */
  | "gap"
  /** A ledger receipt does not prove its entry. */
  | "bad_proof";

export interface ErrorFacts {
  readonly outcome?: "definite" | "unknown" | undefined;
  readonly retryable?: boolean | undefined;
  readonly status?: number | undefined;
  readonly details?: Readonly<Record<string, unknown>> | undefined;
  readonly url?: string | undefined;
  readonly traceId?: string | undefined;
  readonly cause?: unknown;
}

/** Every failure that the client reports. */
export class MufakatError extends Error {
  static {
    brand(this, "MufakatError");
  }

  override name = "MufakatError";
  /** `definite`: the call had no effect and never will. `unknown`: it may have taken effect, or still may. */
  readonly outcome: "definite" | "unknown";
  /** The cause is temporary. The client has already retried as far as that was safe. */
  readonly retryable: boolean;
  /** The HTTP status, if a node returned the error. */
  readonly status: number | undefined;
  readonly details: Readonly<Record<string, unknown>> | undefined;
  /** The node that returned the error or failed to answer. */
  readonly url: string | undefined;
  /** The trace that the node's reply named. */
  readonly traceId: string | undefined;

  constructor(
    readonly code: ErrorCode | ClientErrorCode,
    message: string,
    facts: ErrorFacts = {},
  ) {
    super(message, facts.cause === undefined ? {} : { cause: facts.cause });
    this.outcome = facts.outcome ?? "definite";
    this.retryable = facts.retryable ?? false;
    this.status = facts.status;
    this.details = facts.details;
    this.url = facts.url;
    this.traceId = facts.traceId;
  }
}

/** The `error` member of a node's reply. */
export interface Refusal {
  readonly code: ErrorCode;
  readonly message: string;
  readonly details?: Readonly<Record<string, unknown>>;
  /** The node suggests a retry, as `Retry-After` does over HTTP. */
  readonly retry?: boolean;
  readonly trace_id?: string;
}

/** Converts a node's error reply. Only 500 and 504 leave the outcome unknown (rule Q2). */
export function refusalError(
  url: string,
  status: number,
  { code, message, details, retry, trace_id: traceId }: Refusal,
): MufakatError {
  const outcome = status === 500 || status === 504 ? "unknown" : "definite";
  const retryable = status >= 500 || retry === true || code === "cancelled" || code === "unreachable";
  return new MufakatError(code, message, { status, details, url, outcome, retryable, traceId });
}

export function connectionError(url: string, why: string, outcome: MufakatError["outcome"]): MufakatError {
  return new MufakatError("no_connection", `${url} does not answer: ${why}.`, { url, outcome, retryable: true });
}

/** It is retryable, because another node may have been upgraded already. */
export function unsupportedError(url: string, what: string): MufakatError {
  return new MufakatError("feature_level", `${url} does not support ${what}: upgrade it.`, { url, retryable: true });
}

export function abortError(signal: AbortSignal, outcome?: MufakatError["outcome"]): MufakatError {
  return new MufakatError("aborted", "The call was aborted.", { cause: signal.reason, outcome });
}

export function closedError(outcome?: MufakatError["outcome"]): MufakatError {
  return new MufakatError("closed", "The client has been closed.", { outcome });
}

/** Checks a numeric option, so that the message has the caller's name and unit instead of the API's. */
export function inRange(name: string, value: number, min: number, max: number): number {
  if (typeof value === "number" && value >= min && value <= max) return value;
  const shown = typeof value === "number" || value === undefined ? value : `a ${typeof value}`;
  throw new MufakatError("bad_request", `${name} must be a number from ${min} to ${max}, not ${shown}.`);
}

import type { LockMode } from "../../../../src/core/locks/types.ts";

/** `owner:a`, `session:s`, `once:7` */
export type ClaimantId = string;

export interface ModelRequest {
  readonly lock: string;
  readonly mode: LockMode;
}

export interface ModelHold {
  readonly lock: string;
  readonly claimant: ClaimantId;
  mode: LockMode;
  token: number;
  endsMs: number | undefined;
  readonly created: number;
  operation: number | undefined;
}

export interface ModelPermits {
  readonly semaphore: string;
  readonly limit: number;
  readonly claimant: ClaimantId;
  readonly slots: readonly number[];
  readonly token: number;
  endsMs: number | undefined;
  readonly created: number;
  operation: number | undefined;
}

/** A wait for one lock, a multi-lock, or permits (in which case `requests` is empty). */
export interface ModelWait {
  readonly claimant: ClaimantId;
  readonly requests: readonly ModelRequest[];
  readonly all: boolean;
  readonly semaphore: string | undefined;
  readonly permits: number;
  readonly limit: number;
  value: string | undefined;
  endsMs: number;
  ttlMs: number;
  readonly created: number;
  operations: number[];
}

export interface ModelEnd {
  readonly code: string;
  /** One token per granted lock, or the highest token for `stale_token`. */
  readonly tokens?: readonly number[];
  readonly slots?: readonly number[];
  /** The lock that blocked the request. */
  readonly lock?: string;
  /** The claimants that would be deadlocked. */
  readonly stuck?: readonly string[];
}

export interface ModelKey {
  end: ModelEnd | undefined;
  readonly claimant: ClaimantId;
  endsMs: number | undefined;
  readonly created: number;
  /** Operations that were answered with the grant and not cancelled. */
  readonly told: number[];
  /** Whether all attempts were cancelled. `endsMs` is then when the grant is released. */
  kept: boolean;
}

export interface Ask {
  readonly operation: number;
  readonly claimant: ClaimantId;
  readonly ttlMs: number;
  readonly waitMs: number;
  readonly key: string | undefined;
}

export function conflict(a: LockMode, b: LockMode): boolean {
  return a === "exclusive" || b === "exclusive";
}

/** Whether the wait has an incompatible position for that lock. */
export function wants(wait: ModelWait, { lock, mode }: ModelRequest): boolean {
  return wait.requests.some((request) => request.lock === lock && conflict(request.mode, mode));
}

export function same(a: ModelWait, b: Pick<ModelWait, "requests" | "all" | "semaphore" | "permits">): boolean {
  const text = (requests: readonly ModelRequest[]): string =>
    requests
      .map(({ lock, mode }) => `${lock}/${mode}`)
      .sort()
      .join();
  return (
    a.all === b.all && a.semaphore === b.semaphore && a.permits === b.permits && text(a.requests) === text(b.requests)
  );
}

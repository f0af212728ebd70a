/**
 * An idempotency key has two keys in the store. Its *record* holds the request's fingerprint, and later the response.
 * Its *lease* has a short TTL, and is renewed while a process runs the route. A record with neither a response nor a
 * lease belongs to a process that has crashed, so the next request takes it over.
 *
 * Taking over and finishing both change the record's version, and every write checks that version. So a process that
 * was only paused cannot overwrite its successor's response, and a late renewal cannot bring a lease back.
 */
import { limits } from "../api/limits.ts";
import { type Clock, sleep, systemClock } from "../clock.ts";
import { MufakatError } from "../errors.ts";
import type { Store } from "../store.ts";
import { warnOfOutage, warnOnce } from "../warnings.ts";
import type { StoredResponse } from "./stored-response.ts";

export interface KeptResponse {
  readonly status: number;
  /** Missing if the response could not be kept. */
  readonly content?: Pick<StoredResponse, "headers" | "base64">;
}

interface RequestRecord {
  readonly fingerprint: string;
  readonly response?: KeptResponse | undefined;
}

export interface ClaimSettings {
  readonly store: Store;
  /** Times the renewals of a lease. */
  readonly clock: Clock;
  readonly ttlMs: number;
  readonly leaseMs: number;
  readonly timeoutMs: number | undefined;
}

const RENEWALS_PER_LEASE = 3;
const RETRY_MS = 500;

const leaseOf = (id: string): string => `${id}:lease`;
const isMismatch = (error: unknown): boolean => error instanceof MufakatError && error.code === "version_mismatch";
const isTemporary = (error: unknown): error is MufakatError => error instanceof MufakatError && error.retryable;

/**
 * @param onRelease gets the work that goes on in the background after a claim with an unknown outcome
 * @returns the right to run the route, the first response, or why the request gets neither
 */
export async function claimKey(
  settings: ClaimSettings,
  id: string,
  fingerprint: string,
  onRelease: (released: Promise<void>) => void,
): Promise<Claim | KeptResponse | "running" | "reused"> {
  const { store, ttlMs, leaseMs, timeoutMs } = settings;
  const [entry, lease] = await store.readMany([id, leaseOf(id)], { timeoutMs });
  const record = entry?.value as RequestRecord | undefined;
  if (record !== undefined && record.fingerprint !== fingerprint) return "reused";
  if (record?.response !== undefined) return record.response;
  if (lease !== undefined) return "running";
  const attempt = { id, fingerprint, owner: crypto.randomUUID(), priorVersion: entry?.version ?? "none" };
  try {
    const { version } = await store
      .transaction()
      // A short `ttlMs` must not end the record while the route runs. Its expiry ends the renewals of a route that hangs.
      .set(id, { fingerprint }, { ttlMs: Math.max(ttlMs, limits.maxTtlMs), ifVersion: attempt.priorVersion })
      .set(leaseOf(id), attempt.owner, { ttlMs: leaseMs, ifVersion: "none" })
      .commit({ timeoutMs });
    return new Claim(settings, id, fingerprint, version);
  } catch (error) {
    if (isMismatch(error)) return "running";
    if (error instanceof MufakatError && error.outcome === "unknown") onRelease(release(settings, attempt));
    throw error;
  }
}

interface ClaimAttempt {
  readonly id: string;
  readonly fingerprint: string;
  /** The lease's first value, which tells it from another request's. */
  readonly owner: string;
  /** The record's version before the claim. */
  readonly priorVersion: string;
}

/**
 * Gives up a claim that may have committed, so that retries need not wait for its lease to expire. If it has not, the
 * record's new version keeps it from committing later. It keeps trying during an outage, and never rejects.
 */
async function release({ store, ttlMs, timeoutMs }: ClaimSettings, attempt: ClaimAttempt): Promise<void> {
  const { id, fingerprint, owner, priorVersion } = attempt;
  const deadlineMs = systemClock.monotonicMs() + limits.maxRecordingMs;
  while (systemClock.monotonicMs() < deadlineMs) {
    try {
      const [entry, lease] = await store.readMany([id, leaseOf(id)], { timeoutMs });
      const version = entry?.version ?? "none";
      if (lease === undefined ? version !== priorVersion : lease.value !== owner) return;
      await store
        .transaction()
        .set(id, { fingerprint }, { ttlMs, ifVersion: version })
        .delete(leaseOf(id), { ifVersion: lease?.version ?? "none" })
        .commit({ timeoutMs });
      return;
    } catch (error) {
      if (isMismatch(error)) continue;
      if (!isTemporary(error)) return;
      await sleep(systemClock, RETRY_MS);
    }
  }
}

/** Renews its lease until `finish` has ended. */
export class Claim {
  private stopTimer: (() => void) | undefined;
  private isFinished = false;

  constructor(
    private readonly settings: ClaimSettings,
    private readonly id: string,
    private readonly fingerprint: string,
    private readonly version: string,
  ) {
    this.renewAfter(settings.leaseMs / RENEWALS_PER_LEASE);
  }

  /**
   * Stores the response, and keeps trying during an outage. It never rejects.
   *
   * @param response undefined lets the next request run the route again
   * @param onOutage is called after each attempt that has timed out
   */
  async finish(response: KeptResponse | undefined, onOutage: () => void): Promise<void> {
    const deadlineMs = systemClock.monotonicMs() + limits.maxRecordingMs;
    for (let isFirst = true; ; isFirst = false) {
      try {
        await this.write(response);
        break;
      } catch (error) {
        if (isTemporary(error) && systemClock.monotonicMs() < deadlineMs) {
          warnOfOutage("idempotent() cannot store a response yet", error);
          onOutage();
          await sleep(systemClock, RETRY_MS);
        } else if (!isMismatch(error) && response?.content !== undefined) {
          // The store may be full, or the headers too large. The status alone is enough to prevent a second run.
          response = { status: response.status };
        } else {
          // After an unknown outcome, the changed version is most likely this process's own write.
          if (isFirst || !isMismatch(error)) warnOfSecondRun(error);
          break;
        }
      }
    }
    this.isFinished = true;
    this.stopTimer?.();
  }

  private write(response: KeptResponse | undefined): Promise<unknown> {
    const { store, ttlMs, timeoutMs } = this.settings;
    const record: RequestRecord = { fingerprint: this.fingerprint, response };
    return store
      .transaction()
      .set(this.id, record, { ttlMs, ifVersion: this.version })
      .delete(leaseOf(this.id))
      .commit({ timeoutMs });
  }

  private renewAfter(delayMs: number): void {
    if (!this.isFinished) this.stopTimer = this.settings.clock.after(delayMs, () => void this.renew());
  }

  private async renew(): Promise<void> {
    const { store, leaseMs, timeoutMs } = this.settings;
    try {
      const renewal = store.transaction().check(this.id, this.version).set(leaseOf(this.id), true, { ttlMs: leaseMs });
      await renewal.commit({ timeoutMs });
      this.renewAfter(leaseMs / RENEWALS_PER_LEASE);
    } catch (error) {
      if (!isMismatch(error) && (error as MufakatError).code !== "closed") this.renewAfter(RETRY_MS);
    }
  }
}

function warnOfSecondRun(error: unknown): void {
  warnOnce(
    isMismatch(error)
      ? "idempotent() has run a route twice for one key, because a process could not renew its lease. Raise leaseMs."
      : `idempotent() could not store a response, so a retry will run the route again: ${(error as MufakatError).code}.`,
  );
}

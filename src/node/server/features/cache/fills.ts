import type { CancelSignal } from "../../../../core/kernel/interrupt.ts";
import {
  type CachedValue,
  CacheError,
  type CacheHit,
  type Precondition,
  type Written,
} from "../../../engine/cache/cache-backend.ts";
import type { NodeClock } from "../../../io/clocks.ts";
import { kindOfKey } from "../../../../core/kernel/namespace-keys.ts";
import { contended, isMismatch, MAX_ATTEMPTS, placeholder, type PlaceholderFilter, tokenIn } from "./placeholders.ts";

/**
 * The bounds of the interval at which a node polls a key that another client is loading. Polling is cheap, because it
 * is a local hit until the key changes.
 */
const MIN_POLL_MS = 2;
const MAX_POLL_MS = 50;
/**
 * A fill's public id is this many leading characters of its token. The rest of the token is still too long to guess.
 */
const ID_LENGTH = 8;

export interface FillRequest {
  /** Must never repeat. Otherwise a duplicated request would revive a fill token that a delete has voided. */
  readonly newToken: () => string;
  readonly leaseMs: number;
  readonly waitMs: number;
  /**
   * Wait only for the load with this id. Otherwise a client could wait through any number of successive loads that each
   * end without a value.
   */
  readonly fillId?: string | undefined;
  readonly signal?: CancelSignal | undefined;
}

export type FillStart =
  | { readonly type: "found"; readonly hit: CacheHit }
  | { readonly type: "granted"; readonly token: string }
  /** Another client still held the token when the wait ended. */
  | { readonly type: "loading"; readonly fillId?: string | undefined };

/**
 * Fill tokens, which let one client load a missing value while the others wait.
 *
 * A token is valid while the key holds a placeholder that contains it, and every use of it is a compare-and-set on that
 * placeholder. A write or delete replaces the placeholder, and expiry, eviction or a node failure drops it. A replaced
 * value never returns (rule C1) and a version never repeats (rule C6), so a void token stays void.
 */
export class Fills {
  /** Placeholder writes in flight, by key. Concurrent misses of one key on this node share one write. */
  private readonly claims = new Map<string, Promise<boolean>>();
  /** The requests that wait for a fill to end, by its token. `maxPendingRequests` bounds them. */
  private readonly waiters = new Map<string, Set<() => void>>();

  constructor(
    private readonly cache: PlaceholderFilter,
    private readonly clock: NodeClock,
  ) {}

  /**
   * Returns the cached value, or else a fill token with which the caller may load it. Waits while another client holds
   * the key's token.
   */
  async begin(key: string, { newToken, leaseMs, waitMs, fillId, signal }: FillRequest): Promise<FillStart> {
    const untilMs = this.clock.monotonicMs() + waitMs;
    const isAborted = (): boolean => signal?.aborted === true;
    let found = await (isNewRead(key, fillId)
      ? this.cache.readUnfiltered(key, { signal })
      : this.cache.inspect(key, { signal }));
    for (let attempt = 0; !isAborted(); attempt++) {
      if (found === "unreachable") throw new CacheError(found);
      const held = tokenIn(found);
      if (typeof found === "object" && held === undefined) return { type: "found", hit: found };
      const leftMs = untilMs - this.clock.monotonicMs();
      const heldId = held?.slice(0, ID_LENGTH);
      if (heldId !== undefined && (leftMs <= 0 || heldId !== (fillId ?? heldId)))
        return { type: "loading", fillId: heldId };
      if (held === undefined) {
        if (leftMs <= 0 && attempt >= MAX_ATTEMPTS) break;
        const token = newToken();
        if (await this.claim(key, token, leaseMs)) {
          if (!isAborted()) return { type: "granted", token };
          await this.cancel(key, token);
        }
      } else await this.ended(key, held, leftMs, signal);
      found = await this.cache.inspect(key);
    }
    return { type: "loading" };
  }

  /** Stores the loaded value. @returns undefined if the token is void */
  complete(key: string, token: string, value: CachedValue, ttlMs: number | undefined): Promise<Written | undefined> {
    return this.withToken(key, token, (condition) => this.cache.inner.write(key, value, { condition, ttlMs }));
  }

  /** Makes the token valid for `leaseMs` from now. @returns false if it is void */
  async extend(key: string, token: string, leaseMs: number): Promise<boolean> {
    return (await this.complete(key, token, placeholder(token), leaseMs)) !== undefined;
  }

  /** Frees the key for the next client. @returns false if the token is void */
  async cancel(key: string, token: string): Promise<boolean> {
    return (await this.withToken(key, token, (condition) => this.cache.inner.remove(key, { condition }))) !== undefined;
  }

  /** @returns whether the key now holds a placeholder with this token */
  private async claim(key: string, token: string, ttlMs: number): Promise<boolean> {
    const other = this.claims.get(key);
    if (other !== undefined) return other.then(() => false);
    const write = (): Written | Promise<Written> =>
      this.cache.inner.write(key, placeholder(token), { condition: "none", ttlMs });
    const claim = unlessMismatch(write)
      .then((written) => written !== undefined)
      .finally(() => this.claims.delete(key));
    this.claims.set(key, claim);
    return claim;
  }

  private async withToken<Result>(
    key: string,
    token: string,
    change: (condition: Precondition) => Result | Promise<Result>,
  ): Promise<Result | undefined> {
    // A mismatch does not prove that the token is void: a concurrent extension also changes the version.
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const found = await this.cache.inspect(key);
      if (found === "unreachable") throw new CacheError(found);
      if (typeof found === "string" || tokenIn(found) !== token) return undefined;
      const result = await unlessMismatch(() => change({ version: found.version }));
      if (result !== undefined) return result;
    }
    throw contended();
  }

  /** Resolves when the fill may have ended, the time is up or the signal aborts. */
  private ended(key: string, token: string, waitMs: number, signal: CancelSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const waiters = this.waiters.get(token) ?? new Set();
      const wake = (): void => {
        stopTimer();
        signal?.removeEventListener("abort", wake);
        waiters.delete(wake);
        resolve();
      };
      const stopTimer = this.clock.after(Math.ceil(waitMs), wake);
      signal?.addEventListener("abort", wake);
      waiters.add(wake);
      if (!this.waiters.has(token)) void this.watch(key, token, waiters);
    });
  }

  /** Polls once for all of a fill's waiters on this node. After a failed read, each waiter reads for itself. */
  private async watch(key: string, token: string, waiters: Set<() => void>): Promise<void> {
    this.waiters.set(token, waiters);
    for (let pollMs = MIN_POLL_MS; waiters.size > 0; pollMs = Math.min(pollMs + 1, MAX_POLL_MS)) {
      await new Promise<void>((resolve) => this.clock.after(pollMs, resolve));
      if (tokenIn(await this.cache.inspect(key).catch(() => undefined)) !== token) break;
    }
    this.waiters.delete(token);
    for (const wake of waiters) wake();
  }
}

/**
 * Whether the request should count as a read in the statistics. A request with a `fillId` continues a read that has
 * already been counted, and so does a request for a namespace's key, which the client always reads before it asks to
 * load it.
 */
export function isNewRead(key: string, fillId: string | undefined): boolean {
  return fillId === undefined && kindOfKey(key) === "plain";
}

async function unlessMismatch<Result>(change: () => Result | Promise<Result>): Promise<Result | undefined> {
  try {
    return await change();
  } catch (error) {
    if (isMismatch(error)) return undefined;
    throw error;
  }
}

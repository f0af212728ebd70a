import { limits } from "../api/limits.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { sleep } from "../clock.ts";
import { abortError, closedError, inRange, MufakatError } from "../errors.ts";
import type { RawJson } from "../json.ts";
import type { Output } from "../operations.ts";

/** @param signal aborts if the call is aborted or the client is closed */
export type Loader<T> = (signal: AbortSignal) => T | RawJson | PromiseLike<T | RawJson>;

export interface LoadOptions extends RequestOptions {
  /** The TTL of the loaded value. */
  readonly ttlMs?: number | undefined;
  /** How long to wait for other loaders before failing with `lock_held`. Defaults to 60,000. */
  readonly waitMs?: number | undefined;
  /** How long the other callers wait if this process dies while it loads. Defaults to 10,000. */
  readonly leaseMs?: number | undefined;
}

interface Fill {
  readonly key: string;
  readonly fill_token: string;
}

type Begun = Output<"cache.beginFill">;
type Loaded = Pick<Output<"cache.read">, "data" | "content"> | undefined;

const DEFAULT_WAIT_MS = 60_000;
const DEFAULT_LEASE_MS = 10_000;
/** The longest wait of one request. Short, because the runtime may queue an extension behind waiting requests. */
const POLL_MS = 2_000;
/** The time for giving a token back. If that fails, the token expires. */
const CANCEL_MS = 2_000;

/** Runs one client's `getOrLoad` calls on the cache's fill tokens. */
export class Loads {
  /**
   * For each key with a waiting request, the other callers to wake when it ends. Otherwise the callers' requests could
   * occupy all HTTP connections, and the loader could not store its value.
   */
  private readonly followers = new Map<string, Set<() => void>>();

  constructor(private readonly caller: Caller) {}

  /** @param ttl in seconds */
  async getOrLoad(
    key: string,
    loader: Loader<unknown>,
    ttl: number | undefined,
    options: LoadOptions,
  ): Promise<Loaded> {
    const { caller } = this;
    if (typeof loader !== "function") throw new MufakatError("bad_request", "The loader must be a function.");
    const leaseMs = inRange("leaseMs", options.leaseMs ?? DEFAULT_LEASE_MS, limits.minTtlMs, limits.maxFillMs);
    const untilMs = caller.clock.monotonicMs() + inRange("waitMs", options.waitMs ?? DEFAULT_WAIT_MS, 0, Infinity);
    const repeatable = { ...options, repeatable: true };
    const begin = (waitMs: number): Promise<Begun> =>
      caller.call("cache.beginFill", { key, lease: leaseMs / 1000, wait: waitMs / 1000 }, repeatable);
    let begun = await begin(0);
    while (begun.status === "loading") {
      const waitMs = Math.min(POLL_MS, untilMs - caller.clock.monotonicMs());
      if (waitMs <= 0) throw new MufakatError("lock_held", "Another caller is still loading the value after waitMs.");
      begun = await this.wait(key, waitMs, begin, options.signal);
    }
    if (begun.status === "found") return begun;
    const fill = { key, fill_token: begun.fill_token };
    const data = await this.load(fill, loader, leaseMs, options.signal);
    if (data === undefined) return undefined;
    await caller.call("cache.completeFill", { ...fill, data, ttl }, repeatable).catch(async (error: MufakatError) => {
      if (error.code === "stale_token") return;
      await this.cancel(fill);
      // The value is good without the cache, but a value that can never be stored is the caller's mistake.
      if (!error.retryable) throw error;
    });
    return { data };
  }

  /** Callers share a wait but never a reply, which may be older than a write that preceded the later call (rule C1). */
  private async wait(
    key: string,
    waitMs: number,
    begin: (waitMs: number) => Promise<Begun>,
    signal: AbortSignal | undefined,
  ): Promise<Begun> {
    const followers = this.followers.get(key);
    if (followers === undefined) {
      this.followers.set(key, new Set());
      return begin(waitMs).finally(() => {
        this.followers.get(key)?.forEach((wake) => wake());
        this.followers.delete(key);
      });
    }
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        stopTimer();
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      const stopTimer = this.caller.clock.after(signal?.aborted === true ? 0 : waitMs, wake);
      signal?.addEventListener("abort", wake);
      followers.add(wake);
    });
    return begin(0);
  }

  /** Runs the loader while it extends the token. Gives the token back unless there is a value to store. */
  private async load(
    fill: Fill,
    loader: Loader<unknown>,
    leaseMs: number,
    signal: AbortSignal | undefined,
  ): Promise<RawJson | undefined> {
    const { caller } = this;
    const [loading, extending] = [new AbortController(), new AbortController()];
    const abort = (): void => signal && loading.abort(abortError(signal));
    let cancelled: Promise<unknown> | undefined;
    const close = (): Promise<unknown> => {
      loading.abort(closedError());
      return (cancelled ??= this.cancel(fill));
    };
    let data: RawJson | undefined;
    try {
      signal?.addEventListener("abort", abort);
      caller.closers.leases.add(close);
      void this.keepAlive(fill, leaseMs, extending.signal);
      const value = await new Promise((resolve, reject) => {
        if (signal?.aborted === true) throw abortError(signal);
        loading.signal.addEventListener("abort", () => reject(loading.signal.reason));
        Promise.resolve(loader(loading.signal)).then(resolve, reject);
      });
      if (value !== undefined) data = caller.stringify(value);
      return data;
    } finally {
      extending.abort();
      signal?.removeEventListener("abort", abort);
      if (data === undefined) await (cancelled ??= this.cancel(fill));
      caller.closers.leases.delete(close);
    }
  }

  /** Stops after `maxFillMs`, so that a loader that hangs does not block its key indefinitely. */
  private async keepAlive(fill: Fill, leaseMs: number, signal: AbortSignal): Promise<void> {
    const { caller } = this;
    const untilMs = caller.clock.monotonicMs() + limits.maxFillMs - leaseMs;
    while (caller.clock.monotonicMs() < untilMs) {
      try {
        await sleep(caller.clock, leaseMs / 3, signal);
        await caller.call("cache.extendFill", { ...fill, lease: leaseMs / 1000 }, { signal, repeatable: true });
      } catch (error) {
        if (!(error as MufakatError).retryable) return;
      }
    }
  }

  private cancel(fill: Fill): Promise<unknown> {
    return this.caller.call("cache.cancelFill", fill, { repeatable: true, timeoutMs: CANCEL_MS }).catch(() => {});
  }
}

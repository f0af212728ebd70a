import { onAbort } from "../abort.ts";
import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { settles, sleep } from "../clock.ts";
import { bindContext } from "../context.ts";
import { abortError, closedError, MufakatError } from "../errors.ts";
import type { RawJson } from "../json.ts";
import type { Output } from "../operations.ts";
import { warnOfOutage, warnOnce } from "../warnings.ts";

/** @param signal aborts if the call is aborted or the client is closed */
export type Loader<T> = (signal: AbortSignal) => T | RawJson | PromiseLike<T | RawJson>;

/** A value, or undefined for none. It has a version if it came from the cache, and none if this client loaded it. */
export type Loaded = (Pick<Output<"cache.read">, "data" | "content"> & { readonly version?: string }) | undefined;

/** One call of `getOrLoad`. */
export interface Load {
  readonly key: string;
  readonly loader: Loader<unknown>;
  /** How long the loaded value stays in the cache, in seconds. */
  readonly ttl: number | undefined;
  readonly leaseMs: number;
  readonly timeoutMs: number;
  readonly loaderTimeoutMs: number;
  readonly signal: AbortSignal | undefined;
  readonly steps?: LoadSteps | undefined;
}

/** The steps that a cache namespace runs around a loader. Neither step counts towards the loader's time limit. */
export interface LoadSteps {
  /** Runs before a loader whose value is to be stored. */
  beforeLoad(): Promise<void>;
  /** Runs after the loader, as a part of storing its value. @returns false to store nothing */
  beforeStore(): Promise<boolean>;
}

/** The timeout for giving back a fill token, the right to load a key. If that fails, the token expires by itself. */
const CANCEL_MS = 2_000;

/** Runs the loader, and stores nothing. */
export function runLoader(caller: Caller, { key, loader, loaderTimeoutMs, signal }: Load): Promise<Loaded> {
  const loading = new AbortController();
  const stopListening = onAbort(signal, () => signal && loading.abort(abortError(signal)));
  const close = async (): Promise<void> => loading.abort(closedError());
  caller.closers.leases.add(close);
  const timeOut = (): void => {
    const shown = JSON.stringify(key.slice(0, limits.maxShownName));
    loading.abort(new MufakatError("load_timeout", `The loader of ${shown} ran longer than ${loaderTimeoutMs} ms.`));
  };
  // A timer of more than 24 days would fire at once.
  const stopTimer = loaderTimeoutMs > limits.maxTtlMs ? undefined : caller.clock.after(loaderTimeoutMs, timeOut);
  return new Promise((resolve, reject) => {
    if (signal?.aborted) throw abortError(signal);
    onAbort(loading.signal, () => reject(loading.signal.reason));
    Promise.resolve(bindContext(loader)(loading.signal)).then(resolve, reject);
  })
    .then((value) => (value === undefined ? value : { data: caller.stringify(value) }))
    .finally(() => {
      stopTimer?.();
      stopListening();
      caller.closers.leases.delete(close);
    });
}

/**
 * Runs the loader, and keeps extending the *fill token*, the cluster's exclusive right to load this key. Then it stores
 * the value, or gives the token back.
 *
 * @param restMs how long the call waits for the store or the give-back, which then goes on in the background
 */
export async function fill(caller: Caller, load: Load, token: string, restMs: number): Promise<Loaded> {
  const input = { key: load.key, fill_token: token };
  const extending = new AbortController();
  const heldUntilMs = caller.clock.monotonicMs() + limits.maxFillMs;
  let cancelled: Promise<unknown> | undefined;
  const cancel = (): Promise<unknown> =>
    (cancelled ??= caller.call("cache.cancelFill", input, { repeatable: true, timeoutMs: CANCEL_MS }).catch(() => {}));
  const complete = async (data: unknown): Promise<unknown> => {
    if (load.steps !== undefined && !(await load.steps.beforeStore())) return cancel();
    const options = { repeatable: true, timeoutMs: load.timeoutMs };
    return caller.call("cache.completeFill", { ...input, data, ttl: load.ttl }, options);
  };
  const store = (data: unknown): Promise<unknown> =>
    complete(data).catch(async (error: MufakatError) => {
      if (error.code === "stale_token") return caller.clock.monotonicMs() > heldUntilMs ? warnOfSlow() : undefined;
      // After a temporary failure, the call still returns the loaded value. A permanent refusal means that the value
      // can never be stored, so the caller gets that error.
      if (error.retryable)
        warnOfOutage("the cache could not store a loaded value, so its loader will run again", error);
      else refusal = error;
      await cancel();
    });
  let refusal: MufakatError | undefined;
  let loaded: Loaded;
  caller.closers.leases.add(cancel);
  void keepAlive(caller, input, load.leaseMs, heldUntilMs, extending.signal);
  try {
    if (load.steps !== undefined) await load.steps.beforeLoad();
    loaded = await runLoader(caller, load);
  } finally {
    extending.abort();
    const ending = (loaded ? store(loaded.data) : cancel()).then(() => caller.closers.leases.delete(cancel));
    await settles(caller.clock, ending, restMs, load.signal);
  }
  if (refusal) throw refusal;
  return loaded;
}

function warnOfSlow(): void {
  warnOnce(`a loader ran longer than ${limits.maxFillMs / 1000} s, so its value was not stored.`);
}

/** Keeps extending the fill token, so that it lasts until `heldUntilMs`. */
async function keepAlive(
  caller: Caller,
  input: { readonly key: string; readonly fill_token: string },
  leaseMs: number,
  heldUntilMs: number,
  signal: AbortSignal,
): Promise<void> {
  while (caller.clock.monotonicMs() < heldUntilMs - leaseMs) {
    try {
      await sleep(caller.clock, leaseMs / 3, signal);
      await caller.call("cache.extendFill", { ...input, lease: leaseMs / 1000 }, { signal, repeatable: true });
    } catch (error) {
      if (!(error as MufakatError).retryable) return;
    }
  }
}

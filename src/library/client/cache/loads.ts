import { utf8Length } from "../../../core/kernel/utf8.ts";
import { limits } from "../api/limits.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { settles } from "../clock.ts";
import { bindContext } from "../context.ts";
import { abortError, closedError, inRange, MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";
import { type OptionReaders, requestOptions } from "../options.ts";
import { readFlag, readLimit, readHook, readNumber, refuseGenerator } from "../values.ts";
import { warnOfOutage } from "../warnings.ts";
import { fill, type Load, type Loaded, type Loader, type LoadSteps, runLoader } from "./fill.ts";
import { type CacheBreaker, FAIL_OPEN_MS } from "./breaker.ts";

export interface FailOpenOptions {
  /**
   * While the cache is unavailable, reads miss, loaders run at once, and nothing is stored. With this option,
   * `timeoutMs` defaults to 1,000, and only the calls that discover the outage wait that long. A single slow key
   * affects only its own calls.
   */
  readonly failOpen?: boolean | undefined;
  /** Receives the cause, just before the call goes on without the cache. Defaults to a warning once a minute. */
  readonly onFailOpen?: ((error: MufakatError) => void) | undefined;
}

export interface LoadOptions extends RequestOptions, FailOpenOptions {
  /** The TTL of the loaded value. */
  readonly ttlMs?: number | undefined;
  /** How long to wait for other loaders before failing with `lock_held`. Defaults to 60,000. */
  readonly waitMs?: number | undefined;
  /** How long the other callers wait if this process dies while it loads. Defaults to 10,000. */
  readonly leaseMs?: number | undefined;
  /**
   * How long the loader may run. Then its signal aborts, another caller may load, and the call throws `load_timeout`.
   * Without it, a loader runs on, but gives its key up after ten minutes.
   */
  readonly loaderTimeoutMs?: number | undefined;
}

export const loadOptions: OptionReaders<LoadOptions> = {
  ...requestOptions,
  ttlMs: readNumber,
  waitMs: readLimit,
  leaseMs: readNumber,
  loaderTimeoutMs: readLimit,
  failOpen: readFlag,
  onFailOpen: readHook,
};

interface Call extends Load {
  readonly options: LoadOptions;
  /** When the call's `waitMs` runs out, on the monotonic clock. */
  readonly untilMs: number;
  /** When the current request's wait at the node ends. `timeoutMs` counts from then. */
  stepEndMs: number;
  /** The id of the fill (another caller's load) that this call waits for. Empty if the node reports no fill ids. */
  fillId?: string | undefined;
}

type Reply = Output<"cache.beginFill"> | { readonly status: "failed"; readonly error: MufakatError };

/** One request, which the concurrent calls for a key share. */
interface Round {
  /**
   * How many calls had begun when the request was sent. A call that began later must not take its value, which may
   * predate a write that completed before that call (rule C1).
   */
  readonly calls: number;
  readonly dueMs: number;
  readonly reply: Promise<Reply>;
  /** The load that one of the sharing calls has started after the reply. */
  load?: SharedLoad;
}

interface SharedLoad {
  readonly result: Promise<Loaded>;
  /** The signal of the call that runs it. */
  readonly signal: AbortSignal | undefined;
  readonly hasLoaderRun: () => boolean;
}

export const DEFAULT_WAIT_MS = 60_000;
const DEFAULT_LEASE_MS = 10_000;
/**
 * The longest wait of one request. It is short, because the runtime may limit its connections, and queue the request
 * that extends a fill token behind waiting ones.
 */
const POLL_MS = 2_000;

/**
 * Runs one client's `getOrLoad` calls. On a miss, the cluster grants one caller a *fill token*, the right to load the
 * key, and the others wait. Each call runs its own loop, so a loader runs in its caller's async context.
 *
 * A call waits for at most two loads. If the first leaves no value, the calls that waited for it share the result of a
 * second, or fail with it. If another process has the token for that second load, this process runs its own loader in
 * parallel, because it would never learn that the other has failed.
 */
export class Loads {
  private readonly rounds = new Map<string, Round>();
  private calls = 0;

  constructor(
    private readonly caller: Caller,
    private readonly breaker: CacheBreaker,
  ) {}

  /** @param ttl in seconds */
  getOrLoad(
    key: string,
    loader: Loader<unknown>,
    ttl: number | undefined,
    options: LoadOptions,
    steps?: LoadSteps,
  ): Promise<Loaded> {
    const call = this.newCall(key, loader, ttl, options);
    return this.run(steps === undefined ? call : { ...call, steps });
  }

  /** Runs the loader with the call's signal and time limit, and stores nothing. */
  runUncached(key: string, loader: Loader<unknown>, options: LoadOptions): Promise<Loaded> {
    return runLoader(this.caller, this.newCall(key, loader, undefined, options));
  }

  private newCall(key: string, loader: Loader<unknown>, ttl: number | undefined, options: LoadOptions): Call {
    const { caller } = this;
    const { signal, failOpen, timeoutMs = Math.min(caller.timeoutMs, failOpen ? FAIL_OPEN_MS : Infinity) } = options;
    readLoader(loader);
    // Validate the key here, because during an outage no node does.
    if (failOpen) inRange("The key's length", typeof key === "string" ? utf8Length(key) : 0, 1, limits.maxNameBytes);
    inRange("timeoutMs", timeoutMs, 1, limits.maxRetryMs);
    const leaseMs = inRange("leaseMs", options.leaseMs ?? DEFAULT_LEASE_MS, limits.minTtlMs, limits.maxFillMs);
    const stepEndMs = caller.clock.monotonicMs();
    const waitMs = inRange("waitMs", options.waitMs ?? DEFAULT_WAIT_MS, 0, Infinity);
    const untilMs = stepEndMs + waitMs;
    const loaderTimeoutMs = inRange("loaderTimeoutMs", options.loaderTimeoutMs ?? Infinity, 1, Infinity);
    return { key, loader, ttl, leaseMs, timeoutMs, loaderTimeoutMs, signal, options, untilMs, stepEndMs };
  }

  private async run(call: Call): Promise<Loaded> {
    const { caller } = this;
    const { clock } = caller;
    const { signal, timeoutMs, untilMs } = call;
    const { failOpen } = call.options;
    const number = ++this.calls;
    let hasWaited = false;
    for (;;) {
      if (signal?.aborted) throw abortError(signal);
      const outage = failOpen && !caller.isClosing && this.breaker.causeFor(call.key);
      if (outage) return this.failOpen(call, outage);
      const { fillId } = call;
      const isWaiting = fillId !== undefined;
      const dueMs = call.stepEndMs + timeoutMs;
      const lane = `${!failOpen} ${fillId} ${call.key}`;
      const joined = this.rounds.get(lane);
      const round = joined ?? this.send(lane, call);
      const follow = (work: Promise<unknown>, endMs: number): Promise<boolean> =>
        settles(clock, work, endMs - clock.monotonicMs(), signal);
      const isAnswered = !joined || (await follow(round.reply, isWaiting ? untilMs : dueMs));
      const reply = isAnswered ? await round.reply : failed(lateError(call, isWaiting));
      const nowMs = clock.monotonicMs();
      if (reply.status === "failed") {
        const { error } = reply;
        if (failOpen && error.retryable) {
          this.breaker.failed(call.key, error, call.stepEndMs);
          return this.failOpen(call, error);
        }
        // The shared request may have failed on another call's signal or earlier deadline. That must not fail this
        // call.
        const isForeign = error.retryable ? dueMs > round.dueMs + timeoutMs / 10 : error.code === "aborted";
        if (joined && isAnswered && isForeign) continue;
        throw error;
      }
      this.breaker.answered(nowMs);
      const isFresh = number <= round.calls;
      if (reply.status === "found" && isFresh) return reply;
      const isReplaced = reply.status === "loading" && fillId && reply.fill_id !== fillId;
      if (!round.load && (isReplaced || reply.status === "granted")) {
        round.load = this.start(call, reply.status === "granted" ? reply.fill_token : undefined, dueMs - nowMs);
        return round.load.result;
      }
      if (round.load && hasWaited) {
        if (!(await follow(round.load.result, untilMs))) throw lateError(call, true);
        if (round.load.signal?.aborted !== true) return this.resultForWaiter(round.load, call.key);
      }
      hasWaited ||= reply.status !== "found";
      call.fillId = reply.status === "loading" && isFresh ? (reply.fill_id ?? "") : undefined;
      if (call.fillId !== undefined && nowMs >= untilMs) throw lateError(call, true);
      // A closing client still waits one poll for another caller's load, so that a running handler can get a quick
      // result.
      if (call.fillId !== undefined && isWaiting && caller.isClosing) throw closedError();
      call.stepEndMs = Math.min(untilMs, clock.monotonicMs() + (call.fillId === undefined ? 0 : POLL_MS));
    }
  }

  /** Without a fill token, the result is not stored. */
  private start(call: Call, token: string | undefined, restMs: number): SharedLoad {
    let hasRun = false;
    const load: Load = { ...call, loader: (signal) => ((hasRun = true), call.loader(signal)) };
    const result = token === undefined ? runLoader(this.caller, load) : fill(this.caller, load, token, restMs);
    return { result, signal: call.signal, hasLoaderRun: () => hasRun };
  }

  /** A loader's error may name its caller or that caller's credentials, so no other call gets it, even as a cause. */
  private resultForWaiter({ result, hasLoaderRun }: SharedLoad, key: string): Promise<Loaded> {
    return result.catch((error: unknown) => {
      if (!hasLoaderRun() && error instanceof MufakatError) throw error;
      if (this.caller.isClosing) throw closedError();
      const shown = JSON.stringify(key.slice(0, limits.maxShownName));
      const message = `This call has waited for another caller's load of ${shown}, which failed. That caller got the error.`;
      throw new MufakatError("load_failed", message);
    });
  }

  private send(lane: string, { key, leaseMs, timeoutMs, signal, options, stepEndMs, fillId }: Call): Round {
    const waitMs = stepEndMs - this.caller.clock.monotonicMs();
    const input = { key, lease: leaseMs / 1000, wait: Math.max(0, waitMs) / 1000, fill_id: fillId || undefined };
    const stopWatching = options.failOpen ? this.breaker.watch(Math.max(0, waitMs + timeoutMs / 2)) : undefined;
    const reply = this.caller
      .call("cache.beginFill", input, {
        signal,
        timeoutMs: Math.max(1, timeoutMs + Math.min(0, waitMs)),
        repeatable: true,
        retryMs: options.failOpen ? 0 : undefined,
      })
      .catch(failed)
      .finally(() => {
        stopWatching?.();
        this.rounds.delete(lane);
      });
    const round = { calls: this.calls, dueMs: stepEndMs + timeoutMs, reply };
    this.rounds.set(lane, round);
    return round;
  }

  /**
   * Runs the loader without the cache. It has no fill token and stores nothing, so it cannot overwrite a newer value.
   */
  private failOpen(call: Call, outage: MufakatError): Promise<Loaded> {
    reportFailOpen(call.options, outage);
    return runLoader(this.caller, call);
  }
}

export function reportFailOpen({ onFailOpen }: FailOpenOptions, cause: MufakatError): void {
  if (onFailOpen) bindContext(onFailOpen)(cause);
  else warnOfOutage("calls with failOpen go on without the cache", cause);
}

export function readLoader<Given>(loader: Given): Given {
  if (typeof loader !== "function") throw new MufakatError("bad_request", "The loader must be a function.");
  refuseGenerator(loader, "The loader");
  return loader;
}

function failed(error: MufakatError): Reply {
  return { status: "failed", error };
}

/** The error for a call that has stopped waiting for a request or a load that it shares. */
function lateError({ key, signal }: Call, isWaiting: boolean): MufakatError {
  if (signal?.aborted) return abortError(signal);
  return isWaiting
    ? new MufakatError("lock_held", `Another caller is still loading "${key}" after waitMs.`)
    : new MufakatError("no_connection", `No node answered for "${key}" in time.`, { retryable: true });
}

import { ChurnMap } from "../../../core/kernel/churn.ts";
import { limits } from "../api/limits.ts";
import type { CacheBreaker, Keys } from "../cache/breaker.ts";
import { minimalWrite, requireJsonValue, unlessMiss } from "../cache/replies.ts";
import type { Caller, CallOptions } from "../caller.ts";
import { settles } from "../clock.ts";
import type { MufakatError } from "../errors.ts";
import type { RawJson } from "../json.ts";
import type { NearCache } from "../near-cache.ts";
import type { Input, Output } from "../operations.ts";

/** The signal and time limits that all requests of one call share. */
export interface Budget {
  readonly signal: AbortSignal | undefined;
  readonly failOpen: boolean | undefined;
  /** The end of the call's time, on the monotonic clock. */
  readonly dueMs: number;
  /** A time limit for each request, used instead of `dueMs` if the call has `failOpen` and no `timeoutMs`. */
  readonly requestMs: number | undefined;
  /** The call has neither a signal nor a time limit of its own, so it can share a request. */
  readonly isPlain: boolean;
}

/** The JSON and the version of a cache key. */
export interface Cell {
  readonly text: string;
  readonly version: string;
  readonly expiresInMs: number | undefined;
  /** Set for an entry from the near cache. Call it after checking the entry's tags, to count a hit or a miss. */
  readonly onChecked?: (isCurrent: boolean) => void;
}

export interface Write {
  readonly key: string;
  readonly data: RawJson;
  /** In seconds. */
  readonly ttl?: number | undefined;
  readonly if_version?: string | undefined;
}

type Step = { readonly op: "get"; readonly key: string } | ({ readonly op: "set" } & Write);
type StepResult = Output<"cache.batch">["results"][number];

/** The time that a batch gets for each of its keys, on top of `requestMs`. */
const MS_PER_KEY = 1;
const STALL_MS = 20;

/**
 * Reads and writes the cache keys of namespaces: several in one request, and through the near cache if there is one.
 */
export class Cells {
  private readonly reads = new ChurnMap<string, Promise<Cell | undefined>>();
  private readonly removals = new Map<string, Promise<unknown>>();

  constructor(
    private readonly caller: Caller,
    private readonly breaker: CacheBreaker,
    private readonly near: NearCache | undefined,
  ) {}

  /** A near cache hit needs no request, so it is served even during an outage, for as long as its lease lasts. */
  read(keys: readonly string[], budget: Budget): Promise<(Cell | undefined)[]> {
    const { near } = this;
    if (near === undefined) return this.fetch(keys, budget);
    return near.readAll(keys, budget, (key, request) => this.share(key, budget, () => this.send(key, budget, request)));
  }

  /** Reads from the cluster, bypassing the near cache. */
  fetch(keys: readonly string[], budget: Budget): Promise<(Cell | undefined)[]> {
    return this.run(
      keys.map((key) => ({ op: "get", key })),
      budget,
    );
  }

  /**
   * Sends writes that are safe to retry.
   *
   * @returns what each key holds afterwards: the written value, or the existing one if the write's condition failed
   */
  async write(writes: readonly Write[], budget: Budget): Promise<(Cell | undefined)[]> {
    const cells = await this.run(
      writes.map((write) => ({ op: "set", ...write })),
      budget,
    );
    const refused = writes.filter((_, at) => cells[at] === undefined).map(({ key }) => key);
    const found = (await this.fetch(refused, budget)).values();
    return cells.map((cell) => cell ?? found.next().value);
  }

  /** Writes without retrying after an unknown outcome, because a retry could overwrite another client's later write. */
  async store({ key, data, ttl }: Write, budget: Budget): Promise<void> {
    await this.send(key, budget, (options) => this.put({ key, data, ttl }, options), false);
  }

  /** @returns whether there was a value */
  async remove(key: string, budget: Budget): Promise<boolean> {
    const reply = await this.send(key, budget, (options) => this.caller.call("cache.delete", { key }, options));
    return reply.status === "deleted";
  }

  /**
   * Deletes a key if it still has this version. After an invalidation, all readers of the key try this, so only the
   * first sends a request. The others wait for it and ignore its failure: if the version survives, they find it again.
   */
  async removeVersion(key: string, version: string, budget: Budget): Promise<void> {
    const id = `${version} ${key}`;
    const earlier = this.removals.get(id);
    const { clock } = this.caller;
    const leftMs = budget.requestMs ?? budget.dueMs - clock.monotonicMs();
    if (earlier !== undefined) return void (await settles(clock, earlier, leftMs, budget.signal));
    const removal = this.send(key, budget, (options) =>
      this.caller.call("cache.delete", { key, if_version: version }, options),
    );
    this.removals.set(id, removal);
    await removal.catch(unlessMismatch).finally(() => this.removals.delete(id));
  }

  /**
   * Merges concurrent reads of a key. After an invalidation, all readers of a hot key miss at once. They must not use
   * the reply to a request that was sent before they began (rule C1), so they wait for it and share the next one.
   */
  private share(key: string, budget: Budget, read: () => Promise<Cell | undefined>): Promise<Cell | undefined> {
    if (!budget.isPlain) return read();
    const lane = `${budget.failOpen === true} ${key}`;
    const start = (): Promise<Cell | undefined> => {
      const reply = read().finally(() => this.reads.delete(lane));
      this.reads.set(lane, reply);
      return reply;
    };
    // The shared request has the deadline of the call that has sent it, so this call may still have time for its own
    // request.
    const retry = (error: MufakatError): Promise<Cell | undefined> =>
      error.retryable && !budget.failOpen && this.caller.clock.monotonicMs() < budget.dueMs
        ? read()
        : Promise.reject(error);
    const joinNext = (): Promise<Cell | undefined> => this.reads.get(lane)?.catch(retry) ?? start();
    return this.reads.get(lane)?.then(joinNext, joinNext) ?? start();
  }

  /** @returns undefined for a miss, and for a write whose condition has failed */
  private async run(steps: readonly Step[], budget: Budget): Promise<(Cell | undefined)[]> {
    const cells: (Cell | undefined)[] = [];
    for (let from = 0; from < steps.length; from += limits.maxCacheOperations) {
      const operations = steps.slice(from, from + limits.maxCacheOperations);
      const results = await this.batch(operations, budget);
      cells.push(...(await Promise.all(operations.map((step, at) => this.finish(step, results[at], budget)))));
    }
    return cells;
  }

  /**
   * Skips the batch for a single step, which `finish` then sends alone: going straight to the key's home (the node that
   * tracks its copies) is faster.
   */
  private async batch(operations: readonly Step[], budget: Budget): Promise<readonly StepResult[]> {
    if (operations.length === 1) return [];
    const keys = operations.map(({ key }) => key);
    // Route the batch by its first key. Otherwise every client would send its batches to its first node, and that
    // node's crash would lose the invalidation times (stamps) of all tags.
    const reply = await this.send(keys, budget, (options) =>
      this.caller.call("cache.batch", { operations }, { ...options, key: keys[0] }),
    );
    return reply.results;
  }

  /** A step that has failed in its batch is sent again alone, which gives it the client's retries and errors. */
  private async finish(step: Step, result: StepResult | undefined, budget: Budget): Promise<Cell | undefined> {
    const { caller } = this;
    if (result?.status === "found") return toCell(result);
    if (result?.status === "failed" && /^(absent|lost|version_mismatch)$/.test(result.error.code)) return undefined;
    const { key } = step;
    if (step.op === "get") {
      const read = this.send(key, budget, (options) => caller.call("cache.read", { key }, options));
      return read.then(toCell, unlessMiss);
    }
    const { op: _op, ...input } = step;
    const written =
      result?.status === "data updated"
        ? result
        : await this.send(key, budget, (options) => this.put(input, options)).catch(unlessMismatch);
    return written && { text: step.data.text, version: written.version, expiresInMs: undefined };
  }

  private put(input: Input<"cache.write">, options: CallOptions): Promise<{ readonly version: string }> {
    return this.caller.call("cache.write", input, { ...options, route: minimalWrite });
  }

  private send<Reply>(
    keys: Keys,
    { signal, failOpen, dueMs, requestMs }: Budget,
    request: (options: CallOptions) => Promise<Reply>,
    repeatable = true,
  ): Promise<Reply> {
    const { clock } = this.caller;
    const sinceMs = clock.monotonicMs();
    const batchMs = typeof keys === "string" ? 0 : keys.length * MS_PER_KEY;
    const timeoutMs = requestMs === undefined ? Math.max(1, dueMs - sinceMs) : requestMs + batchMs;
    if (!failOpen) return request({ signal, timeoutMs, repeatable });
    const attempt = (): Promise<Reply> => request({ signal, timeoutMs, repeatable, retryMs: 0 });
    if (requestMs === undefined || !repeatable) return this.breaker.guard(keys, timeoutMs, attempt);
    // Retry once if the timeout fired late. This process was then busy, for example with a render, and the reply may
    // have arrived in time without being read.
    const unlessStalled = (error: MufakatError): Promise<Reply> =>
      error.retryable && clock.monotonicMs() > sinceMs + timeoutMs + STALL_MS ? attempt() : Promise.reject(error);
    return this.breaker.guard(keys, timeoutMs, () => attempt().catch(unlessStalled));
  }
}

function toCell(found: Pick<Output<"cache.read">, "data" | "content" | "version" | "expires_in_ms">): Cell {
  return { text: requireJsonValue(found).text, version: found.version, expiresInMs: found.expires_in_ms };
}

function unlessMismatch(error: MufakatError): undefined {
  if (error.code !== "version_mismatch") throw error;
}

import { type CacheStep, runCacheBatch } from "../../../../api/cache/batch.ts";
import { Content, isJsonType } from "../../../../api/cache/content.ts";
import { deleteEntry, invalidateEntry, readEntry, writeContent, writeEntry } from "../../../../api/cache/entries.ts";
import { beginFill, cancelFill, completeFill, extendFill } from "../../../../api/cache/fills.ts";
import { cacheStatistics } from "../../../../api/cache/statistics.ts";
import { cacheStateOf, sourceOf } from "../../../../api/cache/words.ts";
import { ApiError } from "../../../../api/errors.ts";
import { type JsonBytes, JsonText } from "../../../../api/json-text.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import {
  type CachedValue,
  type CacheHit,
  lateChange,
  type Precondition,
  type WriteOptions,
  type Written,
} from "../../../engine/cache/cache-backend.ts";
import type { DurationHistogram } from "../../../engine/duration-histogram.ts";
import type { Sender } from "../../../../core/kernel/interrupt.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { CacheApi } from "./cache-api.ts";
import { isNewRead } from "./fills.ts";
import type { Register, RunContext } from "../../plumbing/handlers/handler.ts";
import { randomId } from "../../plumbing/base/random-id.ts";

/**
 * Registers the cache handlers. Reads over HTTP use no handler: `routes/cache.ts` serves them directly from `CacheApi`.
 */
export function cacheOperations(register: Register, cache: CacheApi, nodeId: string): void {
  cacheEntryOperations(register, cache);
  cacheFillOperations(register, cache);
  cacheBatchOperations(register, cache);
  cacheStatisticsOperations(register, cache, nodeId);
}

function cacheEntryOperations(register: Register, cache: CacheApi): void {
  const { backend } = cache;

  // `context.signal` may be created lazily, so a local hit does not touch it.
  register(readEntry, async ({ key }, context) =>
    entryOutput(key, cache.peek(key) ?? (await cache.read(key, context.signal))),
  );

  register(writeEntry, async ({ key, data, ...options }, { sender }) => {
    const value = keptValue(data.bytes, "application/json");
    const writing = backend.write(key, value, writeOptions(options, sender));
    const written = writing instanceof Promise ? await cache.explained(writing) : writing;
    return Object.assign(writtenOutput(key, written), cache.confirmed(), { new_data: data });
  });

  register(writeContent, async ({ key, content, ...options }, { sender }) => {
    const value = keptValue(content.bytes, content.type);
    const written = await cache.explained(backend.write(key, value, writeOptions(options, sender)));
    return { ...writtenOutput(key, written), ...cache.confirmed(), content_type: content.type };
  });

  register(deleteEntry, async ({ key, if_version: version }, { sender }) => {
    const found = await cache.explained(backend.remove(key, { condition: precondition(version), sender }));
    return { status: found ? ("deleted" as const) : ("absent" as const), key, ...cache.confirmed() };
  });

  register(invalidateEntry, async ({ key }) => {
    const found = await cache.explained(backend.invalidate(key));
    return { status: found ? ("invalidated" as const) : ("absent" as const), key };
  });
}

function cacheFillOperations(register: Register, cache: CacheApi): void {
  const { fills } = cache;

  register(beginFill, async ({ key, lease: leaseMs, wait: waitMs, fill_id: fillId }, context) => {
    const hit = isNewRead(key, fillId) ? cache.peek(key) : cache.peekUncounted(key);
    if (hit !== undefined) return { status: "found" as const, ...entryOutput(key, hit) };
    const start = await cache.explained(
      fills.begin(key, { newToken: randomId, leaseMs, waitMs, fillId, signal: context.signal }),
    );
    if (start.type === "found") return { status: start.type, ...entryOutput(key, start.hit) };
    return start.type === "granted"
      ? { status: start.type, key, fill_token: start.token }
      : { status: start.type, key, fill_id: start.fillId };
  });

  register(completeFill, async ({ key, fill_token: token, data, ttl }) => {
    const written = await cache.explained(fills.complete(key, token, keptValue(data.bytes, "application/json"), ttl));
    if (written === undefined) throw voidToken();
    return { ...writtenOutput(key, written), ...cache.confirmed() };
  });

  register(extendFill, async ({ key, fill_token: token, lease }) => {
    if (!(await cache.explained(fills.extend(key, token, lease)))) throw voidToken();
    return { status: "extended" as const, key };
  });

  register(cancelFill, async ({ key, fill_token: token }) => {
    const wasValid = await cache.explained(fills.cancel(key, token));
    return { status: wasValid ? ("cancelled" as const) : ("absent" as const), key };
  });
}

function voidToken(): ApiError {
  const message = "The fill token is void: the key was written or deleted, or the token expired or was lost.";
  return new ApiError("stale_token", { message });
}

function writeOptions(
  input: {
    readonly ttl?: number | undefined;
    readonly if_version?: string | undefined;
  },
  sender: Sender | undefined,
): WriteOptions {
  return { condition: precondition(input.if_version), ttlMs: input.ttl, sender };
}

function precondition(version: string | undefined): Precondition {
  return version === undefined || version === "none" ? version : { version };
}

type StepResult = OperationOutput<typeof runCacheBatch>["results"][number];

function cacheBatchOperations(register: Register, cache: CacheApi): void {
  register(runCacheBatch, async ({ operations }, context) => {
    const batch = new Batch(cache, context);
    return { results: await Promise.all(operations.map((step) => batch.run(step))) };
  });
}

/** Runs steps on different keys concurrently and steps on one key in order, so a read sees the preceding write. */
class Batch {
  private readonly lastOf = new Map<string, Promise<StepResult>>();
  private foundBytes = 0;

  constructor(
    private readonly cache: CacheApi,
    private readonly context: RunContext,
  ) {}

  run(step: CacheStep): Promise<StepResult> {
    const before = this.lastOf.get(step.key);
    const result = before === undefined ? this.settle(step) : before.then(() => this.settle(step));
    this.lastOf.set(step.key, result);
    return result;
  }

  private async settle(step: CacheStep): Promise<StepResult> {
    try {
      return await this.perform(step);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      const { code, message, details } = error;
      return { status: "failed", key: step.key, error: { code, message, ...(details !== undefined && { details }) } };
    }
  }

  private async perform(step: CacheStep): Promise<StepResult> {
    const { cache } = this;
    const { key } = step;
    const { sender } = this.context;
    // Check here whether the request is late, because this step may have waited for an earlier step on its key.
    if (step.op !== "get" && sender?.isLate === true) return cache.explained(Promise.reject(lateChange()));
    switch (step.op) {
      case "get": {
        const hit = cache.peek(key) ?? (await cache.read(key, this.context.signal));
        this.foundBytes += hit.value.body.length;
        // Bound the reply: a few kilobytes of request can ask for a thousand 1 MB values.
        if (this.foundBytes > limits.maxCacheReplyBytes) {
          throw new ApiError("limit", { details: { limit: "maxCacheReplyBytes" } });
        }
        return { status: "found", ...entryOutput(key, hit) };
      }
      case "set": {
        const value = keptValue(step.data.bytes, "application/json");
        const written = await cache.explained(cache.backend.write(key, value, writeOptions(step, sender)));
        return { ...writtenOutput(key, written), ...cache.confirmed() };
      }
      case "delete": {
        const condition = precondition(step.if_version);
        const found = await cache.explained(cache.backend.remove(key, { condition, sender }));
        return { status: found ? "deleted" : "absent", key, ...cache.confirmed() };
      }
    }
  }
}

function cacheStatisticsOperations(register: Register, cache: CacheApi, nodeId: string): void {
  register(cacheStatistics, async () => {
    const counted = cache.statistics();
    const { hits, misses, invalidations, evictions, entries, bytes, states, epoch, latenciesMs } = counted;
    return {
      node: nodeId,
      hits,
      misses,
      invalidations,
      evictions,
      write_backs: counted.writeBacks,
      stale_messages: counted.staleMessages,
      entries,
      bytes,
      max_entries: counted.maxEntries,
      max_bytes: counted.maxBytes,
      states,
      has_lease: counted.hasLease,
      epoch,
      latency: {
        local_hit: latencyOutput(cache.localHits),
        remote_fill: latencyOutput(latenciesMs.remoteFill),
        ownership_transfer: latencyOutput(latenciesMs.ownershipTransfer),
        invalidation_round: latencyOutput(latenciesMs.invalidationRound),
      },
    };
  });
}

function latencyOutput({ bounds, buckets, count, sum }: DurationHistogram) {
  return {
    count,
    mean_ms: count === 0 ? null : sum / count,
    buckets: buckets.map((observed, place) => ({ le_ms: bounds[place] ?? null, count: observed })),
  };
}

export function entryOutput(key: string, { value, servedBy, lineState, version, expiresInMs }: CacheHit) {
  return {
    key,
    ...shownValue(value),
    source: sourceOf(servedBy),
    served_by: servedBy,
    cache_state: cacheStateOf(lineState),
    line_state: lineState,
    version,
    ...(expiresInMs === undefined ? {} : { expires_in_ms: Math.ceil(expiresInMs) }),
  };
}

export function shownValue({ body, contentType }: CachedValue): { data: JsonText } | { content: Content } {
  // The cast is safe: the API and the origins give a value a JSON content type only after parsing it.
  return isJsonType(contentType)
    ? { data: new JsonText(body as JsonBytes) }
    : { content: new Content(body, contentType) };
}

function writtenOutput(key: string, { lineState, version }: Written) {
  return { status: "data updated" as const, key, cache_state: cacheStateOf(lineState), version };
}

/** Copies the bytes if they are a view into a request body, so that the cache does not retain the whole body. */
export function keptValue(bytes: Uint8Array, contentType: string): CachedValue {
  return { body: bytes.byteLength === bytes.buffer.byteLength ? bytes : bytes.slice(), contentType };
}

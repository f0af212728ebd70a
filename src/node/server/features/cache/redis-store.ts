import { type CachedValue, CacheError } from "../../../engine/cache/cache-backend.ts";
import type { CacheStore, StoredValue } from "../../../engine/cache/cache-store.ts";
import { RedisError } from "../../../io/redis/failures.ts";
import type { Effect, RedisArgument } from "../../../io/redis/connection.ts";
import type { RedisRouter } from "../../../io/redis/router.ts";
import { luaFunction } from "../../../io/redis/lua-function.ts";
import mayRun from "../../../io/redis/may-run.lua" with { type: "text" };
import entry from "./lua/cache-entry.lua" with { type: "text" };
import load from "./lua/cache-load.lua" with { type: "text" };
import save from "./lua/cache-save.lua" with { type: "text" };

/**
 * How long Redis keeps a key's fence (a version below which writes are refused) or tombstone, to reject delayed writes.
 */
const KEEP_MS = 120_000;
/** How long a write may take to reach Redis. The rest of `KEEP_MS` allows for a difference between the clocks. */
const TRAVEL_MS = KEEP_MS / 4;

const prelude = `local KEEP_MS = ${KEEP_MS}\n${mayRun}\n${entry}\n`;
const functions = { load: luaFunction(prelude + load), save: luaFunction(prelude + save) };

const NO_VALUE_MS = -1;
const UNTIL_CHANGED_MS = 0;

/**
 * A write-through cache store in Redis. The calls of one turn are pipelined. Each is atomic and decided by version
 * alone, so the order of arrival does not matter (rule C7).
 */
export class RedisCacheStore implements CacheStore {
  readonly servedBy = "store";
  /** How far Redis's clock is ahead of this node's, if it has refused a write because of that. */
  private aheadMs = 0;

  /** @param clusterName the key prefix: clusters with the same name share their values */
  constructor(
    private readonly router: RedisRouter,
    private readonly clusterName: string,
    private readonly wallMs: () => number = Date.now,
  ) {}

  async load(key: string, fence: string): Promise<StoredValue | undefined> {
    // A load also writes a fence, a version below which Redis refuses later writes. That is idempotent, so the call can
    // be treated as a read when its reply is lost. But if Redis has replicas, they must confirm the fence, or a
    // failover could lose it.
    const effect = this.router.replicas === undefined ? "read" : "kept";
    const found = (await this.run("load", key, [fence], effect)) as readonly [Buffer, Buffer, Buffer, number] | [];
    if (found.length === 0) return undefined;
    const [version, contentType, body, leftMs] = found;
    return {
      // Copy, because a view would retain the client's whole pooled buffer.
      value: { body: new Uint8Array(body), contentType: contentType.toString() },
      version: version.toString(),
      expiresInMs: leftMs < 0 ? undefined : leftMs,
    };
  }

  async save(
    key: string,
    value: CachedValue | undefined,
    version: string,
    ttlMs: number | undefined,
  ): Promise<"saved" | "superseded"> {
    const inputs: RedisArgument[] =
      value === undefined ? [NO_VALUE_MS] : [ttlMs ?? UNTIL_CHANGED_MS, value.contentType, bufferOver(value.body)];
    const startMs = this.wallMs();
    const send = (): Promise<unknown> =>
      this.run("save", key, [version, startMs + this.aheadMs + TRAVEL_MS, ...inputs], "kept");
    let reply = (await send()) as number;
    // A reply above 1 is Redis's time, and means that the write missed its deadline. If the call was quick, Redis's
    // clock must be ahead, so adjust the deadline and retry.
    if (reply > 1 && this.wallMs() - startMs < TRAVEL_MS / 2) {
      this.aheadMs = Math.max(this.aheadMs, reply - this.wallMs());
      reply = (await send()) as number;
    }
    if (reply > 1) throw new CacheError("store_unavailable", undefined, "The write took too long to reach Redis.");
    return reply === 1 ? "saved" : "superseded";
  }

  private async run(name: keyof typeof functions, key: string, inputs: RedisArgument[], effect: Effect) {
    try {
      return await this.router.run(functions[name], [`${this.clusterName}:cache:${key}`], inputs, effect);
    } catch (error) {
      throw error instanceof RedisError ? cacheErrorOf(error) : error;
    }
  }
}

function cacheErrorOf({ code, message }: RedisError): CacheError {
  if (code === "outcome_unknown") return new CacheError(code);
  return new CacheError("store_unavailable", undefined, message);
}

function bufferOver({ buffer, byteOffset, byteLength }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength);
}

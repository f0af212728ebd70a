import { type CachedValue, CacheError } from "../../engine/cache/cache-backend.ts";
import type { CacheStore, StoredValue } from "../../engine/cache/cache-store.ts";
import { RedisError } from "../../io/redis/failures.ts";
import type { Effect, RedisArgument } from "../../io/redis/connection.ts";
import type { RedisRouter } from "../../io/redis/router.ts";
import { luaFunction } from "../../io/redis/lua-function.ts";
import entry from "./lua/cache-entry.lua" with { type: "text" };
import load from "./lua/cache-load.lua" with { type: "text" };
import save from "./lua/cache-save.lua" with { type: "text" };

/** How long fences and tombstones are kept to reject delayed writes. */
const KEEP_MS = 120_000;

const prelude = `local KEEP_MS = ${KEEP_MS}\n${entry}\n`;
const functions = { load: luaFunction(prelude + load), save: luaFunction(prelude + save) };

const NO_VALUE_MS = -1;
const UNTIL_CHANGED_MS = 0;

/**
 * A write-through cache store in Redis. The calls of one turn are pipelined. Each is atomic and decided by version
 * alone, so the order of arrival does not matter (rule C7).
 */
export class RedisCacheStore implements CacheStore {
  readonly servedBy = "store";

  /** @param clusterName the key prefix: clusters with the same name share their values */
  constructor(
    private readonly router: RedisRouter,
    private readonly clusterName: string,
  ) {}

  async load(key: string, fence: string): Promise<StoredValue | undefined> {
    // Setting a fence is idempotent, so a load counts as a read when its reply is lost. But replicas must keep it.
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
      value === undefined
        ? [version, NO_VALUE_MS]
        : [version, ttlMs ?? UNTIL_CHANGED_MS, value.contentType, bufferOver(value.body)];
    return (await this.run("save", key, inputs, "kept")) === 1 ? "saved" : "superseded";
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

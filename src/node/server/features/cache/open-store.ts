import type { Logger } from "../../../../core/kernel/logger.ts";
import { messageOf } from "../../../../core/kernel/thrown.ts";
import type { CacheStore } from "../../../engine/cache/cache-store.ts";
import { FileOrigin } from "../../../io/origins/file-origin.ts";
import { UrlOrigin } from "../../../io/origins/url-origin.ts";
import { RedisCacheStore } from "./redis-store.ts";
import { RedisRouter } from "../../../io/redis/router.ts";
import { LOAD_MS } from "./backing.ts";
import type { CacheConfiguration } from "../../plumbing/base/configuration.ts";
import type { RedisAccess } from "../../plumbing/redis/redis-access.ts";

export interface OpenStore {
  readonly store: CacheStore;
  /** Absent for a read-only origin. */
  readonly router?: RedisRouter;
  close(): Promise<void>;
}

/**
 * Opens the cache's store or origin.
 *
 * @throws {StartError} if it is misconfigured
 */
export async function openCacheStore(
  behind: NonNullable<CacheConfiguration["behind"]>,
  { clusterName, nodeId, log }: { readonly clusterName: string; readonly nodeId: string; readonly log: Logger },
  redis?: RedisAccess,
): Promise<OpenStore> {
  switch (behind.type) {
    case "redis": {
      const name = `${clusterName}-${nodeId}-cache`;
      const router = new RedisRouter({
        address: behind.address,
        ...redis,
        name,
        log,
        keeps: "cached values",
        clusterName,
      });
      const store = new RedisCacheStore(router, clusterName);
      try {
        await router.start();
      } catch (error) {
        await router.close();
        throw error;
      }
      return { store, router, close: () => router.close() };
    }
    case "url": {
      const { url, staleMs, absentMs } = behind;
      const origin = new UrlOrigin({ url, staleMs, absentMs, timeoutMs: LOAD_MS });
      return { store: explained(origin, log), close: async () => origin.close() };
    }
    case "file":
      return { store: new FileOrigin(behind.path), close: async () => undefined };
  }
}

/** Minimum interval between warnings, because a failing origin fails for every reader. */
const PAUSE_MS = 10_000;

/** Logs the cause of origin failures. Readers may be on another node, and learn only that the load failed. */
function explained(origin: CacheStore, log: Logger): CacheStore {
  let warnedMs = Number.NEGATIVE_INFINITY;
  return {
    servedBy: origin.servedBy,
    async load(key, fence) {
      try {
        return await origin.load(key, fence);
      } catch (error) {
        const nowMs = performance.now();
        if (nowMs - warnedMs >= PAUSE_MS) {
          warnedMs = nowMs;
          log.warn({ key, reason: messageOf(error) }, "cache origin request failed");
        }
        throw error;
      }
    },
  };
}

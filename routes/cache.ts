import { runCacheBatch } from "../src/api/cache/batch.ts";
import {
  deleteEntry,
  invalidateEntry,
  readEntry,
  readEntryOverHttp,
  writeContent,
  writeEntry,
} from "../src/api/cache/entries.ts";
import { beginFill, cancelFill, completeFill, extendFill } from "../src/api/cache/fills.ts";
import { readTrackedEntry, keepEntry, nearCacheStatistics, pollRecalls } from "../src/api/cache/tracking.ts";
import { cacheStatistics } from "../src/api/cache/statistics.ts";
import type { OperationInput } from "../src/api/operation.ts";
import type { CacheApi } from "../src/node/server/features/cache/cache-api.ts";
import { conditionHeaders, isNotModified, readHeaders, writeHeaders } from "./http/cache/conditions.ts";
import { entryReply, notModified } from "./http/cache/entry-reply.ts";
import type { Front } from "./http/exchange.ts";
import { type Route, route } from "./http/route.ts";
import { type Router, routerOf } from "./http/router.ts";

export const readRoute: Route = route("GET", "/cache/:key", readEntry, ["key"], {
  variant: readEntryOverHttp,
  headers: readHeaders,
  otherReply:
    "The value and its metadata. With `raw`, or if the value is not JSON, only the value with its own content type.",
});
export const writeRoute: Route = route("POST", "/cache/:key", writeEntry, ["key"], { headers: writeHeaders });

export const cacheRoutes: readonly Route[] = [
  readRoute,
  writeRoute,
  route("PUT", "/cache/:key", writeContent, ["key"], { headers: writeHeaders }),
  route("DELETE", "/cache/:key", deleteEntry, ["key"], { headers: conditionHeaders }),
  // The real path is `/cache/invalidate/:key`. `routedPath` explains the space.
  route("POST", "/cache invalidate/:key", invalidateEntry, ["key"]),
  route("POST", "/cache", runCacheBatch),
  route("GET", "/cache", cacheStatistics),

  // Not under `/cache/:key`, where `/cache/invalidate/fill` already has a meaning.
  route("POST", "/cache-fill/:key", beginFill, ["key"]),
  route("PUT", "/cache-fill/:key", completeFill, ["key"]),
  route("POST", "/cache-fill/:key/extend", extendFill, ["key"]),
  route("DELETE", "/cache-fill/:key", cancelFill, ["key"]),

  route("GET", "/cache-loan/:key", readTrackedEntry, ["key"]),
  route("GET", "/cache-loan/:key/keep", keepEntry, ["key"]),
  route("POST", "/cache-loan", pollRecalls),
  route("GET", "/cache-loans", nearCacheStatistics),
];

export function cacheRouter(front: Front, cache: CacheApi): Router {
  const reading: Route = {
    ...readRoute,
    // Serves the reads that the fast path leaves to the router.
    async respond({ key, raw }: OperationInput<typeof readEntryOverHttp>, { request }) {
      const hit = cache.peek(key) ?? (await cache.read(key, request.signal));
      return isNotModified(request.headers, hit.version) ? notModified(hit) : entryReply(key, hit, raw);
    },
  };
  return routerOf(front, cacheRoutes.with(cacheRoutes.indexOf(readRoute), reading));
}

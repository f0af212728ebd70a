import type { Context, Hono } from "hono";
import type { z } from "zod";
import { runCacheBatch } from "../src/api/cache/batch.ts";
import {
  deleteEntry,
  EntryQuery,
  invalidateEntry,
  readEntry,
  writeContent,
  writeEntry,
} from "../src/api/cache/entries.ts";
import { beginFill, cancelFill, completeFill, extendFill } from "../src/api/cache/fills.ts";
import { cacheStatistics } from "../src/api/cache/statistics.ts";
import type { CacheApi } from "../src/server/cache/cache-api.ts";
import {
  conditionHeaders,
  isNotModified,
  readHeaders,
  runUnderConditions,
  writeHeaders,
} from "./http/cache/conditions.ts";
import { entryReply, notModified } from "./http/cache/entry-reply.ts";
import { endpoint, type EndpointTools, type HttpEnv, serve } from "./http/endpoint.ts";

export function cacheRoutes(api: Hono<HttpEnv>, tools: EndpointTools, cache: CacheApi): void {
  const segment = "key";
  const pattern = "/cache/:key";
  const read = endpoint(tools, EntryQuery, "GET", pattern, { segment }, reader(cache));
  const otherReply =
    "The value and its metadata. With `raw`, or if the value is not JSON, only the value with its own content type.";
  const options = { segment, headers: readHeaders, otherReply };
  const errors = [...readEntry.errors, "version_mismatch"] as const;
  tools.served.push({ method: "GET", pattern, operation: { ...readEntry, input: EntryQuery, errors }, options });
  api.get(pattern, read);
  api.get("/cache/", read);
  const headers = writeHeaders;
  const body = { member: "data" };
  const conditional = { ...tools, run: runUnderConditions(tools.run) };
  serve(api, conditional, "POST", pattern, writeEntry, { segment, headers, body, keepsJson: true });
  serve(api, conditional, "PUT", pattern, writeContent, { segment, headers, content: "content" });
  serve(api, conditional, "DELETE", pattern, deleteEntry, { segment, headers: conditionHeaders });
  // `/cache/invalidate/:key`: see `routedPath`.
  serve(api, tools, "POST", "/cache invalidate/:key", invalidateEntry, { segment });
  const kept = { list: "operations", member: "data" };
  serve(api, tools, "POST", "/cache", runCacheBatch, { body: kept, keepsJson: true });
  serve(api, tools, "GET", "/cache", cacheStatistics);
  // Not under `/cache/:key`, where `/cache/invalidate/fill` already has a meaning.
  const fill = "/cache-fill/:key";
  serve(api, tools, "POST", fill, beginFill, { segment, keepsJson: true, waitMs: ({ wait }) => wait });
  serve(api, tools, "PUT", fill, completeFill, { segment, body });
  serve(api, tools, "POST", `${fill}/extend`, extendFill, { segment });
  serve(api, tools, "DELETE", fill, cancelFill, { segment });
}

/** Serves the reads that the fast path passes on to the router. */
function reader(cache: CacheApi) {
  return async (c: Context<HttpEnv>, { key, raw }: z.output<typeof EntryQuery>): Promise<Response> => {
    const hit = cache.peek(key) ?? (await cache.read(key, c.req.raw.signal));
    return isNotModified(c.req.raw.headers, hit.version) ? notModified(hit) : entryReply(key, hit, raw);
  };
}

import { cacheStateOf } from "../../../../api/cache/words.ts";
import type { TrackingTable } from "../../../../core/cache/tracking-table.ts";
import { nodeLimits } from "../../../limits.ts";
import { type Exposition, seriesBy, type SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";
import type { CacheApi } from "./cache-api.ts";

type TrackingFigures = Pick<TrackingTable, "counts" | "clients" | "copies">;

export function cacheMetrics(cache: CacheApi, tracking: TrackingFigures): SubsystemMetrics {
  return {
    text(page) {
      addCache(page, cache);
      addTracking(page, tracking);
    },
    json: (mayShow) => cacheJson(cache, mayShow),
  };
}

function addTracking(page: Exposition, { counts, clients, copies }: TrackingFigures): void {
  page.addAll([
    ["mufakat_near_cache_clients", "gauge", "Clients that serve copies of this node's values.", clients],
    ["mufakat_near_cache_copies", "gauge", "Copies in near caches that this node tracks.", copies],
    ["mufakat_near_cache_hits_total", "counter", "Reads that clients served from those copies.", counts.hits],
    ["mufakat_near_cache_loans_total", "counter", "Tracked copies handed to near caches.", counts.tracked],
    ["mufakat_near_cache_invalidations_total", "counter", "Copies recalled from clients.", counts.recalls],
    [
      "mufakat_near_cache_slow_clients_total",
      "counter",
      "Times that a client delayed a recall, and lost its near cache for a minute.",
      counts.slowClients,
    ],
  ]);
}

function addCache(page: Exposition, cache: CacheApi): void {
  const statistics = cache.statistics();
  page.addAll([
    ["mufakat_cache_hits_total", "counter", "Reads served from this node's memory.", statistics.hits],
    [
      "mufakat_cache_misses_total",
      "counter",
      "Reads that needed another node, the store or the origin.",
      statistics.misses,
    ],
    [
      "mufakat_cache_invalidations_total",
      "counter",
      "Values invalidated by writes on other nodes.",
      statistics.invalidations,
    ],
    ["mufakat_cache_evictions_total", "counter", "Values evicted to make room.", statistics.evictions],
    [
      "mufakat_cache_write_backs_total",
      "counter",
      "Values written back to their home before eviction.",
      statistics.writeBacks,
    ],
    [
      "mufakat_cache_stale_messages_total",
      "counter",
      "Messages dropped because they were from a past epoch.",
      statistics.staleMessages,
    ],
    ["mufakat_cache_entries", "gauge", "Values cached on this node.", statistics.entries],
    ["mufakat_cache_bytes", "gauge", "Bytes of cached values.", statistics.bytes],
    ["mufakat_cache_max_entries", "gauge", "Maximum number of cached values.", statistics.maxEntries],
    ["mufakat_cache_max_bytes", "gauge", "Maximum bytes of cached values.", statistics.maxBytes],
    [
      "mufakat_cache_has_lease",
      "gauge",
      "1 while this node holds its lease and may serve reads from memory.",
      Number(statistics.hasLease),
    ],
    ["mufakat_cache_epoch", "gauge", "Current cache membership epoch.", statistics.epoch],
  ]);
  page.add(
    "mufakat_cache_lines",
    "gauge",
    "Cached values by state: M modified, E exclusive, S shared, I being fetched.",
    seriesBy("state", Object.entries(statistics.states)),
  );
  const { remoteFill, ownershipTransfer, invalidationRound } = statistics.latenciesMs;
  page.histogram(
    "mufakat_cache_seconds",
    "Latency of local cache hits and of cache requests to other nodes, in seconds.",
    seriesBy("step", [
      ["local_hit", cache.localHits],
      ["remote_fill", remoteFill],
      ["ownership_transfer", ownershipTransfer],
      ["invalidation_round", invalidationRound],
    ]),
  );
}

/**
 * The cache's part of the JSON metrics. That format has no coherence state E (exclusive), so such lines are reported as
 * S (shared).
 */
function cacheJson(cache: CacheApi, mayShow: (key: string) => boolean): Record<string, unknown> {
  const { hits, misses, invalidations, evictions, entries, maxEntries, bytes, states } = cache.statistics();
  const lines = cache.backend.lines(nodeLimits.maxShownLines).filter(({ key }) => mayShow(key));
  return {
    cache_hits: hits,
    cache_misses: misses,
    cache_invalidations: invalidations,
    cache_evictions: evictions,
    cache_stats: {
      size: entries,
      maxsize: maxEntries,
      bytes,
      states: Object.fromEntries(lines.map(({ key, state }) => [key, cacheStateOf(state)])),
      state_counts: { M: states.M, S: states.S + states.E, I: states.I },
    },
  };
}

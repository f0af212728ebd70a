import { cacheStateOf } from "../../api/cache/words.ts";
import type { CacheStatistics } from "../../engine/cache/cache-backend.ts";
import { limits } from "../../kernel/limits.ts";
import type { CacheApi } from "./cache-api.ts";
import type { Histogram } from "../cluster/control-group.ts";

type CacheFigure = readonly [
  name: string,
  type: "counter" | "gauge",
  help: string,
  read: (statistics: CacheStatistics) => number,
];

/** A node's cache metrics for Prometheus. */
export const cacheFigures: readonly CacheFigure[] = [
  ["mufakat_cache_hits_total", "counter", "Reads served from this node's memory.", (s) => s.hits],
  [
    "mufakat_cache_misses_total",
    "counter",
    "Reads that needed another node, the store or the origin.",
    (s) => s.misses,
  ],
  [
    "mufakat_cache_invalidations_total",
    "counter",
    "Lines invalidated by writes on other nodes.",
    (s) => s.invalidations,
  ],
  ["mufakat_cache_evictions_total", "counter", "Lines evicted to make room.", (s) => s.evictions],
  [
    "mufakat_cache_write_backs_total",
    "counter",
    "Lines written back to their home before eviction.",
    (s) => s.writeBacks,
  ],
  [
    "mufakat_cache_stale_messages_total",
    "counter",
    "Messages dropped because they were from a past epoch.",
    (s) => s.staleMessages,
  ],
  ["mufakat_cache_entries", "gauge", "Lines cached on this node.", (s) => s.entries],
  ["mufakat_cache_bytes", "gauge", "Size of the cached lines in bytes.", (s) => s.bytes],
  ["mufakat_cache_max_entries", "gauge", "Maximum number of cached lines.", (s) => s.maxEntries],
  ["mufakat_cache_max_bytes", "gauge", "Maximum size of the cached lines in bytes.", (s) => s.maxBytes],
  [
    "mufakat_cache_has_lease",
    "gauge",
    "1 while this node holds its lease and may serve reads from memory.",
    (s) => Number(s.hasLease),
  ],
  ["mufakat_cache_epoch", "gauge", "Current cache membership epoch.", (s) => s.epoch],
];

/** Latency histograms by protocol step. */
export function cacheLatencies({ localHits, backend }: CacheApi): readonly (readonly [step: string, Histogram])[] {
  const { remoteFill, ownershipTransfer, invalidationRound } = backend.statistics().latenciesMs;
  return [
    ["local_hit", localHits],
    ["remote_fill", remoteFill],
    ["ownership_transfer", ownershipTransfer],
    ["invalidation_round", invalidationRound],
  ];
}

/** The cache's part of the JSON metrics. That format has no state E, which is reported as S. */
export function cacheJson({ backend }: CacheApi, mayShow: (key: string) => boolean): Record<string, unknown> {
  const { hits, misses, invalidations, evictions, entries, maxEntries, bytes, states } = backend.statistics();
  const lines = backend.lines(limits.maxShownLines).filter(({ key }) => mayShow(key));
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

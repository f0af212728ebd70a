/** Turns a node's counters into rates. Nodes do this for their history, and the dashboard for its live figures. */

/**
 * A histogram of durations. `counts` may have one more element than `bounds_ms`, for durations above the last bound. A
 * missing count is 0.
 */
export interface Durations {
  readonly bounds_ms: readonly number[];
  readonly counts: readonly number[];
}

export interface RouteCounts extends Durations {
  readonly route: string;
  readonly subsystem: "locks" | "queues" | "jobs" | "topics" | "stores" | "cache" | "rate-limits" | "ledger";
  readonly failed: number;
}

/** Totals since the process started. */
export interface Counters {
  readonly started_at_ms: number;
  readonly uptime_ms: number;
  readonly cpu_ms: number;
  readonly resident_bytes: number;
  readonly requests: readonly RouteCounts[];
  readonly fsync: Durations;
  readonly turns: Durations;
  readonly cache: { readonly hits: number; readonly misses: number; readonly invalidations: number };
  readonly near_cache?: { readonly hits: number; readonly invalidations: number } | undefined;
  readonly ledger: { readonly sequence: number } | null;
}

/** What one node did between two samples. Every count is per second. */
export interface Rates {
  /** Only the routes that had requests. */
  readonly requests: readonly RouteCounts[];
  readonly fsync: Durations;
  readonly turns: Durations;
  readonly cores: number;
  readonly resident_bytes: number;
  readonly hits: number;
  readonly misses: number;
  readonly invalidations: number;
  readonly near_hits: number;
  readonly near_invalidations: number;
  readonly ledger_entries: number;
}

/** The rates between two samples. Undefined if both are the same sample, or if they belong to different processes. */
export function ratesBetween(before: Counters, now: Counters): Rates | undefined {
  const spanMs = now.uptime_ms - before.uptime_ms;
  if (spanMs <= 0 || now.started_at_ms !== before.started_at_ms) return undefined;
  const rate = (read: (counters: Counters) => number): number => perSecond(read(now) - read(before), spanMs);
  const since = (old: Durations | undefined, { bounds_ms, counts }: Durations): Durations => {
    const rates = counts.map((count, at) => perSecond(count - (old?.counts[at] ?? 0), spanMs));
    return { bounds_ms, counts: rates.slice(0, rates.findLastIndex((each) => each > 0) + 1) };
  };
  const requests = now.requests.map((each) => {
    const old = before.requests.find(({ route }) => route === each.route);
    return { ...each, ...since(old, each), failed: perSecond(each.failed - (old?.failed ?? 0), spanMs) };
  });
  return {
    requests: requests.filter(({ counts }) => counts.length > 0),
    fsync: since(before.fsync, now.fsync),
    turns: since(before.turns, now.turns),
    cores: rate(({ cpu_ms }) => cpu_ms / 1000),
    resident_bytes: now.resident_bytes,
    hits: rate(({ cache }) => cache.hits),
    misses: rate(({ cache }) => cache.misses),
    invalidations: rate(({ cache }) => cache.invalidations),
    near_hits: rate(({ near_cache }) => near_cache?.hits ?? 0),
    near_invalidations: rate(({ near_cache }) => near_cache?.invalidations ?? 0),
    ledger_entries: rate(({ ledger }) => ledger?.sequence ?? 0),
  };
}

/** Totals since a queue was created. */
export type QueueTotals = Readonly<Record<"published" | "acked" | "nacked" | "timed_out", number>>;
/** Messages per second. */
export type QueueRates = Readonly<Record<"published" | "acked" | "failed", number>>;

/** @param before undefined if the queue did not exist yet */
export function queueRatesBetween(before: QueueTotals | undefined, now: QueueTotals, spanMs: number): QueueRates {
  const rate = (total: keyof QueueTotals): number => perSecond(now[total] - (before?.[total] ?? 0), spanMs);
  return { published: rate("published"), acked: rate("acked"), failed: rate("nacked") + rate("timed_out") };
}

/**
 * Rounds to three decimals, which keeps the JSON of the dashboard's history short. A counter that was reset gives 0.
 */
function perSecond(increase: number, spanMs: number): number {
  return Math.round((Math.max(0, increase) * 1_000_000) / spanMs) / 1000;
}

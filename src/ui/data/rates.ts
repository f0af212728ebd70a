import type { Output } from "../../client/operations.ts";

export type Figures = Output<"node.figures">;
export type Durations = Figures["fsync"];
export type RouteRates = Figures["requests"][number];

/** What one node did between two samples. Every count is per second. */
export interface Rates {
  readonly requests: readonly RouteRates[];
  readonly fsync: Durations;
  readonly turns: Durations;
  readonly cores: number;
  readonly residentBytes: number;
  readonly hits: number;
  readonly misses: number;
  readonly invalidations: number;
  readonly ledgerEntries: number;
}

/** Undefined if the samples are the same one, or belong to different processes. */
export function ratesBetween(before: Figures, now: Figures): Rates | undefined {
  const seconds = (now.uptime_ms - before.uptime_ms) / 1000;
  if (seconds <= 0 || now.started_at_ms !== before.started_at_ms) return undefined;
  const rate = (read: (figures: Figures) => number): number => Math.max(0, read(now) - read(before)) / seconds;
  const since = (old: Durations | undefined, { bounds_ms, counts }: Durations): Durations => ({
    bounds_ms,
    counts: counts.map((count, at) => (count - (old?.counts[at] ?? 0)) / seconds),
  });
  const requests = now.requests.map((each) => {
    const old = before.requests.find(({ route }) => route === each.route);
    return { ...each, ...since(old, each), failed: (each.failed - (old?.failed ?? 0)) / seconds };
  });
  return {
    requests: requests.filter((each) => total([each]) > 0),
    fsync: since(before.fsync, now.fsync),
    turns: since(before.turns, now.turns),
    cores: rate(({ cpu_ms }) => cpu_ms) / 1000,
    residentBytes: now.resident_bytes,
    hits: rate(({ cache }) => cache.hits),
    misses: rate(({ cache }) => cache.misses),
    invalidations: rate(({ cache }) => cache.invalidations),
    ledgerEntries: rate(({ ledger }) => ledger?.sequence ?? 0),
  };
}

export function sum<Item>(items: Iterable<Item>, read: (item: Item) => number): number {
  let result = 0;
  for (const item of items) result += read(item);
  return result;
}

export function total(histograms: readonly Durations[]): number {
  return sum(histograms, ({ counts }) => sum(counts, Number));
}

/** Interpolates within a bucket, and stops at the last bound. The histograms must have the same bounds. */
export function quantile(histograms: readonly Durations[], part: number): number | null {
  let rank = total(histograms) * part;
  if (rank === 0) return null;
  let low = 0;
  for (const [at, high] of (histograms[0]?.bounds_ms ?? []).entries()) {
    const count = sum(histograms, ({ counts }) => counts[at] ?? 0);
    if (rank <= count) return low + ((high - low) * rank) / count;
    rank -= count;
    low = high;
  }
  return low;
}

/** Leaves out the routes whose duration is mostly a wait for a message or a change. */
export function withoutLongPolls(requests: readonly RouteRates[]): RouteRates[] {
  return requests.filter(({ route }) => !/subscribe|receive|locks\.inspect|^GET \/(queue|lock)\/[^/]+$/.test(route));
}

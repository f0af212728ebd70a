import type { Output } from "../../library/client/operations.ts";
import type { Durations, Rates, RouteCounts } from "../../core/kernel/rates.ts";

export type Figures = Output<"node.figures">;

export function sum<Item>(items: Iterable<Item>, read: (item: Item) => number): number {
  let result = 0;
  for (const item of items) result += read(item);
  return result;
}

export function total(histograms: readonly Durations[]): number {
  return sum(histograms, ({ counts }) => sum(counts, Number));
}

/**
 * Estimates a quantile of the combined histograms, which must have the same bucket bounds. Interpolates within a
 * bucket, and never exceeds the last bound.
 */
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

/** Leaves out the requests whose duration is mostly a wait for a lock, a message or a change. */
export function withoutWaits(requests: readonly RouteCounts[]): RouteCounts[] {
  return requests.filter(({ route }) => !route.endsWith(" (waiting)"));
}

/**
 * The fraction of reads that were served from memory, by the client's own copy or by the node that received the read.
 * Null if there were no reads.
 */
export function hitRatio(nodes: readonly Pick<Rates, "hits" | "near_hits" | "misses">[]): number | null {
  const hits = sum(nodes, (node) => node.hits + node.near_hits);
  const reads = hits + sum(nodes, ({ misses }) => misses);
  return reads === 0 ? null : hits / reads;
}

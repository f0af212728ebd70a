import type { Turn } from "./reordered.ts";

/*
 * Here a *retry* is a message whose webhook requests have repeatedly got no answer, so that the next may hang too.
 * Retries get only some of a push's slots, which keeps the others free for new messages (rule U8).
 */

export function isRetry({ misses }: { readonly misses: number }): boolean {
  return misses >= 2;
}

export function slotsForRetries(concurrency: number): number {
  return Math.max(1, Math.floor(concurrency / 2));
}

/**
 * Orders retries by how many of their webhook requests got no answer. The one with the fewest is the most likely to
 * succeed.
 */
export function hasFewerMisses({ message: a }: Turn, { message: b }: Turn): boolean {
  return (a.misses - b.misses || a.number - b.number) < 0;
}

/**
 * How retries are ordered among the ready messages of their priority. A worker takes them `by number`, like any
 * returned message. Webhook delivery takes them `first` while it has concurrency left for a retry, and otherwise
 * `never`.
 */
export type RetryOrder = "by number" | "first" | "never";

/** @param retryRoom how many retries webhook delivery may take; undefined for a worker */
export function retryOrder(retryRoom: number | undefined): RetryOrder {
  if (retryRoom === undefined) return "by number";
  return retryRoom > 0 ? "first" : "never";
}

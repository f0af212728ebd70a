import { messageOf } from "../../core/kernel/thrown.ts";
import type { CacheNamespace } from "../client/namespace.ts";
import { readTags } from "../client/namespace/keys.ts";
import { warn } from "../client/warnings.ts";
import { libraryLimits } from "../limits.ts";

const RETRY_MS = 1_000;
/** An invalidation's timeout. It exceeds the five seconds after which a write to a stalled node fails. */
const TIMEOUT_MS = 10_000;
/** The shorter timeout while earlier invalidations are being retried, because the cache is then known to be down. */
const OUTAGE_TIMEOUT_MS = 1_000;

/**
 * Tracks this process's unfinished invalidations. While one is unfinished, the process serves no entry with its tags. A
 * failed one is reported, and retried until it succeeds. Otherwise the old pages would reappear when the cluster
 * recovers.
 */
export class Invalidations {
  private readonly running = new Set<ReadonlySet<string>>();
  private failed = new Set<string>();
  /** More tags have failed than can be remembered, so the retry clears the whole namespace. */
  private mustClear = false;
  private isClearing = false;
  private isRetrying = false;

  constructor(private readonly namespace: Pick<CacheNamespace<unknown>, "invalidate" | "clear">) {}

  async run(tags: readonly string[]): Promise<void> {
    try {
      // A tag that the client refuses must not join the retries, because it would make all of them fail.
      await this.attempt(new Set(readTags(tags)), this.isRetrying ? OUTAGE_TIMEOUT_MS : TIMEOUT_MS);
    } catch (error) {
      const willRetry = this.mustClear || this.failed.size > 0;
      const shown = JSON.stringify(tags).slice(0, 200);
      // Next.js does not await the invalidation of a Route Handler, so an error alone could go unnoticed.
      warn(`revalidating ${shown} has failed${willRetry ? ", and will be retried" : ""}: ${messageOf(error)}`);
      if (willRetry && !this.isRetrying) this.retryLater();
      throw error;
    }
  }

  affects(tags: readonly string[]): boolean {
    if (this.mustClear || this.isClearing) return true;
    return [this.failed, ...this.running].some((set) => set.size > 0 && tags.some((tag) => set.has(tag)));
  }

  private async attempt(tags: ReadonlySet<string>, timeoutMs: number): Promise<void> {
    this.running.add(tags);
    try {
      await this.namespace.invalidate(tags, { timeoutMs });
    } catch (error) {
      for (const tag of tags) this.failed.add(tag);
      this.mustClear ||= this.failed.size > libraryLimits.maxRetriedTags;
      if (this.mustClear) this.failed.clear();
      throw error;
    } finally {
      this.running.delete(tags);
    }
  }

  private retryLater(): void {
    this.isRetrying = true;
    const timer = setTimeout(() => void this.retry(), RETRY_MS);
    // The timers of the Edge runtime are numbers.
    if (typeof timer === "object") timer.unref();
  }

  private async retry(): Promise<void> {
    const { failed, mustClear } = this;
    this.failed = new Set();
    this.mustClear = false;
    this.isClearing = mustClear;
    try {
      await (mustClear ? this.namespace.clear({ timeoutMs: TIMEOUT_MS }) : this.attempt(failed, TIMEOUT_MS));
    } catch {
      this.mustClear ||= mustClear;
    }
    this.isClearing = false;
    if (this.mustClear || this.failed.size > 0) return this.retryLater();
    this.isRetrying = false;
    warn("the revalidations that had failed have now succeeded.");
  }
}

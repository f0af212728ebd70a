import type { CacheHost } from "../../../engine/cache/cache-host.ts";
import { nodeLimits } from "../../../limits.ts";
import type { YieldingCache } from "./budget.ts";

/** An eviction that has freed nothing for this long is blocked, for example by a near cache that does not answer. */
const STUCK_MS = 2_000;

/** Moves the cache's limit between `minCacheBytes` and `--cache-mib`, as the budget asks. */
export class CacheQuota implements YieldingCache {
  private readonly minBytes: number;
  private readonly maxBytes: number;
  private lowestBytes = 0;
  private shrankAtMs = 0;

  constructor(
    private readonly host: Pick<CacheHost, "node" | "limitBytes" | "limitTo">,
    private readonly nowMs: () => number,
  ) {
    this.maxBytes = host.node.lines.bounds.maxBytes;
    this.minBytes = Math.min(nodeLimits.minCacheBytes, this.maxBytes);
  }

  get bytes(): number {
    return this.host.node.lines.bytes;
  }

  get canShrink(): boolean {
    return this.bytes > this.minBytes && this.host.limitBytes > this.minBytes;
  }

  get isShrinking(): boolean {
    const { bytes } = this;
    if (bytes <= this.host.limitBytes) return false;
    if (bytes < this.lowestBytes) {
      this.lowestBytes = bytes;
      this.shrankAtMs = this.nowMs();
    }
    return this.nowMs() - this.shrankAtMs < STUCK_MS;
  }

  lowerLimit(bytes: number): void {
    this.lowestBytes = Number.POSITIVE_INFINITY;
    this.host.limitTo(Math.max(this.minBytes, Math.min(Math.floor(bytes), this.host.limitBytes)));
  }

  raiseLimit(bytes: number): void {
    const limitBytes = Math.min(Math.floor(bytes), this.maxBytes);
    if (limitBytes > this.host.limitBytes) this.host.limitTo(limitBytes);
  }
}

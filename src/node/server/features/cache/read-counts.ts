import type { CachedValue, CacheStatistics } from "../../../engine/cache/cache-backend.ts";
import { kindOfKey } from "../../../../core/kernel/namespace-keys.ts";
import { nodeLimits } from "../../../limits.ts";

const COMMA = 0x2c;

/**
 * Corrects a backend's hits and misses, so that each read of an application counts once.
 *
 * Only the client can tell that an entry of a namespace is outdated, because the entry's tags are on other nodes. So
 * the read counts as a hit at first, and becomes a miss when the client removes or replaces that entry.
 */
export class ReadCounts {
  private hits = 0;
  private misses = 0;
  private reportedHits = 0;
  /**
   * The hit counts of recently read entries, in two generations to bound memory. When `recent` is full, it replaces
   * `older`.
   */
  private recent = new Map<string, number>();
  private older = new Map<string, number>();

  /** Removes from the statistics a read that the backend has counted. */
  ignore(isHit: boolean): void {
    if (isHit) this.hits--;
    else this.misses--;
  }

  /** Records a client's read, which the backend has counted. */
  read(key: string, isHit: boolean): void {
    const kind = kindOfKey(key);
    if (kind === "internal") this.ignore(isHit);
    else if (kind === "entry") this.setHits(key, (this.hitsOf(key) ?? 0) + Number(isHit));
  }

  hitWasMiss(): void {
    this.hits--;
    this.misses++;
  }

  /** Whether the key is an entry of a cache namespace, and has had a recent hit. */
  hasHit(key: string): boolean {
    return kindOfKey(key) === "entry" && (this.hitsOf(key) ?? 0) > 0;
  }

  /** Records a conditional delete. `getOrLoad` sends one for an entry that it has found outdated. */
  removedVersion(key: string): void {
    if (kindOfKey(key) !== "entry") return;
    const hits = this.hitsOf(key);
    // No read is recorded, so a near cache may have served the entry without contacting this node. Count the miss
    // anyway.
    if (hits === undefined) this.misses++;
    else if (hits > 0) {
      this.hitWasMiss();
      this.setHits(key, hits - 1);
    }
  }

  /**
   * Records a write to an entry for which {@link hasHit} is true. If the entry's mark (its `generation` and `since`)
   * has changed, the old value had been invalidated, so the hit was really a miss.
   */
  replaced(key: string, old: CachedValue | undefined, { body }: CachedValue): void {
    // An entry's JSON begins with its mark, the two members `generation` and `since`, so the mark ends at the second
    // comma.
    const markLength = body.indexOf(COMMA, body.indexOf(COMMA) + 1);
    if (old?.body.subarray(0, markLength + 1).some((byte, at) => byte !== body[at]) === true) this.hitWasMiss();
    this.setHits(key, 0);
  }

  /**
   * Applies the corrections. The hit count never falls, because Prometheus would treat that as a restart. If a hit was
   * already reported, its correction is deducted from later hits.
   */
  corrected(counted: CacheStatistics): CacheStatistics {
    this.reportedHits = Math.max(this.reportedHits, counted.hits + this.hits);
    return { ...counted, hits: this.reportedHits, misses: counted.misses + this.misses };
  }

  private hitsOf(key: string): number | undefined {
    return this.recent.get(key) ?? this.older.get(key);
  }

  private setHits(key: string, hits: number): void {
    if (this.recent.set(key, hits).size < nodeLimits.maxRecentEntryReads / 2) return;
    this.older = this.recent;
    this.recent = new Map();
  }
}

/**
 * Tells a path that was never revalidated from one whose stamp was lost (rule C11). Under rule C10 alone, a missing
 * stamp counts as an invalidation, so each new URL would miss on all data from before the last `revalidatePath`.
 *
 * A *bucket* is a tag that stands for a 64th of all paths. Its stamp has a time, and lists the hashes of the paths that
 * were revalidated since then. A lost bucket is stamped again like any tag, with the present time and no list.
 *
 * Every `revalidatePath` also invalidates {@link ANY_PATH}. That stamp carries `listedSince`, the time after which all
 * revalidations are listed. A stored stamp without it may stand for revalidations that no bucket lists.
 */
import { hash64 } from "../../core/ring/hash64.ts";
import type { RequestOptions } from "../client/caller.ts";
import type { NamespaceProtocol } from "../client/namespace.ts";
import type { Budget } from "../client/namespace/cells.ts";
import { parseMark } from "../client/namespace/entries.ts";
import { readTags } from "../client/namespace/keys.ts";
import {
  isFromInvalidation,
  requireRound,
  type Stamp,
  type StampCell,
  type Stamps,
} from "../client/namespace/stamps.ts";
import type { Tags } from "../client/namespace/tagged-load.ts";
import { libraryLimits } from "../limits.ts";
import { isPathTag, PATH_TAG } from "./internals.ts";
import { nowMs } from "./store.ts";

interface PathStamp extends Stamp {
  /** The hashes of the paths that were revalidated since `at`. Only a bucket's stamp has this. */
  readonly paths?: readonly number[];
  /** All revalidations after this time are listed in buckets. Only {@link ANY_PATH} has this. Defaults to `at`. */
  readonly listedSince?: string | undefined;
}

/** While this tag is current, no path was revalidated, so the tags of a request's path need no check. */
export const ANY_PATH: string = `${PATH_TAG}any`;

/**
 * The number of buckets in which revalidated paths are recorded. All servers of a namespace must agree on it and on
 * {@link hashOf}.
 */
const BUCKET_COUNT = 64;
const BUCKETS = Array.from({ length: BUCKET_COUNT }, (_, at) => bucketOf(at));
/** How often a server that loads entries looks for lost buckets, and renews the others. */
const REPAIR_INTERVAL_MS = 60_000;
/** The attempts of one compare-and-set. Each fails only if another server has written the key meanwhile. */
const MAX_CONFLICTS = 16;

export class PathStamps {
  private readonly stamps: Stamps;
  private repair: Promise<void> | undefined;
  private repairDueMs = 0;

  /** @param report gets the failures that are not thrown, because they only cause extra misses */
  constructor(
    private readonly protocol: NamespaceProtocol,
    private readonly report: (error: unknown) => void,
  ) {
    this.stamps = protocol.deps.stamps;
  }

  /**
   * Like the namespace's `isCurrent`, but a path tag may lack a stamp if its bucket shows that the path was not
   * revalidated.
   * @throws if the cache is unavailable
   */
  async isCurrent(mark: string, given: readonly string[]): Promise<boolean> {
    if (given.length === 0) return true;
    const { generation, since } = parseMark(mark);
    const tags = readTags(given);
    const budget = this.readBudget();
    const found = await this.stamps.read(tags, budget);
    if (found.generation !== generation) return false;
    const doubtful = tags
      .map((tag, at) => ({ tag, stamp: found.cells[at]?.stamp }))
      .filter(({ stamp }) => !isAtOrBefore(stamp?.at, since));
    if (doubtful.length === 0) return true;
    if (doubtful.some(({ tag, stamp }) => !isListable(tag) || isFromInvalidation(stamp))) return false;
    // Create the missing stamps in the background. A near cache cannot hold the absence of a key, so every later hit
    // for this URL would otherwise need a request.
    const missing = doubtful.filter(({ stamp }) => stamp === undefined).map(({ tag }) => tag);
    if (this.protocol.deps.nearHits && missing.length > 0) this.stamps.stamp(missing, budget).catch(this.report);
    // The buckets must be read after the stamps. Otherwise a path could be added to its bucket and lose its stamp in
    // between.
    const hashes = doubtful.map(({ tag }) => hashOf(tag));
    return this.areUnlisted(hashes, since, budget);
  }

  /** Like the namespace's `invalidate`, but it also records the hash of each path tag in that path's bucket. */
  invalidate(given: Tags, options: RequestOptions = {}): Promise<void> {
    const tags = readTags(given).filter((tag) => tag !== ANY_PATH);
    const hashes = tags.filter(isListable).map(hashOf);
    return this.protocol.change(options, async (budget) => {
      if (hashes.length === 0) return this.stamps.invalidate(readTags(given), budget);
      for (let round = 0; ; round++) {
        requireRound(round);
        if (await this.tryToInvalidate(tags, hashes, budget)) return;
      }
    });
  }

  /**
   * Recreates (stamps) any buckets that the cache has lost. Call it before reading a mark, because a bucket's list of
   * revalidated paths is complete only for marks that are read after the bucket was stamped. All buckets are stamped in
   * one batch, which concurrent callers share: after a crash, a separate repair for each miss would overload the nodes.
   */
  async repairBuckets(): Promise<void> {
    if (nowMs() < this.repairDueMs) return;
    this.repair ??= this.stamps
      .stamp(BUCKETS, this.readBudget())
      .then(() => void (this.repairDueMs = nowMs() + REPAIR_INTERVAL_MS), this.report)
      .finally(() => (this.repair = undefined));
    await this.repair;
  }

  private async areUnlisted(hashes: readonly number[], since: string, budget: Budget): Promise<boolean> {
    const { cells } = await this.stamps.read<PathStamp>([ANY_PATH, ...hashes.map(bucketOf)], budget);
    const [any, ...buckets] = cells.map(({ stamp }) => stamp);
    if (buckets.some((bucket) => bucket?.at === undefined)) this.repairDueMs = 0;
    const isUnlisted = (hash: number, at: number): boolean =>
      isAtOrBefore(buckets[at]?.at, since) && !buckets[at]?.paths?.includes(hash);
    return isAtOrBefore(any?.listedSince ?? any?.at, since) && hashes.every(isUnlisted);
  }

  /**
   * One attempt to invalidate the tags and record their paths in the buckets. While it runs, their stamps are
   * *blocked*: they have the state `invalidating`, which fails every check.
   *
   * @returns false if the stamp of {@link ANY_PATH} was lost meanwhile. A read may then have skipped the paths' blocked
   * stamps, so the caller must try again.
   */
  private async tryToInvalidate(tags: readonly string[], hashes: readonly number[], budget: Budget): Promise<boolean> {
    const block = await this.blockAnyPath(budget);
    if (block === undefined) return false;
    let at = "";
    // Record the paths in their buckets after the clock has advanced, so that a bucket that is lost afterwards is
    // stamped again with a later time. Until a path is recorded, its `invalidating` stamp makes reads miss.
    await this.stamps.invalidate(tags, budget, async (tick) => {
      at = tick;
      await this.list(hashes, budget);
    });
    const stamp: PathStamp = { state: "invalidated", at, listedSince: block.stamp?.listedSince };
    return isFromInvalidation((await this.stamps.replace(ANY_PATH, stamp, block.version, budget)).stamp);
  }

  /**
   * Marks {@link ANY_PATH} as `invalidating`. That stamp must carry `listedSince` over, because under load the tag is
   * in this state most of the time.
   */
  private async blockAnyPath(budget: Budget): Promise<StampCell<PathStamp> | undefined> {
    const { stamps } = this;
    let [found] = (await stamps.read<PathStamp>([ANY_PATH], budget)).cells;
    for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts++) {
      const known = found?.stamp?.listedSince ?? found?.stamp?.at;
      // A stamp with no time may stand for a revalidation that no bucket lists. Advance the clock and use that time: a
      // load that begins after it has seen that change.
      const listedSince = known ?? (found?.stamp && (await stamps.tick(budget)));
      found = await stamps.replace<PathStamp>(ANY_PATH, { state: "invalidating", listedSince }, found?.version, budget);
      // Another server's `invalidating` stamp serves as well, because it was written after this invalidation began.
      if (found.stamp?.state === "invalidating") return found;
    }
    return undefined;
  }

  private async list(hashes: readonly number[], budget: Budget): Promise<void> {
    const buckets = [...new Set(hashes.map(bucketOf))];
    const { cells } = await this.stamps.read<PathStamp>(buckets, budget);
    const areListed = await Promise.all(
      buckets.map((bucket, at) => {
        const own = hashes.filter((hash) => bucketOf(hash) === bucket);
        return this.addTo(bucket, cells[at], own, budget);
      }),
    );
    // An invalidated bucket has a new time and no list, so all its paths count as revalidated.
    const others = buckets.filter((_, at) => !areListed[at]);
    await this.stamps.invalidate(others, budget);
  }

  /**
   * Adds path hashes to a bucket's list.
   * @returns false if the bucket is lost, being invalidated, full or too contended
   */
  private async addTo(
    bucket: string,
    first: StampCell<PathStamp> | undefined,
    hashes: readonly number[],
    budget: Budget,
  ): Promise<boolean> {
    let found = first;
    for (let conflicts = 0; found?.stamp?.at !== undefined && conflicts <= MAX_CONFLICTS; conflicts++) {
      const { at, paths: listed = [] } = found.stamp;
      const paths = [...new Set([...listed, ...hashes])];
      if (paths.length === listed.length) return true;
      if (paths.length > libraryLimits.maxBucketPaths) break;
      found = await this.stamps.replace<PathStamp>(bucket, { state: "stamped", at, paths }, found.version, budget);
    }
    return false;
  }

  private readBudget(): Budget {
    return this.protocol.budget({ failOpen: true });
  }
}

function isListable(tag: string): boolean {
  return isPathTag(tag) && tag !== ANY_PATH;
}

function isAtOrBefore(time: string | undefined, since: string): boolean {
  return time !== undefined && time <= since;
}

/** Two paths with the same hash count as one, which only costs misses. */
function hashOf(tag: string): number {
  return hash64(tag) % 2 ** 32;
}

function bucketOf(hash: number): string {
  return `_paths_:${hash % BUCKET_COUNT}`;
}

import { limits } from "../client/api/limits.ts";
import { systemClock } from "../client/clock.ts";
import {
  type CacheNamespace,
  type NamespaceProtocol,
  type NamespaceReadOptions,
  protocolOf,
} from "../client/namespace.ts";
import { parseMark } from "../client/namespace/entries.ts";
import { readTags } from "../client/namespace/keys.ts";
import { PendingChanges } from "../client/namespace/pending-changes.ts";
import { VOID_MARK } from "../client/namespace/stamps.ts";
import { failureWarning } from "../client/warnings.ts";
import { libraryLimits } from "../limits.ts";
import { olderMark } from "./ages.ts";
import { isPathTag } from "./internals.ts";
import { Invalidations } from "./invalidations.ts";
import { MarkHistory } from "./mark-history.ts";
import { pack, unpack } from "./packing.ts";
import { PART_LENGTH, type Parts, PartStore } from "./parts.ts";
import { ANY_PATH, PathStamps } from "./path-stamps.ts";
import { type Hit, type NewEntry, nowMs, PAGE_TAG, type ReadRequest, type Store } from "./store.ts";

/** What is stored under an entry's key. */
interface Head extends Parts {
  /** The entry's `Age.origin` if it has one, and otherwise its own mark (the namespace's clock before its load). */
  readonly mark: string;
  /** The entry's own mark, against which all tags except path tags are checked. Set only if `mark` holds an origin. */
  readonly markOfTags?: string;
  readonly tags: readonly string[];
  /** The entry may have been made from a stale value. */
  readonly isStale?: boolean;
  /** When the entry was written, in ms since 1970. */
  readonly atMs?: number;
}

/** A read that has taken longer, for example during a fail-over, checks its entry again. */
const SLOW_READ_MS = 50;
/** How often a read checks its entry again because requests for other paths have joined. After that it is a miss. */
const MAX_RECHECKS = 4;
/** No request waits for a write, so it can have more time than a read. */
const WRITE_MS = 10_000;

const WITHDRAWN = pack(null);
/**
 * A key that shows that the application uses lazy (stale-while-revalidate) invalidation. Each lazy invalidation writes
 * it, for as long as an entry can be served stale. While the key is missing, an entry that would be stale is a miss.
 */
const USES_LAZY = "uses-lazy";

/** Keeps the entries of Next.js in a cache namespace. */
export class ClusterStore implements Store {
  private readonly marks = new MarkHistory();
  /**
   * Marks (readings of the namespace's clock) that are known to fail the {@link ANY_PATH} check, usually because a
   * `revalidatePath` came after them. A hit with such a mark skips that check, which saves a request.
   */
  private readonly oldMarks = new Set<string>();
  private readonly pending = new PendingChanges();
  private readonly protocol: NamespaceProtocol;
  private readonly paths: PathStamps;
  private readonly invalidations: Invalidations;
  private readonly parts: PartStore;
  private readonly warnOfFailure = failureWarning();
  private readonly report = (error: unknown): undefined => {
    this.warnOfFailure("Next.js goes on without its cache", error);
  };
  private readonly open: NamespaceReadOptions = { failOpen: true, onFailOpen: this.report };

  constructor(private readonly namespace: CacheNamespace<unknown>) {
    this.protocol = protocolOf(namespace);
    this.paths = new PathStamps(this.protocol, this.report);
    this.invalidations = new Invalidations({
      invalidate: (tags, options) => this.paths.invalidate(tags, options),
      clear: (options) => namespace.clear(options),
    });
    this.parts = new PartStore(namespace);
  }

  async read(key: string, { tags: given, sharedPaths, isDue }: ReadRequest): Promise<Hit | undefined> {
    let tags = withPathPieces(given);
    const fromMs = nowMs();
    let found = await this.find(key, tags).catch(this.report);
    if (found === undefined || found.isStale || isDue(found.value as never)) {
      // Next.js begins a load after this read, and storing its result needs a recent mark (a reading of the namespace's
      // clock).
      const isAvailable = await this.mark(tags).catch(this.report);
      // Another request began to store this entry during the read. Look again, which may save a duplicate load.
      if (isAvailable && this.pending.has(key)) found = await this.find(key, tags).catch(this.report);
    } else if (!this.marks.knowsGenerationOf(parseMark(found.mark))) {
      // Read the namespace's clock once even on a hit. A load is stored only if a reading (a mark) precedes it, so a
      // server that has had only hits could not store its next load.
      await this.mark([]).catch(this.report);
    }
    if (found === undefined) return undefined;
    // Next.js also gives this result to requests that arrived during the read. An invalidation may have completed
    // before they arrived, so after a slow read the entry is checked again.
    const isSlow = nowMs() - fromMs > SLOW_READ_MS;
    for (let round = 0; ; round++) {
      // Add the paths of the requests that share this read. Only an entry with an `origin` (it holds data from before
      // the last `revalidatePath`) can be too old for them.
      const all = found.origin && sharedPaths ? withPathPieces([...tags, ...(await inOwnTask(sharedPaths))]) : tags;
      if (all.length === tags.length && !(isSlow && round === 0)) return found;
      tags = all;
      const checked: Pick<Hit, "origin"> | undefined =
        round < MAX_RECHECKS ? await this.check(found, tags).catch(this.report) : undefined;
      if (checked === undefined) return void (await this.mark(tags).catch(this.report));
      found = { ...found, ...checked };
    }
  }

  /** Writes in the background, because Next.js keeps handing the entry to new requests until `set` has returned. */
  write(key: string, entry: NewEntry): void {
    void this.pending.write(key, () => this.store(key, entry).catch(this.report).then(Boolean));
  }

  async invalidate(tags: readonly string[], isLazy: boolean): Promise<void> {
    if (isLazy)
      await this.namespace
        .set(USES_LAZY, true, { ...this.open, ttlMs: libraryLimits.maxTaggedTtlMs })
        .catch(this.report);
    await this.invalidations.run(isLazy ? tags.map(lazyTag) : withAnyPath(tags));
    // Read the namespace's clock at once. Estimating afterwards when it advanced is too imprecise for a request that
    // follows immediately.
    await this.mark([]).catch(this.report);
  }

  async isFresh(beganMs: number, tags: readonly string[]): Promise<boolean> {
    const mark = this.marks.before(beganMs);
    const all = [...tags, ...lazyTags(tags)];
    const isCurrent = mark !== undefined && (await this.isCurrent(mark, all).catch(this.report));
    return isCurrent === true && !this.invalidations.affects(all);
  }

  private async find(key: string, requestTags: readonly string[]): Promise<Hit | undefined> {
    await this.pending.settled(key);
    const head = (await this.namespace.get(key, this.open)) as Head | undefined;
    if (head === undefined || head.first === WITHDRAWN) return undefined;
    const { markOfTags: mark = head.mark, tags } = head;
    const origin = head.markOfTags && head.mark;
    const lazy = lazyTags([...tags, ...requestTags]);
    const [text, checked, isFresh] = await Promise.all([
      this.parts.read(head, this.open),
      this.check({ mark, origin, tags: [] }, requestTags),
      this.isCurrent(mark, lazy),
    ]);
    if (text === undefined || checked === undefined || this.invalidations.affects(tags)) return undefined;
    const isLazyPending = this.invalidations.affects(lazy);
    // A lost stamp (a tag's record of its last invalidation) looks like a lazy invalidation, and would make the entry
    // stale. While Next.js renders a stale page again, it serves the old one without calling the handler, even after
    // the next invalidation. So an application that never revalidates lazily gets a miss instead.
    if (!isFresh && !isLazyPending && (await this.namespace.get(USES_LAZY, this.open)) === undefined) return undefined;
    const isStale = !isFresh || isLazyPending || head.isStale === true;
    // A lazy invalidation has no time, and its profile may allow as little as this for serving the old value.
    if (isStale && Date.now() - (head.atMs ?? Infinity) > libraryLimits.maxTaggedTtlMs) return undefined;
    return { value: unpack(text), isStale, mark, tags, ...checked };
  }

  /** @returns undefined unless the entry is still valid for a request with the tags `requestTags` */
  private async check(
    { mark, origin, tags }: Pick<Hit, "mark" | "origin" | "tags">,
    requestTags: readonly string[],
  ): Promise<Pick<Hit, "origin"> | undefined> {
    const paths = requestTags.filter(isPathTag);
    const others = [...tags, ...requestTags.filter((tag) => !isPathTag(tag))];
    const holds = async (since: string, list: readonly string[]): Promise<boolean> =>
      (await this.paths.isCurrent(since, list)) && !this.invalidations.affects(list);
    const isOld = origin !== undefined || this.oldMarks.has(mark);
    if (!isOld && (await holds(mark, paths.length > 0 ? [...others, ANY_PATH] : others))) return {};
    const holdsForPath = async (): Promise<boolean> =>
      origin === undefined
        ? holds(mark, [...others, ...paths])
        : (await Promise.all([holds(mark, others), holds(origin, paths)])).every(Boolean);
    // A tag without a stamp (its invalidation record) fails the check. `this.mark` creates the missing stamps, and the
    // entry may then pass.
    if (!(await holdsForPath()) && !((await this.mark(requestTags)) && (await holdsForPath()))) return undefined;
    if (this.oldMarks.size === libraryLimits.maxRememberedMarks) this.oldMarks.clear();
    this.oldMarks.add(origin ?? mark);
    return { origin: origin ?? mark };
  }

  private async isCurrent(mark: string, tags: readonly string[]): Promise<boolean> {
    return tags.length === 0 || this.namespace.isCurrent(mark, { ...this.open, tags });
  }

  private async store(key: string, entry: NewEntry): Promise<void> {
    const { value, tags, isStale } = entry;
    const { namespace } = this;
    const open = { ...this.open, timeoutMs: WRITE_MS };
    const ttlMs = ttlOf(entry);
    if (ttlMs < 1) return;
    // Create the tags' missing stamps (invalidation records) first: without those of its `lazyTags`, the entry would be
    // stale at once. During an outage this fails, which also saves serializing the value.
    // Every read of data checks `ANY_PATH`, so that stamp must last as long as the entry too.
    if (!(await this.mark(ttlMs > 2 * libraryLimits.maxTaggedTtlMs ? [...tags, ANY_PATH] : tags, ttlMs))) return;
    const mark = this.marks.before(entry.loadMs, entry.sinceMs);
    if (mark === undefined) return;
    const origin = entry.origin && olderMark(entry.origin, mark);
    // Check the origin against the page's own path, which is among its tags. The page may have joined a call whose
    // result was validated only for another path.
    if (origin !== undefined && !(await this.paths.isCurrent(origin, tags.filter(isPathTag)))) return;
    const text = pack(value);
    if (text.length > libraryLimits.maxNextEntryBytes)
      throw new Error(`An entry has more than ${libraryLimits.maxNextEntryBytes} bytes.`);
    // Do not upload a large entry that is already outdated.
    if (text.length > PART_LENGTH && !(await namespace.isCurrent(mark, { ...open, tags }))) return;
    await this.parts.write(key, text, { ...open, ttlMs }, (parts) => {
      const marks = origin ? { mark: origin, markOfTags: mark } : { mark };
      const head: Head = { ...parts, ...marks, tags, isStale, atMs: Date.now() };
      return namespace.set(key, head, { ...open, ttlMs, tags, mark });
    });
  }

  /** Creates the tags' missing stamps, and records the current mark. @returns false if the cache is unavailable */
  private async mark(tags: readonly string[], entryTtlMs = 0): Promise<boolean> {
    await this.paths.repairBuckets();
    const all = readTags([...withAnyPath(tags), ...lazyTags(tags)]);
    const mark = await this.protocol.mark({ ...this.open, tags: all }, entryTtlMs / 1000);
    if (mark !== VOID_MARK) this.marks.add(mark, nowMs());
    return mark !== VOID_MARK;
  }
}

/** Next.js gives an entry without a `revalidate` one of a year or more. */
function ttlOf({ expire = Infinity, revalidate }: NewEntry): number {
  const freshMs = revalidate && revalidate * 1000 < limits.maxCacheTtlMs ? revalidate * 1000 : 0;
  return Math.ceil(Math.min(expire * 1000, freshMs + libraryLimits.maxTaggedTtlMs, limits.maxCacheTtlMs));
}

/**
 * Runs `look` in a new event loop task. Replies arrive in batches, so within the current task another reply could
 * resume a request that joins this read after `look` has run, and that request's path would go unchecked.
 */
async function inOwnTask<Result>(look: () => Result): Promise<Result> {
  await new Promise<void>((resolve) => systemClock.defer(resolve));
  return look();
}

/**
 * Next.js splits a page's tags at commas, so a path with a comma yields a shorter path tag. The cached values in the
 * page must be valid for that tag too, or the page could never be stored.
 */
function withPathPieces(tags: readonly string[]): string[] {
  return [...new Set([...tags, ...tags.flatMap((tag) => tag.split(",")).filter(isPathTag)])];
}

function withAnyPath(tags: readonly string[]): readonly string[] {
  return tags.some(isPathTag) ? [...tags, ANY_PATH] : tags;
}

/**
 * The companion tag that a lazy (stale-while-revalidate) invalidation hits instead of the tag itself, so that the entry
 * becomes stale, not invalid.
 */
function lazyTag(tag: string): string {
  return `_lazy_:${tag}`;
}

/** The {@link lazyTag} of each tag, except path and page tags: `revalidatePath` and `res.revalidate` are never lazy. */
function lazyTags(tags: readonly string[]): string[] {
  return tags.filter((tag) => !isPathTag(tag) && !tag.startsWith(PAGE_TAG)).map(lazyTag);
}

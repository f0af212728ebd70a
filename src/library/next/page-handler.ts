import { type Age, agesOf, mayContain, NO_AGE, oldest, type Part, pieces, splitTags } from "./ages.ts";
import {
  buildIds,
  checkServer,
  currentPathTags,
  currentRender,
  EXPIRED,
  type HandlerContext,
  hasResumeData,
  isInFunction,
  isNested,
  isOnDemand,
  isRendering,
  isUnstableCache,
  mustExpire,
  pathsSharingData,
  type Render,
  tagsOfPage,
  type Value,
  warnIfForced,
} from "./internals.ts";
import { oldResults } from "./old-results.ts";
import { type Durations, revalidate } from "./revalidate.ts";
import { sharedStore } from "./shared-store.ts";
import { type Hit, type NewEntry, nowMs, PAGE_TAG, type ReadRequest } from "./store.ts";

/** The parts of Next.js's types that the handler uses. The durations are in seconds. */
interface CacheControl {
  readonly revalidate: number | false;
  readonly expire?: number | undefined;
}

interface CallContext {
  readonly kind?: string | undefined;
  readonly isFallback?: boolean | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly softTags?: readonly string[] | undefined;
  readonly revalidate?: number | false | undefined;
  readonly cacheControl?: CacheControl | undefined;
}

interface Stored {
  readonly value: Value;
  readonly lastModified: number;
  readonly cacheControl?: CacheControl | undefined;
}

/** A request's reads of one key. */
interface Reads {
  readonly firstEndedMs: number;
  readonly lastBeganMs: number;
  readonly lastEndedMs: number;
  /** What the last read found. */
  readonly hit: Hit | undefined;
}

/** A new result of `unstable_cache`. Even if it is too old to be stored, the render that loaded it may reuse it. */
interface OwnResult {
  readonly render: Render | undefined;
  readonly stored: Stored;
  readonly beganMs: number;
  readonly age: Promise<Age>;
}

/**
 * How often `set` invalidates a page again because another `res.revalidate()` may have joined its render. Calls for
 * other paths look the same, so without a bound a steady stream of them would keep the request from ending.
 */
const MAX_REMOVALS = 3;
/** When the latest request of a `res.revalidate()` arrived at this server. */
let demandedAtMs = Number.NEGATIVE_INFINITY;
/** When this server last got a new result of `unstable_cache`. */
let unstableCacheAtMs = Number.NEGATIVE_INFINITY;
/** Resolves once `oldResults` has recorded all `unstable_cache` results so far, which takes only microtasks. */
let unstableCachesRecorded: Promise<unknown> = Promise.resolve();
/**
 * How long Next.js is assumed to keep serving an outdated page. It does so until it writes the new one, but after a
 * prefetch it writes none, so a limit is needed.
 */
const MAX_RENDER_MS = 60_000;

/**
 * The handler for pages, routes, `fetch` and `unstable_cache`. Next.js creates one instance for each request's data,
 * and others for its page, and does not say which instances belong to the same request.
 */
export class PageCacheHandler {
  /** The request comes from `res.revalidate()` of the Pages Router. */
  private readonly isOnDemand: boolean;
  private readonly reads = new Map<string, Reads>();
  private readonly ownResults = new Map<string, OwnResult>();
  /**
   * The keys that were read inside a cached function. Their refresh is shared with the rest of the request, so it can
   * reach that function even if it was started elsewhere.
   */
  private readonly nestedKeys = new Set<string>();
  /** A load that Next.js starts without a read begins after this time. */
  private earliestMs = oldResults.startOfRequest();
  /** The page with resume data that this handler has read. A Server Action reads its page before it runs. */
  private resumedPage: Part | undefined;
  private pathTags: readonly string[] | undefined;
  /** When this request last began to invalidate its page. */
  private removedAtMs = 0;

  constructor(context: HandlerContext = {}) {
    checkServer(context);
    this.isOnDemand = isOnDemand(context);
    if (this.isOnDemand) demandedAtMs = nowMs();
  }

  async get(key: string, context: CallContext = {}): Promise<Stored | null> {
    const tags = [...(context.tags ?? []), ...(context.softTags ?? [])].filter(Boolean);
    const isDue = ({ value, lastModified, cacheControl }: Stored): boolean => {
      const seconds = context.revalidate || cacheControl?.revalidate || value?.revalidate || Infinity;
      return nowMs() >= lastModified + seconds * 1000;
    };
    const ownKey = keyOf(key, context.kind);
    this.pathTags ??= context.softTags;
    if (isNested()) this.nestedKeys.add(key);
    const own = ownKey === undefined ? undefined : this.ownResultOf(key);
    if (own !== undefined && !isDue(own.stored) && (await sharedStore().isFresh(own.beganMs, tags))) {
      if (isNested()) agesOf(own.render)?.addData(own.age);
      return own.stored;
    }
    const lastBeganMs = nowMs();
    let hit = ownKey === undefined ? undefined : await this.read(ownKey, context.kind, { tags, isDue });
    // Next.js refreshes an `unstable_cache` only once per render. On a stale hit after that, it would await its earlier
    // write instead, and give the caller undefined. So report a miss.
    if (hit && (hit.isStale || isDue(hit.value as Stored)) && this.ownResultOf(key)) hit = undefined;
    if (this.isOnDemand && context.kind !== "FETCH") {
      // Invalidate the page. Overwriting it is not enough, because an older render could overwrite it again.
      await this.removePage(key);
      if (ownKey !== undefined) await sharedStore().read(ownKey, { tags, isDue: () => true });
      this.earliestMs = nowMs();
    }
    const lastEndedMs = nowMs();
    const { firstEndedMs = lastEndedMs } = this.reads.get(key) ?? {};
    const reads: Reads = { firstEndedMs, lastBeganMs, lastEndedMs, hit };
    // Report an outdated 404 as expired. Its value is null, so `set` could not tell a newly rendered 404 from the
    // outdated one that Next.js writes back after a failed render.
    if (hit !== undefined && (hit.value as Stored).value === null && (hit.isStale || this.isOnDemand)) {
      this.reads.set(key, { ...reads, firstEndedMs: lastEndedMs, hit: undefined });
      return EXPIRED;
    }
    // The image optimizer keeps one handler for all its requests.
    if (context.kind !== "IMAGE") this.reads.set(key, reads);
    if (hit === undefined || hit.isStale || isDue(hit.value as Stored)) agesOf(currentRender())?.addMiss(nowMs());
    if (hit !== undefined) return hit.isStale ? asStale(hit.value as Stored) : (hit.value as Stored);
    return !context.isFallback && mustExpire(key, context.kind) ? EXPIRED : null;
  }

  async set(key: string, value: Value, context: CallContext = {}): Promise<void> {
    if (value?.kind === "FETCH" && !this.reads.has(key)) warnIfForced();
    const entry = await this.toEntry(key, value, context);
    const ownKey = keyOf(key, value?.kind);
    if (ownKey !== undefined && isPage(value)) oldResults.end(ownKey);
    if (entry === undefined || ownKey === undefined) return;
    if (hasResumeData(value)) {
      const age = { ...NO_AGE, sinceMs: entry.sinceMs };
      oldResults.add({ kind: "page", key: ownKey, tags: entry.tags, age });
    }
    const store = sharedStore();
    if (!this.isOnDemand || !isPage(value)) return store.write(ownKey, entry);
    // A second `res.revalidate()` of the same path joins this render without reading the cache, so the page may be too
    // old for it. The only sign of such a call is that Next.js creates a handler, which does not reveal the path. So
    // after any such call, the page is invalidated again.
    const mayBeJoined = (): boolean => demandedAtMs > this.removedAtMs;
    if (!mayBeJoined()) {
      store.write(ownKey, entry);
      // The read waits for the write, so that the other servers have the page once `res.revalidate()` has returned.
      await store.read(ownKey, { tags: [], isDue: () => false });
    }
    for (let left = MAX_REMOVALS; left > 0 && mayBeJoined(); left--) await this.removePage(key);
  }

  async revalidateTag(tags: string | readonly string[], durations?: Durations): Promise<void> {
    const ages = agesOf(currentRender());
    await revalidate(tags, durations);
    if (ages !== undefined) ages.revalidatedAtMs = nowMs();
  }

  /** The handler keeps no values for a request. */
  resetRequestCache(): void {}

  private ownResultOf(key: string): OwnResult | undefined {
    const own = this.ownResults.get(key);
    return own?.render === currentRender() ? own : undefined;
  }

  private async read(ownKey: string, kind: string | undefined, request: ReadRequest): Promise<Hit | undefined> {
    const sinceMs = nowMs();
    const reading = sharedStore().read(ownKey, { ...request, sharedPaths: pathsSharingData() });
    const hit = await (kind === "APP_PAGE" ? oldResults.duringPageRead(sinceMs, reading) : reading);
    if (hit === undefined) return undefined;
    const { isStale, tags, origin } = hit;
    if (origin !== undefined && isNested()) agesOf(currentRender())?.addData({ ...NO_AGE, origin });
    if (!hasResumeData((hit.value as Stored).value)) return hit;
    this.resumedPage = { tags, age: { ...NO_AGE, sinceMs } };
    if (isStale || request.isDue(hit.value as never))
      oldResults.add({ kind: "page", key: ownKey, ...this.resumedPage }, MAX_RENDER_MS);
    return hit;
  }

  private async toEntry(
    key: string,
    value: Value,
    { tags: given = [], cacheControl }: CallContext,
  ): Promise<NewEntry | undefined> {
    const reads = this.reads.get(key);
    const { firstEndedMs = this.earliestMs, lastEndedMs = firstEndedMs } = reads ?? {};
    if (value === EXPIRED.value) return undefined;
    const listed = isPage(value) ? tagsOfPage(value)?.concat(pageTag(key)) : given;
    if (listed === undefined) return undefined;
    const { tags, age } = splitTags(listed, firstEndedMs);
    const stored: Stored = { value, lastModified: Math.floor(nowMs()), cacheControl };
    const durations = { expire: cacheControl?.expire, revalidate: cacheControl?.revalidate ?? value?.revalidate };
    const entry = { value: stored, tags, ...durations, loadMs: firstEndedMs, isStale: false };
    // After a failed render, Next.js writes the value that it has read again, with a short `revalidate` that delays the
    // next attempt. That value is only known to have been valid when its read began.
    if (reads?.hit !== undefined && (reads.hit.value as Stored).value === value)
      return { ...entry, sinceMs: reads.lastBeganMs };
    if (value?.kind === "IMAGE") return { ...entry, loadMs: nowMs(), sinceMs: nowMs() };
    let ofParts = NO_AGE;
    if (isUnstableCache(value)) {
      // No await may come before this, because Next.js passes the result on without waiting for `set`.
      const ofRequest = this.addUnstableCache(key, tags, firstEndedMs);
      const own = { render: currentRender(), stored, beganMs: lastEndedMs, age: ofRequest };
      this.ownResults.set(key, own);
      unstableCachesRecorded = unstableCachesRecorded.then(() => own.age).catch(() => {});
      ofParts = await own.age;
    } else if (isPage(value) && unstableCacheAtMs >= firstEndedMs) {
      await unstableCachesRecorded;
      ofParts = oldResults.ageOnPath("unstable_cache", firstEndedMs, tags, tags);
    }
    const whole = oldest(age, ofParts);
    // A page built from a stale cached value is stored as null, so that the next read misses. Next.js would serve a
    // stale page without calling the handler, even after the next invalidation. Stale data is kept, because it helps if
    // its refresh fails.
    return { ...entry, ...whole, value: whole.isStale && isPage(value) ? null : stored };
  }

  /** Records a new `unstable_cache` result. @returns its age, given that it may contain any value of its request */
  private async addUnstableCache(key: string, tags: readonly string[], loadMs: number): Promise<Age> {
    unstableCacheAtMs = nowMs();
    const render = currentRender();
    const ages = agesOf(render);
    const isAfterAction = ages !== undefined && ages.revalidatedAtMs <= loadMs && isRendering();
    const startMs = isAfterAction ? ages.revalidatedAtMs : (render?.requestStartTime ?? Infinity);
    const ofRequest: Age = { ...NO_AGE, sinceMs: isAfterAction ? startMs : Math.min(startMs, this.earliestMs) };
    const ofPages = this.ageOfResumeData(tags);
    const isForFunction = this.nestedKeys.has(key) || isInFunction();
    const ofCalls = (await ages?.addUnstableCache(tags, startMs, isForFunction)) ?? NO_AGE;
    // A page already counts as being as old as the start of its render. So record only `"use cache"` calls that are
    // older, stale, or hold data from before the last `revalidatePath` (`origin`).
    if (ofCalls.sinceMs < startMs || ofCalls.isStale || ofCalls.origin !== undefined)
      oldResults.add({ kind: "unstable_cache", key: "", tags: currentPathTags(), age: ofCalls });
    return [ofPages, ofCalls].reduce(oldest, ofRequest);
  }

  private ageOfResumeData(tags: readonly string[]): Age {
    const { resumedPage } = this;
    const shared = oldResults.ageOnPath("page", this.earliestMs, tags, this.pathTags);
    return resumedPage && mayContain(new Set(pieces(tags)), resumedPage) ? oldest(shared, resumedPage.age) : shared;
  }

  private removePage(key: string): Promise<void> {
    this.removedAtMs = nowMs();
    return sharedStore().invalidate([pageTag(key)], false);
  }
}

function keyOf(key: string, kind: string | undefined): string | undefined {
  const ids = buildIds(kind);
  return ids && JSON.stringify([...ids, key]);
}

function isPage(value: Value): boolean {
  return value?.kind !== "FETCH" && value?.kind !== "IMAGE";
}

function pageTag(key: string): string {
  return PAGE_TAG + key;
}

/** A handler cannot say that an entry is stale. It can only make it look older than its `revalidate`. */
function asStale({ value, lastModified, cacheControl }: Stored): Stored {
  if (value?.kind === "FETCH") return { value, lastModified: Number.MIN_SAFE_INTEGER };
  return {
    value,
    lastModified: Math.min(lastModified, nowMs() - 2_000),
    cacheControl: { ...cacheControl, revalidate: 1 },
  };
}

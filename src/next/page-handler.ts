import { type Build, type BuildFiles, currentBuild } from "./build.ts";
import { type Durations, revalidate } from "./revalidate.ts";
import { sharedStore } from "./shared-store.ts";
import { type Hit, nowMs, PAGE_TAG } from "./store.ts";

/** The parts of Next.js's types that the handler uses. The durations are in seconds. */
interface HandlerContext extends BuildFiles {
  readonly _requestHeaders?: Readonly<Record<string, unknown>> | undefined;
}

interface CacheControl {
  readonly revalidate: number | false;
  readonly expire?: number | undefined;
}

interface CallContext {
  readonly kind?: string | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly softTags?: readonly string[] | undefined;
  readonly revalidate?: number | false | undefined;
  readonly cacheControl?: CacheControl | undefined;
}

/** A page, a route's response, an image or the result of a `fetch`. Null stands for "not found". */
type Value = {
  readonly kind: string;
  readonly revalidate?: number | undefined;
  readonly headers?: Readonly<Record<string, unknown>> | undefined;
} | null;

interface Stored {
  readonly value: Value;
  readonly lastModified: number;
  readonly cacheControl?: CacheControl | undefined;
}

/** Makes Next.js render a page before it answers. If that fails, Next.js writes this entry back, and its `expire` shows that. */
const EXPIRED = { value: null, lastModified: -1, cacheControl: { revalidate: 3, expire: 31_415_926 } } as const;

/** Requests for other paths look like joined ones too, and a steady stream of them must not keep a request from ending. */
const MAX_REMOVALS = 3;
/** When the latest request of a `res.revalidate()` arrived at this server. */
let demandedAtMs = Number.NEGATIVE_INFINITY;

/** The handler for pages, routes, `fetch` and `unstable_cache`. Next.js makes one for each request. */
export class PageCacheHandler {
  private readonly build: Build | undefined;
  /** The request comes from `res.revalidate()` of the Pages Router. */
  private readonly isOnDemand: boolean;
  /** For each key, when this request's first read ended, and what its latest read found. */
  private readonly reads = new Map<string, { readonly endedMs: number; readonly hit: Hit | undefined }>();
  /** A load that Next.js starts without a read begins after this time. */
  private earliestMs = nowMs();
  /** When this request last began to invalidate its page. */
  private removedAtMs = 0;

  constructor(context: HandlerContext = {}) {
    this.build = currentBuild(context);
    const secret = this.build?.revalidateSecret;
    this.isOnDemand = secret !== undefined && context._requestHeaders?.["x-prerender-revalidate"] === secret;
    if (this.isOnDemand) demandedAtMs = nowMs();
  }

  async get(key: string, context: CallContext = {}): Promise<Stored | null> {
    const { build } = this;
    if (build === undefined) return null;
    const store = sharedStore();
    const tags = [...(context.tags ?? []), ...(context.softTags ?? [])].filter(Boolean);
    const isDue = ({ value, lastModified, cacheControl }: Stored): boolean => {
      const seconds = context.revalidate || cacheControl?.revalidate || value?.revalidate || Infinity;
      return nowMs() >= lastModified + seconds * 1000;
    };
    const hit = await store.read(keyOf(build, key), { tags, isDue });
    if (this.isOnDemand && context.kind !== "FETCH") {
      // Replacing the page is not enough, because a render that began earlier could replace it again.
      await this.removePage(key);
      await store.read(keyOf(build, key), { tags, isDue: () => true });
      this.earliestMs = nowMs();
    }
    // The image optimizer keeps one handler for all its requests.
    if (context.kind !== "IMAGE") this.reads.set(key, { endedMs: this.reads.get(key)?.endedMs ?? nowMs(), hit });
    if (hit !== undefined) return hit.isStale ? asStale(hit.value as Stored) : (hit.value as Stored);
    // After a plain miss, Next.js would answer with the 404 of its build, although the page may exist by now.
    return context.kind === "PAGES" && wasNotFound(build, key) ? EXPIRED : null;
  }

  async set(key: string, value: Value, context: CallContext = {}): Promise<void> {
    const { build } = this;
    if (build === undefined) return;
    const { cacheControl } = context;
    const { hit, endedMs = this.earliestMs } = this.reads.get(key) ?? {};
    const isImage = value?.kind === "IMAGE";
    const isPage = value?.kind !== "FETCH" && !isImage;
    if (value === null && cacheControl?.expire === EXPIRED.cacheControl.expire) return;
    // After a failed render, Next.js writes the previous page again, for 3 to 30 seconds. It must not pass for a new one.
    const seconds = cacheControl?.revalidate || 0;
    const isPrevious = hit !== undefined && (hit.value as Stored).value === value && seconds >= 3 && seconds <= 30;
    if (isPrevious && hit.isStale) return;
    const listed = value?.headers?.["x-next-cache-tags"];
    const tags = isPage ? [pageTag(key), ...(typeof listed === "string" ? listed.split(",") : [])] : context.tags;
    const stored: Stored = { value, lastModified: Math.floor(nowMs()), cacheControl };
    const began = isPrevious ? hit.mark : isImage ? nowMs() : endedMs;
    const entry = { value: stored, tags: tags?.filter(Boolean) ?? [], expire: cacheControl?.expire, began };
    const store = sharedStore();
    if (!this.isOnDemand || !isPage) return store.write(keyOf(build, key), Promise.resolve(entry));
    // Next.js lets a second `res.revalidate()` of the path wait for this render, and asks no handler. The handler that it
    // creates is the only sign of that, and does not tell the path.
    const mayBeJoined = (): boolean => demandedAtMs > this.removedAtMs;
    if (!mayBeJoined()) {
      await store.write(keyOf(build, key), Promise.resolve(entry));
      // The read waits for the write, so that the other servers have the page once `res.revalidate()` has returned.
      await store.read(keyOf(build, key), { tags: [], isDue: () => false });
    }
    for (let left = MAX_REMOVALS; left > 0 && mayBeJoined(); left--) await this.removePage(key);
  }

  revalidateTag(tags: string | readonly string[], durations?: Durations): Promise<void> {
    return revalidate(tags, durations);
  }

  /** The handler keeps no values for a request. */
  resetRequestCache(): void {}

  private removePage(key: string): Promise<void> {
    this.removedAtMs = nowMs();
    return sharedStore().invalidate([pageTag(key)], false);
  }
}

function keyOf({ ids }: Build, key: string): string {
  return JSON.stringify([...ids, key]);
}

function pageTag(key: string): string {
  return PAGE_TAG + key;
}

/** Whether the build has recorded a 404 for the page. A key is its path, or ends with "/$" and its path. */
function wasNotFound({ notFound = [] }: Build, key: string): boolean {
  return notFound.some((path) => {
    const normal = /^\/(index(\/|$)|$)/.test(path) ? `/index${path === "/" ? "" : path}` : path;
    return key === normal || key.endsWith(`/$${normal}`);
  });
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

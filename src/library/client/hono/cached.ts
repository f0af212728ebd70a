import { fromBase64 } from "../../../api/text/byte-text.ts";
import type { Context, MiddlewareHandler, Next } from "./types.ts";
import { limits } from "../api/limits.ts";
import type { LoadOptions } from "../cache/loads.ts";
import { systemClock } from "../clock.ts";
import type { Cluster } from "../cluster.ts";
import { inRange, MufakatError } from "../errors.ts";
import { readTags } from "../namespace/keys.ts";
import type { TaggedLoader, Tags } from "../namespace/tagged-load.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import { readFlag, readHook, readListener, readNumber, readObject, readText } from "../values.ts";
import { warnOfOutage, warnOnce } from "../warnings.ts";
import { hashedKey } from "./hashed-key.ts";
import { outlastVisitor } from "./outlast.ts";
import { type StoredResponse, toStored } from "./stored-response.ts";

export interface CachedOptions {
  readonly ttlMs: number;
  /** The request headers that the response depends on. */
  readonly vary?: readonly string[] | undefined;
  /** Identifies the response instead of the URL. Without `vary`, it is used unchanged as the cache or namespace key. */
  readonly key?: ((c: Context) => string | Promise<string>) | undefined;
  /** Keeps the response in a cache namespace, with these tags and those in its `Cache-Tag` header. */
  readonly tags?: Tags | ((c: Context) => Tags | Promise<Tags>) | undefined;
  /** The namespace for responses with `tags`. Defaults to "http". */
  readonly namespace?: string | undefined;
  /** Also serves requests with cookies. `key` must then tell apart all visitors who get different responses. */
  readonly cookies?: boolean | undefined;
  /** How long to wait for the cache, or for another request's response, before running the route. Defaults to 2,000. */
  readonly waitMs?: number | undefined;
  /** False makes every request wait for an unavailable cache. By default only those that discover the outage do. */
  readonly failOpen?: boolean | undefined;
  /** Receives the failures of the cache, which the request survives. Without it, they cause a warning. */
  readonly onError?: ((error: unknown, c: Context) => void) | undefined;
}

/** Where a request's response is kept. */
interface Place {
  readonly key: string;
  /** Undefined without the option `tags`. The response then has a cache key of its own. */
  readonly namespace: string | undefined;
  readonly tags: readonly string[];
}

/** Null stands for a response that could not be stored. */
type Stored = StoredResponse | null | undefined;

const DEFAULT_WAIT_MS = 2_000;
/**
 * How long requests skip the cache after a response that could not be stored. Otherwise they would wait for each
 * other's loads, and run the route one at a time.
 */
const PASS_MS = 1_000;
const BYPASS_HEADERS = ["authorization", "range", "upgrade"];
const cachedOptions: OptionReaders<CachedOptions> = {
  ttlMs: readNumber,
  vary: readHeaderNames,
  key: readHook,
  tags: (value) => (typeof value === "function" ? value : readTags(value)),
  namespace: readText,
  cookies: readFlag,
  waitMs: readNumber,
  failOpen: readFlag,
  onError: readListener,
};

/** For each request, the cache location of each `cached()` it has passed, outermost first, or undefined if skipped. */
const passedPlaces = new WeakMap<Context, readonly (string | undefined)[]>();
/** For each request, the tags of all `cached()` it has passed. The one that stores the response applies all of them. */
const collectedTags = new WeakMap<Context, Omit<Place, "key">>();
/**
 * The requests whose tags are unknown, because a `cached()` with tags has skipped them. An inner `cached()` must not
 * store their responses, which an invalidation of those tags would miss.
 */
const untagged = new WeakSet<Context>();

/**
 * Shares public responses to GET across the cluster. On a miss one request runs the route and the others wait. If the
 * cache fails, the route runs without it.
 *
 * @example
 * ```ts
 * const app = new Hono().get("/prices", cached(cluster, { ttlMs: 30_000 }), (c) => c.json([995]));
 * await app.request("/prices");
 * ```
 */
export function cached(cluster: Cluster, options: CachedOptions): MiddlewareHandler {
  readObject(cluster, "The cluster");
  options = readOptions("cached", options, cachedOptions);
  inRange("ttlMs", options.ttlMs, limits.minCacheTtlMs, limits.maxCacheTtlMs);
  inRange("waitMs", options.waitMs ?? 1, 1, limits.maxWaitMs);
  if (options.cookies && !options.key) {
    throw new MufakatError(
      "bad_request",
      "With `cookies`, cached() needs a `key` that tells the visitors' pages apart.",
    );
  }
  return (c, next) => {
    const served = serveCached(cluster, options, c, next);
    outlastVisitor(c, served);
    return served;
  };
}

/**
 * Reads header names from comma-separated text or from a list. A list may have empty items, as from `"".split(",")`.
 */
function readHeaderNames(value: unknown, name: string): string[] {
  if (Array.isArray(value)) return value.filter(Boolean).flatMap((each) => readHeaderNames(readText(each, name), name));
  return readText(value, name).match(/[^\s,]+/g) ?? [];
}

async function serveCached(cluster: Cluster, options: CachedOptions, c: Context, next: Next): Promise<void> {
  const { method, headers } = c.req.raw;
  const isPrivate = BYPASS_HEADERS.some((name) => headers.has(name));
  if (method !== "GET" || isPrivate || /no-store/i.test(headers.get("cache-control") ?? "")) return next();
  const { ttlMs, vary = [], waitMs = DEFAULT_WAIT_MS, failOpen = true, onError = warnOfFailure } = options;
  // The cache call must time out before `waitMs` aborts it. Otherwise the client would never detect the outage.
  const timeoutMs = failOpen ? Math.ceil(waitMs / 2) : waitMs;
  const place = await findPlace(options, c, onError);
  const id = place && JSON.stringify([place.namespace, place.key]);
  const outer = placesOf(c);
  passedPlaces.set(c, [...outer, id]);
  // If nested `cached()` have the same key, only the outermost uses it. An inner one would wait for the outer one's
  // load, or store a response that the outer one refuses to store.
  if (place === undefined || outer.includes(id)) return next();
  const entry = openEntry(cluster, place);
  const timeout = new AbortController();
  const stopTimer = systemClock.after(waitMs, () => timeout.abort(new Error(`No response within ${waitMs} ms.`)));
  let outage: MufakatError | undefined;
  const onFailOpen = (error: MufakatError): void => void (outage = error);
  let running: Promise<StoredResponse | undefined> | undefined;
  const load: TaggedLoader<Stored> = async (_signal, addTags) => {
    timeout.signal.throwIfAborted();
    stopTimer();
    if (outage !== undefined) throw outage;
    const stored = await (running ??= runRoute(c, next, vary));
    if (stored === undefined) await entry.set(null, { ttlMs: Math.min(ttlMs, PASS_MS), timeoutMs });
    else addTags(collectedTags.get(c)?.tags ?? [], tagsInHeader(c.res));
    return stored;
  };
  try {
    const stored = await entry
      .getOrLoad(load, { ttlMs, timeoutMs, failOpen, onFailOpen, signal: timeout.signal })
      .finally(stopTimer);
    if (stored && running === undefined) return replay(c, stored);
  } catch (error) {
    await running;
    onError(error, c);
  }
  await (running ?? next());
}

function placesOf(c: Context): readonly (string | undefined)[] {
  return passedPlaces.get(c) ?? [];
}

/** @returns undefined if the request must skip the cache */
async function findPlace(
  options: CachedOptions,
  c: Context,
  onError: (error: unknown, c: Context) => void,
): Promise<Place | undefined> {
  const { headers, url } = c.req.raw;
  const { vary = [], namespace = options.tags === undefined ? undefined : "http" } = options;
  const isSkipped = untagged.has(c) || (!options.cookies && headers.has("cookie"));
  if (isSkipped && namespace !== undefined) untagged.add(c);
  if (isSkipped) return undefined;
  const subject: unknown = options.key ? await options.key(c) : url;
  const own = typeof options.tags === "function" ? await options.tags(c) : (options.tags ?? []);
  try {
    const outer = collectedTags.get(c);
    if (outer !== undefined && outer.namespace !== namespace) {
      warnOnce(
        "a route runs without the cache, because its inner cached() lacks the namespace of the outer one. Give both `tags`.",
      );
      return undefined;
    }
    const tags = [...(outer?.tags ?? []), ...readTags(own)];
    if (namespace !== undefined) collectedTags.set(c, { namespace, tags });
    const key =
      options.key && vary.length === 0 ? readText(subject, "The key") : await hashedKey(subject, headers, vary);
    return { key, namespace, tags };
  } catch (error) {
    if (namespace !== undefined) untagged.add(c);
    onError(error, c);
    return undefined;
  }
}

/** Returns the cache methods for one response, bound to its plain cache key or to its entry in a namespace. */
function openEntry(
  cluster: Cluster,
  { key, namespace, tags }: Place,
): {
  set(value: null, options: LoadOptions): Promise<unknown>;
  getOrLoad(loader: TaggedLoader<Stored>, options: LoadOptions): Promise<Stored>;
} {
  if (namespace === undefined) {
    const entry = cluster.cache<Stored>(key);
    return {
      set: (value, options) => entry.set(value, options),
      getOrLoad: (loader, options) => entry.getOrLoad((signal) => loader(signal, warnOfTags), options),
    };
  }
  const entries = cluster.cacheNamespace<Stored>(namespace);
  return {
    set: (value, options) => entries.set(key, value, { ...options, tags }),
    getOrLoad: (loader, options) => entries.getOrLoad(key, loader, { ...options, tags }),
  };
}

function warnOfTags(...lists: Tags[]): void {
  if (lists.flat().length > 0) warnOnce("cached() ignores the header Cache-Tag, because it lacks the option `tags`.");
}

/** The header lists its tags with commas between them, as it does for Cloudflare's cache. */
function tagsInHeader({ headers }: Response): string[] {
  return headers.get("cache-tag")?.match(/[^\s,]([^,]*[^\s,])?/g) ?? [];
}

/** Without this warning, a wrong address or token would turn the cache off unnoticed. */
function warnOfFailure(error: unknown): void {
  if (!(error instanceof MufakatError) || /^(aborted|closed|lock_held)$/.test(error.code)) return;
  const effect = "cached() runs its route without the cache";
  if (error.retryable) warnOfOutage(effect, error);
  else warnOnce(`${effect}: ${error.code}. Its option onError receives the details.`);
}

async function runRoute(c: Context, next: Next, vary: readonly string[]): Promise<StoredResponse | undefined> {
  // Headers from earlier middleware, such as a request id, belong to this request alone.
  const before = c.newResponse(null).headers;
  const depth = placesOf(c).length;
  await next();
  // An inner `cached()` that has another key, or has skipped the request, may give each user a different page.
  if (new Set(placesOf(c).slice(depth - 1)).size > 1) return undefined;
  return c.finalized && c.error === undefined ? toStored(c.res, before, vary) : undefined;
}

function replay(c: Context, { headers, base64, storedAtMs }: StoredResponse): void {
  const bytes = fromBase64(base64);
  for (const [name, value] of headers) c.header(name, value);
  c.header("Age", String(Math.max(0, Math.floor((systemClock.wallMs() - storedAtMs) / 1000))));
  c.res = c.body(bytes, 200);
}

import type { Context, MiddlewareHandler, Next } from "./types.ts";
import { limits } from "../api/limits.ts";
import { readLastOptions } from "../cache/last-options.ts";
import type { LoadOptions } from "../cache/loads.ts";
import type { RequestOptions } from "../caller.ts";
import { systemClock } from "../clock.ts";
import type { Cluster } from "../cluster.ts";
import { inRange, MufakatError } from "../errors.ts";
import { readTags } from "../namespace/keys.ts";
import type { TaggedLoader, Tags } from "../namespace/tagged-load.ts";
import type { OptionReaders } from "../options.ts";
import { readFlag, readHook, readNumber, readObject, readText } from "../values.ts";
import { warnOfOutage, warnOnce } from "../warnings.ts";
import { hashedKey } from "./hashed-key.ts";
import { isCredentialHeader } from "./names.ts";
import { outlastVisitor } from "./outlast.ts";
import { InputRecorder, mismatchOf, type RouteInputs, type Visit } from "./route-inputs.ts";
import { isMarkedPrivate, replay, type StoredResponse, toStored } from "./stored-response.ts";
import { unwatchedNames, watchHeaders } from "./watch-reads.ts";

export interface CachedOptions {
  readonly ttlMs: number;
  /** The request headers that the response depends on. */
  readonly vary?: readonly string[] | undefined;
  /** The request headers, cookies and context variables that the response does not depend on. */
  readonly ignore?: readonly string[] | undefined;
  /** Identifies the response instead of the URL. Without `vary`, it is used unchanged as the cache or namespace key. */
  readonly key?: ((c: Context) => string | Promise<string>) | undefined;
  /** Keeps the response in a cache namespace, with these tags and those in its `Cache-Tag` header. */
  readonly tags?: Tags | ((c: Context) => Tags | Promise<Tags>) | undefined;
  /** The namespace for responses with `tags`. Defaults to "http". */
  readonly namespace?: string | undefined;
  /** Also serves requests with cookies. `key` must then contain the cookies that select the response. */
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

interface Recorded extends StoredResponse {
  /** Missing if a release before 0.8.0 has stored the response, which may then belong to any user. */
  readonly inputs?: RouteInputs;
}

/** Null stands for a response that could not be stored. */
type Stored = Recorded | null | undefined;

/** The state of one `cached()`. */
interface Middleware {
  readonly cluster: Cluster;
  readonly options: CachedOptions;
  readonly ignored: ReadonlySet<string>;
  /** The causes of a bypass that have been printed. Visitors choose the names of headers, so only the first is. */
  readonly explained: Set<"credential" | "input">;
}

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
  ignore: readHeaderNames,
  key: readHook,
  tags: (value) => (typeof value === "function" ? value : readTags(value)),
  namespace: readText,
  cookies: readFlag,
  waitMs: readNumber,
  failOpen: readFlag,
  onError: readHook,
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
 * cache fails, the route runs without it. A request with a credential bypasses the cache, and so does one that differs
 * in a header, cookie or variable that the route has read.
 *
 * @example
 * ```ts
 * const app = new Hono().get("/prices", cached(cluster, { ttlMs: 30_000 }), (c) => c.json([995]));
 * await app.request("/prices");
 * ```
 */
export function cached(cluster: Cluster, options: CachedOptions): MiddlewareHandler;
export function cached(cluster: Cluster, options: CachedOptions, surplus?: unknown): MiddlewareHandler {
  readObject(cluster, "The cluster");
  options = readLastOptions("cached", options, cachedOptions, surplus);
  inRange("ttlMs", options.ttlMs, limits.minCacheTtlMs, limits.maxCacheTtlMs);
  inRange("waitMs", options.waitMs ?? 1, 1, limits.maxWaitMs);
  if (options.cookies && !options.key) {
    throw new MufakatError(
      "bad_request",
      "With `cookies`, cached() needs a `key` that tells the visitors' pages apart.",
    );
  }
  const ignored = new Set(options.ignore?.map((name) => name.toLowerCase()));
  const middleware: Middleware = { cluster, options, ignored, explained: new Set() };
  return (c, next) => {
    const served = serveCached(middleware, c, next);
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

async function serveCached(middleware: Middleware, c: Context, next: Next): Promise<void> {
  const { options, ignored } = middleware;
  if (c.req.raw.method !== "GET") return next();
  const headerNames = unwatchedNames(c);
  if (
    BYPASS_HEADERS.some((name) => headerNames.includes(name)) ||
    /no-store/i.test(c.req.header("cache-control") ?? "")
  )
    return next();
  const visit = { c, headerNames, ignored, keyed: new Set(options.vary?.map((name) => name.toLowerCase())) };
  const place = await findPlace(middleware, visit);
  const id = place && JSON.stringify([place.namespace, place.key]);
  const outer = placesOf(c);
  passedPlaces.set(c, [...outer, id]);
  // If nested `cached()` have the same key, only the outermost uses it. An inner one would wait for the outer one's
  // load, or store a response that the outer one refuses to store.
  return place === undefined || outer.includes(id) ? next() : serveFrom(place, middleware, visit, next);
}

async function serveFrom(place: Place, middleware: Middleware, visit: Visit, next: Next): Promise<void> {
  const { c } = visit;
  const { ttlMs, vary = [], waitMs = DEFAULT_WAIT_MS, failOpen = true, onError = warnOfFailure } = middleware.options;
  // The cache call must time out before `waitMs` aborts it. Otherwise the client would never detect the outage.
  const timeoutMs = failOpen ? Math.ceil(waitMs / 2) : waitMs;
  const entry = openEntry(middleware.cluster, place);
  const timeout = new AbortController();
  const { signal } = timeout;
  const stopTimer = systemClock.after(waitMs, () => timeout.abort(new Error(`No response within ${waitMs} ms.`)));
  let outage: MufakatError | undefined;
  const onFailOpen = (error: MufakatError): void => void (outage = error);
  let running: Promise<Recorded | undefined> | undefined;
  const load: TaggedLoader<Stored> = async (_signal, addTags) => {
    signal.throwIfAborted();
    stopTimer();
    if (outage !== undefined) throw outage;
    const stored = await (running ??= runRoute(visit, next, vary, place));
    if (stored === undefined) await entry.set(null, { ttlMs: Math.min(ttlMs, PASS_MS), timeoutMs });
    else addTags(collectedTags.get(c)?.tags ?? [], tagsInHeader(c.res));
    return stored;
  };
  try {
    for (const mayReplace of [true, false]) {
      const stored = await entry.getOrLoad(load, { ttlMs, timeoutMs, failOpen, onFailOpen, signal });
      if (!stored || running !== undefined) break;
      const verdict = await judge(middleware, visit, stored);
      if (verdict === "serve") return replay(c, stored);
      if (verdict === "bypass" || !mayReplace) break;
      await entry.delete({ timeoutMs, signal });
    }
  } catch (error) {
    await running;
    onError(error, c);
  } finally {
    stopTimer();
  }
  await (running ?? next());
}

/** An anonymous request replaces a user's response. Otherwise one user could keep a page uncached for its whole TTL. */
async function judge(middleware: Middleware, visit: Visit, stored: Recorded): Promise<"serve" | "bypass" | "replace"> {
  if (stored.inputs === undefined) return "replace";
  if (isMarkedPrivate(visit.c.newResponse(null).headers, stored.headers)) return "bypass";
  const mismatch = await mismatchOf(visit, stored.inputs);
  if (mismatch === undefined) return "serve";
  explain(middleware, "input", `that differ in the ${mismatch.label.slice(0, 80)}, which the route may have read`);
  return mismatch.isPlainer ? "replace" : "bypass";
}

function explain({ explained }: Middleware, cause: "credential" | "input", requests: string): void {
  if (explained.has(cause)) return;
  explained.add(cause);
  const remedy = "To cache them, add it to `vary` or `key`, or to `ignore` if the response does not depend on it";
  warnOnce(`cached() runs its route for requests ${requests}. ${remedy}.`);
}

function placesOf(c: Context): readonly (string | undefined)[] {
  return passedPlaces.get(c) ?? [];
}

function hasUnkeyedCredential(middleware: Middleware, { c, headerNames, keyed, ignored }: Visit): boolean {
  for (const name of headerNames) {
    if (!isCredentialHeader(name) || keyed.has(name) || ignored.has(name) || !c.req.header(name)) continue;
    explain(
      middleware,
      "credential",
      `with the header ${JSON.stringify(name.slice(0, 80))}, which may identify a user`,
    );
    return true;
  }
  return false;
}

/** Returns the URL or the result of `key`, and adds the headers that `key` reads to `keyed`. */
async function subjectOf({ key }: CachedOptions, c: Context, keyed: Set<string>): Promise<unknown> {
  if (!key) return c.req.raw.url;
  const stopWatching = watchHeaders(c.req.raw.headers, (name) => keyed.add(name));
  try {
    return await key(c);
  } finally {
    stopWatching();
  }
}

/** @returns undefined if the request must skip the cache */
async function findPlace(middleware: Middleware, visit: Visit & { keyed: Set<string> }): Promise<Place | undefined> {
  const { options } = middleware;
  const { c } = visit;
  const { vary = [], namespace = options.tags === undefined ? undefined : "http", onError = warnOfFailure } = options;
  const skip = (): undefined => void (namespace !== undefined && untagged.add(c));
  if (untagged.has(c) || (!options.cookies && visit.headerNames.includes("cookie"))) return skip();
  const subject = await subjectOf(options, c, visit.keyed);
  if (hasUnkeyedCredential(middleware, visit)) return skip();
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
      options.key && vary.length === 0
        ? readText(subject, "The key")
        : await hashedKey(subject, c.req.raw.headers, vary);
    return { key, namespace, tags };
  } catch (error) {
    onError(error, c);
    return skip();
  }
}

/** Returns the cache methods for one response, bound to its plain cache key or to its entry in a namespace. */
function openEntry(
  cluster: Cluster,
  { key, namespace, tags }: Place,
): {
  set(value: null, options: LoadOptions): Promise<unknown>;
  delete(options: RequestOptions): Promise<unknown>;
  getOrLoad(loader: TaggedLoader<Stored>, options: LoadOptions): Promise<Stored>;
} {
  if (namespace === undefined) {
    const entry = cluster.cache<Stored>(key);
    return {
      set: (value, options) => entry.set(value, options),
      delete: (options) => entry.delete({ ...options, repeatable: true }),
      getOrLoad: (loader, options) => entry.getOrLoad((signal) => loader(signal, () => {}), options),
    };
  }
  const entries = cluster.cacheNamespace<Stored>(namespace);
  return {
    set: (value, options) => entries.set(key, value, { ...options, tags }),
    delete: (options) => entries.delete(key, options),
    getOrLoad: (loader, options) => entries.getOrLoad(key, loader, { ...options, tags }),
  };
}

/** The header lists its tags with commas between them, as it does for Cloudflare's cache. */
function tagsInHeader({ headers }: Response): string[] {
  return headers.get("cache-tag")?.match(/[^\s,]([^,]*[^\s,])?/g) ?? [];
}

/** Without this warning, a wrong address or token would turn the cache off unnoticed. */
function warnOfFailure(error: unknown): void {
  if (!(error instanceof MufakatError) || /^(aborted|closed|lock_held|load_failed)$/.test(error.code)) return;
  const effect = "cached() runs its route without the cache";
  if (error.retryable) warnOfOutage(effect, error);
  else warnOnce(`${effect}: ${error.code}. Its option onError receives the details.`);
}

async function runRoute(
  visit: Visit,
  next: Next,
  vary: readonly string[],
  place: Place,
): Promise<Recorded | undefined> {
  const { c } = visit;
  // Headers from earlier middleware, such as a request id, belong to this request alone.
  const before = new Headers(c.newResponse(null).headers);
  const depth = placesOf(c).length;
  const recorder = new InputRecorder(visit);
  let stored: StoredResponse | undefined;
  try {
    await next();
    // An inner `cached()` that has another key, or has skipped the request, may give each user a different page.
    if (new Set(placesOf(c).slice(depth - 1)).size > 1) return undefined;
    // The route can still read the request while its body is streamed.
    if (c.finalized && c.error === undefined) stored = await toStored(c.res, before, vary);
  } finally {
    recorder.stop();
  }
  if (stored === undefined) return undefined;
  if (place.namespace === undefined && tagsInHeader(c.res).length > 0) {
    warnOnce(
      "cached() does not store a response with Cache-Tag, because no invalidation would reach it. Pass `tags: []`.",
    );
    return undefined;
  }
  return { ...stored, inputs: await recorder.inputs(stored.headers) };
}

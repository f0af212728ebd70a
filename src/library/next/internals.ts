// Everything that the handlers read of Next.js beyond its documented interfaces. docs/internals/next.md lists the
// checks.
import { messageOf } from "../../core/kernel/thrown.ts";
import { hash64 } from "../../core/ring/hash64.ts";
import { MufakatError } from "../client/errors.ts";
import { warn, warnOnce } from "../client/warnings.ts";
import { type Caller, type EndedCall, pathsWaitingFor, PendingCalls } from "./pending-calls.ts";

/** The range of Next.js minor versions that are tested in test/consumers/packages. */
export const TESTED_VERSIONS = { oldest: "16.4", newest: "16.5" } as const;

/** The first version that is known to pass on all the tags of a function with `"use cache"`. */
export const KEEPS_TAGS_FROM = "16.5.3";

/** The prefix of the tags that Next.js derives from paths. */
export const PATH_TAG = "_N_T_";

export function isPathTag(tag: string): boolean {
  return tag.startsWith(PATH_TAG);
}

/** Next.js drops a longer tag from its entries. */
export const MAX_TAG_LENGTH = 256;

/** What Next.js gives a page handler. The Edge runtime and the image optimizer pass no `fs`. */
export interface HandlerContext {
  readonly dev?: boolean | undefined;
  readonly fs?: { readFileSync(path: string): { toString(): string } } | undefined;
  readonly serverDistDir?: string | undefined;
  readonly _requestHeaders?: Readonly<Record<string, unknown>> | undefined;
}

/** A page, a route's response, an image or the result of a `fetch`. Null stands for "not found". */
export type Value = {
  readonly kind: string;
  readonly revalidate?: number | undefined;
  readonly headers?: Readonly<Record<string, unknown>> | undefined;
  readonly status?: number | undefined;
  readonly data?: unknown;
  readonly postponed?: string | undefined;
} | null;

/** Next.js's "work store", within which it reuses the results of cached functions. */
export interface Render {
  readonly buildId: string;
  readonly requestStartTime: number;
  pendingCacheInvocations?: Map<string, unknown>;
  /** Such as `/products/[id]`. */
  readonly route?: string;
  /** While this is set, Next.js reads no cached data. */
  isOnDemandRevalidate?: boolean | undefined;
  readonly incrementalCache?: { readonly requestHeaders?: HandlerContext["_requestHeaders"] };
}

/** Next.js's "work unit store": the request, prerender or cached function that asks for data. */
interface Consumer {
  readonly type: string;
  readonly phase?: string;
  readonly implicitTags?: { readonly tags: readonly string[] };
}

/** The outcome of a call of a function with `"use cache"`. */
interface CallResult {
  readonly type?: string;
  readonly entry?: { readonly pendingMetadata?: Promise<{ readonly tags?: readonly string[] }> };
}

/** An AsyncLocalStorage. */
interface Storage<Store> {
  getStore(): Store | undefined;
  run(store: Store | undefined, ...rest: unknown[]): unknown;
}

interface DynamicRoute {
  readonly routeRegex: string;
  readonly fallback: string | false | null;
  readonly isExplicitlyBlocking?: boolean;
  readonly fallbackRootParams?: readonly unknown[];
  readonly remainingPrerenderableParams?: readonly unknown[];
}

interface PrerenderManifest {
  readonly routes: Readonly<Record<string, { readonly srcRoute: string | null }>>;
  readonly dynamicRoutes: Readonly<Record<string, DynamicRoute>>;
  readonly notFoundRoutes: readonly string[];
}

interface ServerFiles {
  readonly appDir?: string;
  readonly config: { readonly deploymentId?: string; readonly partialPrefetching?: unknown };
}

interface Build {
  readonly id: string;
  readonly deploymentId: string | undefined;
  readonly applicationId: string;
  /** What `res.revalidate()` puts in its request's header. */
  readonly revalidateSecret: string;
  /** Whether the build has recorded a 404 for this path of the Pages Router. */
  wasNotFound(path: string): boolean;
  /** Whether Next.js would answer a miss with its route's shell, and that shell is empty. */
  hasEmptyShell(path: string): boolean;
}

/** Makes Next.js render a page before it answers. It never serves the value, but writes it back if the render fails. */
export const EXPIRED = { value: { kind: "EXPIRED" }, lastModified: -1 } as const;

/** The names of global symbols, without the version of Next.js at their end. */
const RENDERS = "@next/work-async-storage@";
const CONSUMERS = "@next/work-unit-async-storage@";

/** Marks a process that has a page handler. It is global, because routes get their own copy of this module. */
const HAS_HANDLER = Symbol.for("mufakat.nextHandler");

let build: Build | undefined;
let renders: Storage<Render> | undefined;
let consumersKey: symbol | undefined;
/** The running version, if it is older than {@link KEEPS_TAGS_FROM}. */
let versionThatLosesTags: string | undefined;
let isOff = false;

/** Stops all caching on this server. Invalidations are still sent, because other servers may still cache. */
function turnOff(
  cause: string,
  remedy = `Use a complete build of Next.js ${TESTED_VERSIONS.oldest} to ${TESTED_VERSIONS.newest}, or upgrade mufakat`,
): undefined {
  if (isOff) return;
  isOff = true;
  warn(`this server caches nothing, because ${cause}. ${remedy}.`);
}

export function isOlder(version: string, other: string): boolean {
  return version.localeCompare(other, "en", { numeric: true }) < 0;
}

export function warnIfUntested(version: string): void {
  const { newest } = TESTED_VERSIONS;
  if (!isOlder(newest, version.split(".", 2).join("."))) return;
  const risk = "so old pages cannot be ruled out";
  warnOnce(`mufakat/next was not tested with Next.js ${version}, ${risk}. Use Next.js ${newest}, or upgrade mufakat.`);
}

/** Whether this process belongs to `next build` or `next dev`. NODE_ENV does not tell, because users set it. */
export function isLocal(): boolean {
  return variable("NEXT_PHASE") === "phase-production-build" || variable("__NEXT_DEV_SERVER") !== undefined;
}

/**
 * Reads an environment variable. The name is a parameter, so that no bundler replaces the variable with its value at
 * build time.
 */
export function variable(name: string): string | undefined {
  return process.env[name] || undefined;
}

/** Reads and checks the build, once. Next.js creates a page handler before it serves its first request. */
export function checkServer({ dev, fs, serverDistDir, _requestHeaders: headers }: HandlerContext): void {
  if (build !== undefined || isOff || fs === undefined || isLocal()) return;
  Reflect.set(globalThis, HAS_HANDLER, true);
  if (dev) return turnOff("`next dev` has not set __NEXT_DEV_SERVER");
  try {
    build = readBuild((name) => fs.readFileSync(`${serverDistDir}/../${name}`).toString());
  } catch (error) {
    turnOff(`its build cannot be read: ${messageOf(error)}`);
  }
  if (headers === undefined) turnOff("Next.js does not pass the headers of its requests");
  watchRenders();
}

/** @throws {MufakatError} in a request of a Node server that keeps its pages in Next.js's own cache */
export function requireHandlers(): void {
  if ("EdgeRuntime" in globalThis || HAS_HANDLER in globalThis || isLocal() || currentRender() === undefined) return;
  const remedy = "Wrap its next.config in withCache, or reach another application with cacheNamespace().invalidate";
  throw new MufakatError("bad_request", `invalidate would not reach this server's pages. ${remedy}.`);
}

function readBuild(read: (name: string) => string): Build {
  const { routes, dynamicRoutes, notFoundRoutes } = JSON.parse(read("prerender-manifest.json")) as PrerenderManifest;
  const { appDir, config } = JSON.parse(read("required-server-files.json")) as ServerFiles;
  const { deploymentId, partialPrefetching } = config;
  const { previewModeId } = JSON.parse(read("server/preview-props.json")) as { previewModeId?: string };
  if (!previewModeId || !routes || !dynamicRoutes || !notFoundRoutes) throw new Error("a manifest lacks a field");
  const notFound = new Set(notFoundRoutes);
  const shells = Object.values(partialPrefetching ? dynamicRoutes : {}).map((route) => ({
    pattern: new RegExp(route.routeRegex),
    isEmpty: usesEmptyShell(route),
  }));
  return {
    id: read("BUILD_ID").trim(),
    deploymentId,
    applicationId: applicationIdOf(previewModeId, appDir),
    revalidateSecret: previewModeId,
    wasNotFound: (path) => notFound.has(path),
    // The manifest does not say which of several matching routes wins, so any match counts. A false match only costs
    // extra loads, whereas a missed one causes a 500.
    hasEmptyShell: (path) =>
      routes[path]?.srcRoute !== path && shells.some(({ pattern, isEmpty }) => isEmpty && pattern.test(path)),
  };
}

/**
 * Next.js gives each application a random secret of 128 bits, which all servers of a build have. Cache keys are visible
 * to operators, so they get only 32 bits of its hash.
 *
 * @param folder where the application was built. It tells apart two that were copied with one `.next/cache`.
 */
function applicationIdOf(secret: string, folder = ""): string {
  return (hash64(secret + folder) % 2 ** 32).toString(36);
}

function usesEmptyShell(route: DynamicRoute): boolean {
  if (route.isExplicitlyBlocking || route.fallbackRootParams?.length) return false;
  return route.fallback === null && Boolean(route.remainingPrerenderableParams?.length);
}

function findRenders(): Storage<Render> | undefined {
  if (renders !== undefined) return renders;
  const symbol = Object.getOwnPropertySymbols(globalThis).find(({ description }) => description?.startsWith(RENDERS));
  if (symbol?.description === undefined) return undefined;
  const version = symbol.description.slice(RENDERS.length);
  if (isOlder(version, KEEPS_TAGS_FROM)) versionThatLosesTags = version;
  // A standalone server does not run next.config, where `withCache` warns.
  warnIfUntested(version);
  consumersKey = Symbol.for(CONSUMERS + version);
  const found = Reflect.get(globalThis, symbol) as Storage<Render> | undefined;
  return (renders = typeof found?.getStore === "function" ? found : undefined);
}

/**
 * Gives each render a `PendingCalls` as soon as it begins. A handler could not do that later, because a render that
 * only joins the calls of other requests never reaches a handler.
 */
function watchRenders(): void {
  const storage = findRenders();
  if (typeof storage?.run !== "function") return turnOff("Next.js does not tell its requests apart");
  const run = storage.run.bind(storage);
  storage.run = (render, ...rest) => {
    if (render) render.pendingCacheInvocations ??= new PendingCalls(currentCaller);
    return run(render, ...rest);
  };
}

/** The render that this code runs in. Undefined in the Pages Router, which has no work store. */
export function currentRender(): Render | undefined {
  const render = findRenders()?.getStore();
  return typeof render?.requestStartTime === "number" ? render : undefined;
}

function currentConsumer(): Consumer | undefined {
  if (currentRender() === undefined || consumersKey === undefined) return undefined;
  const consumers = Reflect.get(globalThis, consumersKey) as Storage<Consumer> | undefined;
  return consumers?.getStore ? consumers.getStore() : turnOff("Next.js does not tell who asks for data");
}

/**
 * Whether the data being read goes into a cached function. `"use cache: private"` is excluded, as its result is not
 * shared.
 */
export function isNested(): boolean {
  const type = currentConsumer()?.type ?? "";
  return type.endsWith("cache") && type !== "private-cache";
}

/**
 * Whether the caller is a function with `"use cache"`, which shares no variables and no `React.cache` with its request.
 */
export function isInFunction(): boolean {
  return currentConsumer()?.type === "cache";
}

/** False in a Server Action, a Route Handler and a callback of `after`. */
export function isRendering(): boolean {
  return currentConsumer()?.phase === "render";
}

export function currentPathTags(): readonly string[] {
  return currentConsumer()?.implicitTags?.tags ?? [];
}

function currentCaller(): Caller {
  return { pathTags: currentPathTags(), isNested: isNested() };
}

/** @returns a function that lists the path tags of the requests that wait for this read of a function */
export function pathsSharingCall(key: string): (() => string[]) | undefined {
  if (isLocal()) return undefined;
  const calls = currentRender()?.pendingCacheInvocations;
  if (!(calls instanceof PendingCalls)) return turnOff("Next.js does not let a handler watch its running calls");
  return () => {
    const call = calls.callOf(key) ?? turnOff("Next.js does not list a running call");
    return call === undefined ? [] : pathsWaitingFor([call]);
  };
}

/**
 * Like {@link pathsSharingCall}, for a read of `fetch` or `unstable_cache`. Other requests can share such a read only
 * by joining the cached function that makes it.
 */
export function pathsSharingData(): (() => string[]) | undefined {
  const calls = currentRender()?.pendingCacheInvocations;
  return calls?.size && isNested() ? () => pathsWaitingFor(calls.keys()) : undefined;
}

/** The render that calls a function with `"use cache"`. */
export function renderOfFunction(): Render | undefined {
  if (isLocal()) return undefined;
  const render = currentRender();
  if (render === undefined) return turnOff("Next.js does not tell which request calls a function");
  if (versionThatLosesTags === undefined) return render;
  // `withCache` refuses such a version, unless the package manager hides it.
  const cause = `Next.js ${versionThatLosesTags} can lose the tags of a function with "use cache"`;
  return turnOff(cause, `Upgrade to Next.js ${KEEPS_TAGS_FROM} or later`);
}

/** The render's finished `"use cache"` calls, including those joined from another request, which no handler sees. */
export function endedCalls(render: Render): readonly EndedCall[] {
  const calls = render.pendingCacheInvocations;
  return calls instanceof PendingCalls ? calls.ended : [];
}

/** @returns no tags if the call has failed, or a prerender has left it out */
export async function tagsOfCall(call: unknown): Promise<readonly string[]> {
  try {
    const { type, entry } = (await (call as Promise<CallResult> | undefined)) ?? {};
    const tags = type === "prerender-dynamic" ? [] : (await entry?.pendingMetadata)?.tags;
    return tags ?? turnOff("Next.js does not keep the tags of a call") ?? [];
  } catch {
    // Next.js reports the failure of a function itself.
    return [];
  }
}

/**
 * The ids that keep this build's cache keys apart from those of other builds. All builds with a `deploymentId`
 * have the same BUILD_ID, and the applications of one repository often have the same `deploymentId` too.
 *
 * @returns undefined if nothing may be cached
 */
export function buildIds(kind?: string): readonly (string | undefined)[] | undefined {
  if (isOff) return undefined;
  const id = build?.id ?? variable("__NEXT_BUILD_ID") ?? currentRender()?.buildId;
  // The Edge runtime cannot read the build's files, and gets its secret as a variable.
  const secret = build ? undefined : variable("__NEXT_PREVIEW_MODE_ID");
  const applicationId = secret ? applicationIdOf(secret) : build?.applicationId;
  if ((id && applicationId) || isLocal())
    return [id, variable("NEXT_DEPLOYMENT_ID") ?? (build?.deploymentId || undefined), applicationId];
  // The image optimizer may ask before any other handler has read the build.
  return kind === "IMAGE" ? undefined : turnOff("Next.js does not name its build");
}

/** Whether the request comes from `res.revalidate()` of the Pages Router. */
export function isOnDemand({ _requestHeaders: headers }: HandlerContext): boolean {
  return build !== undefined && headers?.["x-prerender-revalidate"] === build.revalidateSecret;
}

/**
 * Whether a miss has to be reported as {@link EXPIRED}. After a plain miss, Next.js would answer with the 404 of its
 * build, although the page may exist by now. Or it would render an empty shell, which fails outside of a build.
 */
export function mustExpire(key: string, kind: string | undefined): boolean {
  // Extract the path, which follows a hash of its route in the key. Next.js writes "/index" for "/", and doubles an
  // "/index" at the start.
  const path = key.replace(/^\/route-cache\/.*?\/\$/, "").replace(/^\/index(?=\/|$)/, "") || "/";
  return Boolean(kind === "PAGES" ? build?.wasNotFound(path) : kind === "APP_PAGE" && build?.hasEmptyShell(path));
}

/** The running render, if its route has an empty shell and its request does not come from `res.revalidate()`. */
function renderOfEmptyShell(): Render | undefined {
  const render = currentRender();
  const headers = render?.incrementalCache?.requestHeaders;
  if (render?.route === undefined || headers === undefined || isOnDemand({ _requestHeaders: headers }))
    return undefined;
  return build?.hasEmptyShell(render.route) ? render : undefined;
}

/**
 * Lets the current render read cached data again. Next.js treats {@link EXPIRED} like a `res.revalidate()`, and would
 * reload all the page's data. For the App Router, this function and `EXPIRED` can go once Next.js can render an empty
 * shell outside of a build.
 */
export function allowCachedData(): void {
  const render = currentRender()?.isOnDemandRevalidate ? renderOfEmptyShell() : undefined;
  if (render !== undefined) render.isOnDemandRevalidate = false;
}

/**
 * Warns that {@link EXPIRED} has made Next.js reload data without reading the cache. No handler can prevent that before
 * the render's first `"use cache"` call, which triggers {@link allowCachedData}.
 */
export function warnIfForced(): void {
  const render = currentConsumer()?.type === "prerender" ? renderOfEmptyShell() : undefined;
  if (render === undefined) return;
  const cost = "Next.js repeats its cached fetch and unstable_cache calls whenever it renders the page";
  const remedy = 'Await `params` inside <Suspense>, or load the data with "use cache"';
  warnOnce(`${render.route} has no static shell, so ${cost}. ${remedy}.`);
}

/** @returns undefined if the tags are unknown, so that no invalidation could reach the entry */
export function tagsOfPage(value: Value): string[] | undefined {
  const listed = value?.headers?.["x-next-cache-tags"];
  const tags = typeof listed === "string" ? listed.split(",") : [];
  // In the App Router, a complete list has at least the tags of the path.
  if (!value?.kind.startsWith("APP_") || isLocal() || tags.some(isPathTag)) return tags;
  // Next.js drops the tags of a Route Handler that calls `notFound()` or `redirect()`.
  if (value.kind === "APP_ROUTE" && (value.status ?? 0) >= 300) return undefined;
  return turnOff("Next.js does not list the tags of a page");
}

/** Next.js stores the result of `unstable_cache` as that of a `fetch` without a URL. */
export function isUnstableCache(value: Value): boolean {
  return value?.kind === "FETCH" && !(value.data as { url?: string } | undefined)?.url;
}

/**
 * Whether the page is partially prerendered. Its *resume data* holds cached results, which Next.js gives to the dynamic
 * part of a request without calling a handler.
 */
export function hasResumeData(value: Value): boolean {
  return Boolean(value?.postponed);
}

/** Adds the tag in place. Next.js hands this same array to later callers of the function, so they inherit the tag. */
export function addTag(tags: string[], tag: string): void {
  if (!Reflect.set(tags, tags.length, tag)) turnOff("Next.js does not let a handler add a tag");
}

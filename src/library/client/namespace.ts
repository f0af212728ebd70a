import { limits } from "./api/limits.ts";
import { type FailOpenOptions, type LoadOptions, loadOptions, readLoader, reportFailOpen } from "./cache/loads.ts";
import { FAIL_OPEN_MS } from "./cache/breaker.ts";
import { readLastOptions } from "./cache/last-options.ts";
import type { RequestOptions } from "./caller.ts";
import { inRange, type MufakatError } from "./errors.ts";
import type { RawJson } from "./json.ts";
import type { Budget } from "./namespace/cells.ts";
import { parseEntry, parseMark, printEntry, printMark, valueOf } from "./namespace/entries.ts";
import { NamespaceKeys, readKey, readTags } from "./namespace/keys.ts";
import { counts, type NamespaceMark, type PresentMark, Stamps, VOID_MARK } from "./namespace/stamps.ts";
import { type NamespaceDependencies, TaggedLoad, type TaggedLoader, type Tags } from "./namespace/tagged-load.ts";
import { type OptionReaders, readOptions, requestOptions } from "./options.ts";
import { readFlag, readForHandle, readHook, readNumber, readText } from "./values.ts";

export interface NamespaceReadOptions extends RequestOptions, FailOpenOptions {}

export interface MarkOptions extends NamespaceReadOptions {
  readonly tags?: Tags | undefined;
}

export interface NamespaceSetOptions extends MarkOptions {
  /** Defaults to one day. */
  readonly ttlMs?: number | undefined;
  /** What `mark()` returned before the value was read. Without it, the value counts as read during the `set`. */
  readonly mark?: string | undefined;
}

export interface NamespaceLoadOptions extends LoadOptions {
  readonly tags?: Tags | undefined;
  /** Defaults to one day. */
  readonly ttlMs?: number | undefined;
}

/** Cached values that can be invalidated by tag, or all at once. */
export interface CacheNamespace<T> {
  /**
   * Returns the value, or undefined if there is none or it was invalidated.
   *
   * @example
   * ```ts
   * console.log(await cluster.cacheNamespace("pages").get("/products/7"));
   * ```
   */
  get(key: string, options?: NamespaceReadOptions): Promise<T | undefined>;

  /**
   * Writes the value.
   *
   * @returns false if it was invalidated after its `mark`, or if the call has failed open
   * @example
   * ```ts
   * await cluster.cacheNamespace("pages").set("/products/7", "<h1>Tea</h1>", { tags: ["product:7"] });
   * ```
   */
  set(key: string, value: T | RawJson, options?: NamespaceSetOptions): Promise<boolean>;

  /**
   * Returns the value. On a miss, one caller in the cluster runs its loader and the others wait.
   *
   * @example
   * ```ts
   * const pages = cluster.cacheNamespace<string>("pages");
   * console.log(await pages.getOrLoad("/products/7", async () => "<h1>Tea</h1>", { tags: ["product:7"] }));
   * ```
   */
  getOrLoad(key: string, loader: TaggedLoader<T>, options?: NamespaceLoadOptions): Promise<T>;

  /**
   * Deletes one entry. The result of a loader that is already running will not be stored.
   *
   * @returns whether there was an entry, which may have been invalidated already
   * @example
   * ```ts
   * await cluster.cacheNamespace("pages").delete("/products/7");
   * ```
   */
  delete(key: string, options?: RequestOptions): Promise<boolean>;

  /**
   * Invalidates all entries that have one of the tags. Once it has returned, no read that starts later, in any
   * process, gets a value whose load began before the call. It never fails open.
   *
   * @example
   * ```ts
   * await cluster.cacheNamespace("pages").invalidate("product:7");
   * ```
   */
  invalidate(tags: Tags, options?: RequestOptions): Promise<void>;

  /**
   * Invalidates all entries of the namespace, with the promise of `invalidate`.
   *
   * @example
   * ```ts
   * await cluster.cacheNamespace("pages").clear();
   * ```
   */
  clear(options?: RequestOptions): Promise<void>;

  /**
   * Names the present moment, for a later `set`. Call it before you read the data, with the tags that you already know.
   *
   * @example
   * ```ts
   * const pages = cluster.cacheNamespace("pages");
   * const mark = await pages.mark({ tags: ["product:7"] });
   * await pages.set("/products/7", "<h1>Tea</h1>", { tags: ["product:7"], mark });
   * ```
   */
  mark(options?: MarkOptions): Promise<string>;

  /**
   * Tells whether a value with this mark and these tags would be served. It is false for a tag that the namespace
   * does not know, or has lost.
   *
   * @example
   * ```ts
   * const pages = cluster.cacheNamespace("pages");
   * const mark = await pages.mark({ tags: ["menu"] });
   * console.log(await pages.isCurrent(mark, { tags: ["menu"] }));
   * ```
   */
  isCurrent(mark: string, options?: MarkOptions): Promise<boolean>;
}

/** The internal steps of a namespace, on which `mufakat/next` builds. They do not check their arguments. */
export interface NamespaceProtocol {
  readonly deps: Pick<NamespaceDependencies, "stamps" | "nearHits">;
  /** @param ttl of the entry that will have the tags, in seconds */
  mark(options: MarkOptions, ttl?: number): Promise<PresentMark>;
  budget(options: NamespaceReadOptions): Budget;
  change<Result>(options: RequestOptions, run: (budget: Budget) => Promise<Result>): Promise<Result>;
}

const PROTOCOL = Symbol("protocol");

/** An entry's key in the cache. It is a promise for a long key, which must be hashed asynchronously. */
type EntryKey = string | Promise<string>;

const DEFAULT_TTL_MS = 86_400_000;
const readingOptions: OptionReaders<NamespaceReadOptions> = {
  ...requestOptions,
  failOpen: readFlag,
  onFailOpen: readHook,
};
const markOptions: OptionReaders<MarkOptions> = { ...readingOptions, tags: readTags };
const setOptions: OptionReaders<NamespaceSetOptions> = { ...markOptions, ttlMs: readNumber, mark: readText };
const taggedLoadOptions: OptionReaders<NamespaceLoadOptions> = { ...loadOptions, tags: readTags };

export function cacheNamespace<T>(shared: Omit<NamespaceDependencies, "stamps">, name: string): CacheNamespace<T> {
  const open = (given: unknown, what: string): Namespace => new Namespace(shared, readText(given, what));
  const namespace = readForHandle(open, name, "The namespace's name");
  const handle: CacheNamespace<T> & { [PROTOCOL]: () => NamespaceProtocol } = {
    get: (key, given, next?: unknown) =>
      rejecting(() => namespace().get(readKey(key), readOptions("cacheNamespace.get", given, readingOptions, next))),
    set: async (key, value, given, surplus?: unknown) =>
      namespace().set(readKey(key), value, readLastOptions("cacheNamespace.set", given, setOptions, surplus)),
    getOrLoad: (key, loader, given, surplus?: unknown) =>
      rejecting(() => {
        const options = readLastOptions("cacheNamespace.getOrLoad", given, taggedLoadOptions, surplus);
        return namespace().getOrLoad(readKey(key), readLoader(loader), options);
      }),
    delete: async (key, given, next?: unknown) =>
      namespace().delete(readKey(key), readOptions("cacheNamespace.delete", given, requestOptions, next)),
    async invalidate(tags, given, next?: unknown) {
      // Further tags must not pass for the arguments of `forEach`, which are an index or, for a set, the tag again.
      const read = typeof given === "number" || (given as unknown) === tags ? readOptions : readLastOptions;
      return namespace().invalidate(readTags(tags), read("cacheNamespace.invalidate", given, requestOptions, next));
    },
    clear: async (given, surplus?: unknown) =>
      namespace().clear(readLastOptions("cacheNamespace.clear", given, requestOptions, surplus)),
    mark: async (given, surplus?: unknown) =>
      printMark(await namespace().mark(readLastOptions("cacheNamespace.mark", given, markOptions, surplus))),
    isCurrent: async (mark, given, surplus?: unknown) =>
      namespace().isCurrent(parseMark(mark), readLastOptions("cacheNamespace.isCurrent", given, markOptions, surplus)),
    [PROTOCOL]: namespace,
  };
  return handle;
}

export function protocolOf(namespace: CacheNamespace<unknown>): NamespaceProtocol {
  return (Reflect.get(namespace, PROTOCOL) as () => NamespaceProtocol)();
}

/** Turns a synchronous throw into a rejection. An async function would too, but makes a near cache hit much slower. */
function rejecting<Result>(call: () => Promise<unknown>): Promise<Result> {
  try {
    return call() as Promise<Result>;
  } catch (error) {
    return Promise.reject(error);
  }
}

/** The methods of a namespace. Their arguments have already been validated by `cacheNamespace`. */
class Namespace implements NamespaceProtocol {
  private readonly keys: NamespaceKeys;
  readonly deps: NamespaceDependencies;

  constructor(shared: Omit<NamespaceDependencies, "stamps">, name: string) {
    this.keys = new NamespaceKeys(name);
    this.deps = { ...shared, stamps: new Stamps(shared.cells, this.keys) };
  }

  get(key: string, options: NamespaceReadOptions): Promise<unknown> {
    const entryKey = this.keys.entry(key);
    return this.nearHit(entryKey, [], options) ?? this.likeHit(this.read(entryKey, options));
  }

  getOrLoad(key: string, loader: TaggedLoader<unknown>, options: NamespaceLoadOptions): Promise<unknown> {
    const entryKey = this.keys.entry(key);
    return this.nearHit(entryKey, tagsOf(options), options) ?? this.likeHit(this.load(entryKey, loader, options));
  }

  private nearHit(key: EntryKey, tags: readonly string[], { signal }: RequestOptions): Promise<unknown> | undefined {
    return typeof key === "string" && !signal?.aborted ? this.deps.nearHits?.find(this.keys, key, tags) : undefined;
  }

  private likeHit(miss: Promise<unknown>): Promise<unknown> {
    return this.deps.nearHits?.near.likeHit(miss) ?? miss;
  }

  private async read(key: EntryKey, options: NamespaceReadOptions): Promise<unknown> {
    const { caller, cells, stamps } = this.deps;
    const budget = this.budget(options);
    try {
      const [cell] = await cells.read([await key], budget);
      const entry = cell && parseEntry(cell.text);
      const isCurrent = entry !== undefined && (await stamps.isCurrent(entry, entry.tags, budget));
      cell?.onChecked?.(isCurrent);
      return cell && isCurrent ? valueOf(caller, entry, cell.text) : undefined;
    } catch (error) {
      return survive(options, error);
    }
  }

  async set(key: string, value: unknown, options: NamespaceSetOptions): Promise<boolean> {
    const { caller, cells, stamps } = this.deps;
    const budget = this.budget(options);
    const tags = tagsOf(options);
    const ttl = ttlOf(options);
    const json = caller.stringify(value);
    const given = options.mark === undefined ? undefined : parseMark(options.mark);
    if (given?.generation === VOID_MARK.generation) return false;
    try {
      const standing = await stamps.stamp(tags, budget, ttl);
      // If the caller gave no mark (the time at which it read the value), use the latest of the tags' stamps (their
      // last invalidation times), which saves reading the clock. Any future invalidation of these tags gets a later
      // time.
      const since = standing.times.reduce<string>((latest, at = "0") => (at > latest ? at : latest), "0");
      const mark = given ?? { generation: standing.generation ?? VOID_MARK.generation, since };
      const isCurrent = counts(mark, standing);
      // An outdated value must not replace a newer one. A value without a mark always replaces the old one.
      if (!isCurrent && given !== undefined) return false;
      await cells.store({ key: await this.keys.entry(key), data: printEntry(mark, tags, json), ttl }, budget);
      return isCurrent;
    } catch (error) {
      return survive(options, error) ?? false;
    }
  }

  private async load(key: EntryKey, loader: TaggedLoader<unknown>, options: NamespaceLoadOptions): Promise<unknown> {
    let { onFailOpen } = options;
    const request = {
      loader,
      tags: tagsOf(options),
      ttl: ttlOf(options),
      options,
      newBudget: () => this.budget(options),
      survive(error: MufakatError): void {
        survive({ failOpen: options.failOpen, onFailOpen }, error);
        onFailOpen = () => {};
      },
    };
    return new TaggedLoad(this.deps, { ...request, key: await key }).run();
  }

  delete(key: string, options: RequestOptions): Promise<boolean> {
    return this.change(options, async (budget) => this.deps.cells.remove(await this.keys.entry(key), budget));
  }

  invalidate(tags: readonly string[], options: RequestOptions): Promise<void> {
    return this.change(options, (budget) => this.deps.stamps.invalidate(tags, budget));
  }

  clear(options: RequestOptions): Promise<void> {
    return this.change(options, (budget) => this.deps.stamps.clear(budget));
  }

  mark(options: MarkOptions, ttl?: number): Promise<PresentMark> {
    const marked = this.deps.stamps.mark(tagsOf(options), this.budget(options), ttl);
    return marked.catch((error: unknown) => survive(options, error) ?? VOID_MARK);
  }

  isCurrent(mark: NamespaceMark, options: MarkOptions): Promise<boolean> {
    const checked = this.deps.stamps.isCurrent(mark, tagsOf(options), this.budget(options));
    return checked.catch((error: unknown) => survive(options, error) ?? false);
  }

  /** Runs an invalidation, a delete or a clear. It ignores the option `failOpen`, and `close()` waits for it. */
  change<Result>({ signal, timeoutMs }: RequestOptions, run: (budget: Budget) => Promise<Result>): Promise<Result> {
    return this.deps.caller.closeAfter(run(this.budget({ signal, timeoutMs })));
  }

  budget({ signal, failOpen, timeoutMs }: NamespaceReadOptions): Budget {
    const { caller } = this.deps;
    const requestMs = failOpen && timeoutMs === undefined ? Math.min(caller.timeoutMs, FAIL_OPEN_MS) : undefined;
    const dueMs =
      caller.clock.monotonicMs() + inRange("timeoutMs", timeoutMs ?? caller.timeoutMs, 1, limits.maxRetryMs);
    return { signal, failOpen, dueMs, requestMs, isPlain: signal === undefined && timeoutMs === undefined };
  }
}

/** Rethrows the error, unless the call has `failOpen` and the error is temporary. */
function survive(options: FailOpenOptions, error: unknown): undefined {
  if (!options.failOpen || !(error as MufakatError).retryable) throw error;
  reportFailOpen(options, error as MufakatError);
}

/** The cast is safe, because `readOptions` has already converted `tags` to a list. */
function tagsOf({ tags }: MarkOptions): readonly string[] {
  return (tags as readonly string[] | undefined) ?? [];
}

/** In seconds. */
function ttlOf({ ttlMs = DEFAULT_TTL_MS }: NamespaceSetOptions): number {
  return inRange("ttlMs", ttlMs, limits.minCacheTtlMs, limits.maxCacheTtlMs) / 1000;
}

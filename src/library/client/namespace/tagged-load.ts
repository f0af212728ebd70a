import type { LoadSteps } from "../cache/fill.ts";
import { requireJsonValue } from "../cache/replies.ts";
import { DEFAULT_WAIT_MS, type LoadOptions, type Loads } from "../cache/loads.ts";
import type { Caller } from "../caller.ts";
import { inRange, type MufakatError } from "../errors.ts";
import type { RawJson } from "../json.ts";
import { warnOfOutage, warnOnce } from "../warnings.ts";
import type { Budget, Cell, Cells } from "./cells.ts";
import { type Entry, parseEntry, printEntry, valueOf } from "./entries.ts";
import { distinctTags, readTags } from "./keys.ts";
import type { NearHits } from "./near-hits.ts";
import { type NamespaceMark, type Stamps, VOID_MARK } from "./stamps.ts";

/** One tag, or several. */
export type Tags = string | readonly string[] | ReadonlySet<string>;

/**
 * @param signal aborts if the call is aborted, its time limit passes or the client is closed
 * @param addTags gives the entry more tags. A tag that comes after the loader has returned deletes the entry.
 */
export type TaggedLoader<T> = (
  signal: AbortSignal,
  addTags: (...tags: Tags[]) => void,
) => T | RawJson | PromiseLike<T | RawJson>;

export interface NamespaceDependencies {
  readonly caller: Caller;
  readonly loads: Loads;
  readonly cells: Cells;
  readonly nearHits: NearHits | undefined;
  readonly stamps: Stamps;
}

export interface TaggedLoadRequest {
  /** The entry's key in the cache. */
  readonly key: string;
  readonly loader: TaggedLoader<unknown>;
  readonly tags: readonly string[];
  /** In seconds. */
  readonly ttl: number;
  readonly options: LoadOptions;
  /** Creates a fresh deadline for the requests of one step of the load. */
  readonly newBudget: () => Budget;
  /** Throws the error, unless the call fails open. */
  readonly survive: (error: MufakatError) => void;
}

/** A call runs its own loader, uncached, after this many rounds in which it found only outdated values. */
const MAX_OUTDATED = 3;

/** One call of a namespace's `getOrLoad`. */
export class TaggedLoad implements LoadSteps {
  /**
   * The tags of the outdated entry. The loader will probably add the same ones, so their keys are created in advance.
   */
  private expected: readonly string[] = [];
  /**
   * A mark (a reading of the namespace's clock) taken after this call began. Any entry loaded at or after it is new
   * enough for this call, even if it has been invalidated since.
   */
  private markAfterCall: NamespaceMark | undefined;
  /**
   * The namespace's clock before this call's own load. It stays `VOID_MARK` if the loader runs without a fill token or
   * the clock cannot be read. The result is then not stored.
   */
  private mark = VOID_MARK;
  /** The tags that the loader has added, and whose cache keys (stamps) may still have to be created. */
  private learned: readonly string[] = [];

  constructor(
    private readonly deps: NamespaceDependencies,
    private readonly request: TaggedLoadRequest,
  ) {}

  async run(): Promise<unknown> {
    const { caller, cells, loads } = this.deps;
    const { key, ttl, options, newBudget, survive } = this.request;
    const untilMs = caller.clock.monotonicMs() + inRange("waitMs", options.waitMs ?? DEFAULT_WAIT_MS, 0, Infinity);
    const load = (signal: AbortSignal): Promise<RawJson | undefined> => this.load(signal);
    let waitedFor: Cell | undefined;
    for (let round = 0; round <= MAX_OUTDATED; round++) {
      try {
        const budget = newBudget();
        const cell = waitedFor ?? (await cells.read([key], budget))[0];
        const entry = cell && parseEntry(cell.text);
        const isUsable = entry !== undefined && (await this.isUsable(entry, budget));
        cell?.onChecked?.(isUsable);
        if (cell && isUsable) return valueOf(caller, entry, cell.text);
        if (round === MAX_OUTDATED) break;
        this.expected = entry?.tags ?? [];
        if (waitedFor) this.markAfterCall ??= await this.deps.stamps.mark([], budget);
        // Delete only this version. A plain delete would cancel the right to load (fill token) of a caller that got
        // here first.
        if (cell) await cells.removeVersion(key, cell.version, budget);
      } catch (error) {
        survive(error as MufakatError);
        break;
      }
      const waitMs = Math.max(0, untilMs - caller.clock.monotonicMs());
      const result = await loads.getOrLoad(key, load, ttl, { ...options, waitMs, onFailOpen: survive }, this);
      if (result === undefined) return undefined;
      const { text } = requireJsonValue(result);
      // A result without a version comes from a loader of this client that began after this call.
      if (result.version === undefined) return this.toValue(text);
      waitedFor = { text, version: result.version, expiresInMs: undefined };
    }
    const loaded = await loads.runUncached(key, load, options);
    return loaded && this.toValue(requireJsonValue(loaded).text);
  }

  async beforeLoad(): Promise<void> {
    const { tags, ttl, newBudget, survive } = this.request;
    try {
      this.mark = await this.deps.stamps.mark([...new Set([...tags, ...this.expected])], newBudget(), ttl);
    } catch (error) {
      survive(error as MufakatError);
    }
  }

  async beforeStore(): Promise<boolean> {
    const { mark, learned } = this;
    if (mark === VOID_MARK) return false;
    // Like the write of the value, this request goes on after the call's signal has aborted.
    if (learned.length > 0) await this.deps.stamps.stamp(learned, this.unabortableBudget(), this.request.ttl);
    return true;
  }

  /**
   * Whether the entry may be returned. The call's own tags are checked too, because an older version of the application
   * may have stored the entry without them.
   */
  private isUsable(entry: Entry, budget: Budget): boolean | Promise<boolean> {
    const { markAfterCall } = this;
    if (markAfterCall !== undefined && markAfterCall !== VOID_MARK && entry.generation === markAfterCall.generation) {
      if (entry.since >= markAfterCall.since) return true;
    }
    const more = this.request.tags.filter((tag) => !entry.tags.includes(tag));
    return this.deps.stamps.isCurrent(entry, more.length === 0 ? entry.tags : [...entry.tags, ...more], budget);
  }

  private async load(signal: AbortSignal): Promise<RawJson | undefined> {
    const { loader } = this.request;
    const given = [...this.request.tags];
    let hasReturned = false;
    const value: unknown = await loader(signal, (...more) => {
      const added = more.flatMap(readTags);
      if (!hasReturned) given.push(...added);
      else if (added.some((tag) => !given.includes(tag))) this.withdraw();
    });
    hasReturned = true;
    if (value === undefined) return undefined;
    const tags = distinctTags(given);
    const stamped = new Set([...this.request.tags, ...this.expected]);
    this.learned = tags.filter((tag) => !stamped.has(tag));
    return printEntry(this.mark, tags, this.deps.caller.stringify(value));
  }

  /**
   * Deletes an entry that lacks one of its tags, because an invalidation of that tag would miss it. The delete also
   * voids the fill token, in case the entry has not been stored yet.
   */
  private withdraw(): void {
    warnOnce("a value is not cached, because addTags was called after its loader had returned. Call it before.");
    const { caller, cells } = this.deps;
    caller
      .closeAfter(
        cells.remove(this.request.key, { ...this.unabortableBudget(), failOpen: false, requestMs: undefined }),
      )
      .catch((error: MufakatError) => warnOfOutage("an entry that lacks a tag could not be deleted", error));
  }

  private unabortableBudget(): Budget {
    return { ...this.request.newBudget(), signal: undefined };
  }

  private toValue(text: string): unknown {
    return valueOf(this.deps.caller, JSON.parse(text) as Entry, text);
  }
}

// A cached page or function result can be built from other cached values, its *parts*. It is only as fresh as the
// oldest of them, so it inherits that part's age. A *mark* is a reading of the cache namespace's clock, and a tag's
// *stamp* records when the tag was last invalidated. docs/internals/next.md explains the rule.
import { parseMark } from "../client/namespace/entries.ts";
import { endedCalls, isInFunction, type Render, tagsOfCall } from "./internals.ts";

export interface Age {
  /** The value reflects every invalidation that was confirmed before this time, by this process's clock. */
  readonly sinceMs: number;
  /** The value is, or may contain, a function's result that was invalidated lazily (stale-while-revalidate). */
  readonly isStale: boolean;
  /**
   * Set if the value was built from a cached value that predates the last `revalidatePath`: the mark (namespace clock
   * reading) of the oldest such part. That part was validated only for the path that read it, so a read from any other
   * path must check that path's last invalidation against this mark.
   */
  readonly origin?: string | undefined;
}

/** A cached value from which a page or another cached result may be built. */
export interface Part {
  readonly tags: readonly string[];
  readonly age: Age;
}

/** The age of a value that was not built from any cached value. */
export const NO_AGE: Age = { sinceMs: Infinity, isStale: false };

const AGE_TAG = /^_age_:([\d.]+)(:stale)?(?:@(.+))?$/;

/** Encodes an age as a tag. Next.js passes a function's tags on to whatever uses its result, so the age follows. */
export function ageTag({ sinceMs, isStale, origin }: Age): string {
  return `_age_:${sinceMs}${isStale ? ":stale" : ""}${origin ? `@${origin}` : ""}`;
}

/** Separates real tags from age tags. @returns the real tags, and the oldest of `beganMs` and the encoded ages */
export function splitTags(given: readonly string[], beganMs: number): Part {
  const tags = [];
  let age: Age = { sinceMs: beganMs, isStale: false };
  for (const tag of given) {
    const [, since, stale, origin] = AGE_TAG.exec(tag) ?? [];
    if (since !== undefined) age = oldest(age, { sinceMs: Number(since), isStale: stale !== undefined, origin });
    else if (tag !== "") tags.push(tag);
  }
  return { tags, age };
}

export function oldest(one: Age, other: Age): Age {
  return {
    sinceMs: Math.min(one.sinceMs, other.sinceMs),
    isStale: one.isStale || other.isStale,
    origin: olderMark(one.origin, other.origin),
  };
}

export function olderMark(one: string | undefined, other: string | undefined): string | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return parseMark(one).since <= parseMark(other).since ? one : other;
}

/**
 * Whether an `unstable_cache` result with these tags may contain the part. An application has to give `unstable_cache`
 * the tags of the data it uses, so a part is ruled out if it has tags and none of them match.
 */
export function mayContain(tags: ReadonlySet<string>, part: Part): boolean {
  return part.tags.length === 0 || pieces(part.tags).some((tag) => tags.has(tag));
}

/** Next.js splits the tags of a page at commas. */
export function pieces(tags: readonly string[]): string[] {
  return tags.flatMap((tag) => tag.split(","));
}

/** Tracks how old the cached values of one render may be, for those whose age Next.js does not pass on as a tag. */
export class RenderAges {
  /** The age of the render's oldest `fetch` or `unstable_cache` result, which any of its functions may contain. */
  ofData: Promise<Age> = Promise.resolve(NO_AGE);
  /**
   * When this request's own revalidations ended. After a Server Action, Next.js renders the page without access to the
   * action's variables, so that render holds no data from before this time.
   */
  revalidatedAtMs: number = Infinity;
  /** The tags and ages of the render's finished `"use cache"` calls, in the order of `endedCalls`. */
  private readonly calls: Promise<Part>[] = [];
  private firstLoadMs: number | undefined;

  constructor(private readonly render: Render) {}

  /** Records a read after which Next.js begins a load. */
  addMiss(atMs: number): void {
    this.firstLoadMs ??= atMs;
  }

  /**
   * Returns the time that counts as a load's start: that of the render's first load. A later load may use the result of
   * an unfinished earlier one, whose age is not known yet.
   */
  startOfLoad(beganMs: number): number {
    return (this.firstLoadMs = Math.min(beganMs, this.firstLoadMs ?? this.render.requestStartTime));
  }

  addData(age: Age | Promise<Age>): void {
    this.ofData = Promise.all([this.ofData, age]).then((both) => oldest(...both));
  }

  /**
   * Records a new result of `unstable_cache`, which is as old as the render and as the `"use cache"` calls whose
   * results it may contain.
   *
   * @param startMs the time from which the render is dated
   * @param isForFunction whether a `"use cache"` function gets the result. Only then can it make the render's functions
   * stale.
   * @returns the age of those calls, with the oldest origin of all data that the render's functions have read
   */
  async addUnstableCache(tags: readonly string[], startMs: number, isForFunction: boolean): Promise<Age> {
    const ofCalls = this.ageOfCalls(new Set(pieces(tags)));
    this.addData(ofCalls.then((age) => ({ ...age, isStale: age.isStale && isForFunction })));
    this.addData({ ...NO_AGE, sinceMs: startMs });
    const { origin } = await this.ofData;
    return { ...(await ofCalls), origin };
  }

  /**
   * The age of the finished `"use cache"` calls that an `unstable_cache` with these tags may contain. Every call of the
   * render is a candidate, because React can hand over its result without going through Next.js.
   */
  private async ageOfCalls(tags: ReadonlySet<string>): Promise<Age> {
    const calls = endedCalls(this.render);
    const isEnclosed = isInFunction();
    for (const { result } of calls.slice(this.calls.length))
      this.calls.push(tagsOfCall(result).then((list) => splitTags(list, Infinity)));
    const ages = (await Promise.all(this.calls)).map((part, at): Age => {
      const isNested = calls[at]?.isNested ?? true;
      // Inside a `"use cache"` function, results that the request got directly are out of reach, so their staleness is
      // ignored. Otherwise the function's own stale result would cause its refreshed value to be discarded.
      if (mayContain(tags, part)) return isEnclosed && !isNested ? { ...part.age, isStale: false } : part.age;
      // Even without a matching tag, keep the part's `origin`, by which other paths check it against `revalidatePath`:
      // an application that revalidates only by path has no reason to tag its data.
      return tags.size === 0 || isNested ? { ...NO_AGE, origin: part.age.origin } : NO_AGE;
    });
    return ages.reduce(oldest, NO_AGE);
  }
}

const renderAges = new WeakMap<Render, RenderAges>();

export function agesOf(render: Render | undefined): RenderAges | undefined {
  if (render !== undefined && !renderAges.has(render)) renderAges.set(render, new RenderAges(render));
  return render && renderAges.get(render);
}

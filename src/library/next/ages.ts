// An entry is as old as its oldest part. docs/internals/next.md explains the rule.
import { parseMark } from "../client/namespace/entries.ts";
import { endedCalls, isInFunction, type Render, tagsOfCall } from "./internals.ts";

export interface Age {
  /** The value reflects every invalidation that was confirmed before this time, by this process's clock. */
  readonly sinceMs: number;
  /** It is a function's result that was invalidated lazily, or it may contain such a result. */
  readonly isStale: boolean;
  /**
   * The mark of its oldest part from before the last `revalidatePath`, if it has one. That part was checked only for
   * the path that read it, so every other path compares its stamps with this mark.
   */
  readonly origin?: string | undefined;
}

/** A cached value that can end up in an entry. */
export interface Part {
  readonly tags: readonly string[];
  readonly age: Age;
}

/** The age of a value without parts. */
export const NO_AGE: Age = { sinceMs: Infinity, isStale: false };

const AGE_TAG = /^_age_:([\d.]+)(:stale)?(?:@(.+))?$/;

/** Next.js passes a function's tags on to whatever uses its result. As a tag, the age takes the same way. */
export function ageTag({ sinceMs, isStale, origin }: Age): string {
  return `_age_:${sinceMs}${isStale ? ":stale" : ""}${origin ? `@${origin}` : ""}`;
}

/** @returns the real tags of a load, and the age of its oldest part */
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

/** An application has to give `unstable_cache` the tags of its data, so a part with only other tags is not in it. */
export function mayContain(tags: ReadonlySet<string>, part: Part): boolean {
  return part.tags.length === 0 || pieces(part.tags).some((tag) => tags.has(tag));
}

/** Next.js splits the tags of a page at commas. */
export function pieces(tags: readonly string[]): string[] {
  return tags.flatMap((tag) => tag.split(","));
}

/** Bounds the age of the parts of one render that bring no tag with their age. */
export class RenderAges {
  /** The age of its oldest result of `fetch` or `unstable_cache`, which any of its functions may contain. */
  ofData: Promise<Age> = Promise.resolve(NO_AGE);
  /** When its own revalidations ended. Next.js then renders the page of a Server Action, without the action's variables. */
  revalidatedAtMs: number = Infinity;
  /** The results of its ended calls, in the order of `endedCalls`. */
  private readonly calls: Promise<Part>[] = [];
  private firstLoadMs: number | undefined;

  constructor(private readonly render: Render) {}

  /** Records a read after which Next.js begins a load. */
  addMiss(atMs: number): void {
    this.firstLoadMs ??= atMs;
  }

  /** All loads count from the first, because a load can use another that has not ended and has no age yet. */
  startOfLoad(beganMs: number): number {
    return (this.firstLoadMs = Math.min(beganMs, this.firstLoadMs ?? this.render.requestStartTime));
  }

  addData(age: Age | Promise<Age>): void {
    this.ofData = Promise.all([this.ofData, age]).then((both) => oldest(...both));
  }

  /**
   * Records a new result of `unstable_cache`, which is as old as the render and as the calls that it may contain.
   *
   * @param startMs the time from which the render counts
   * @param isForFunction whether a `"use cache"` function gets the result. Only then can it make the render's functions stale.
   * @returns the age of those calls, with the oldest origin of everything that the render's functions have got
   */
  async addUnstableCache(tags: readonly string[], startMs: number, isForFunction: boolean): Promise<Age> {
    const ofCalls = this.ageOfCalls(new Set(pieces(tags)));
    this.addData(ofCalls.then((age) => ({ ...age, isStale: age.isStale && isForFunction })));
    this.addData({ ...NO_AGE, sinceMs: startMs });
    const { origin } = await this.ofData;
    return { ...(await ofCalls), origin };
  }

  /** Any call of the render counts, because React gives its result to an `unstable_cache` without asking Next.js. */
  private async ageOfCalls(tags: ReadonlySet<string>): Promise<Age> {
    const calls = endedCalls(this.render);
    const isEnclosed = isInFunction();
    for (const { result } of calls.slice(this.calls.length))
      this.calls.push(tagsOfCall(result).then((list) => splitTags(list, Infinity)));
    const ages = (await Promise.all(this.calls)).map((part, at): Age => {
      const isNested = calls[at]?.isNested ?? true;
      // A function cannot see the results that its request has got. Counting its own stale one would withdraw its refresh.
      if (mayContain(tags, part)) return isEnclosed && !isNested ? { ...part.age, isStale: false } : part.age;
      // An application that revalidates only paths needs no tags.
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

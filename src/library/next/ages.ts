// An entry is as old as its oldest part. docs/internals/next.md explains the rule.
import { parseMark } from "../client/namespace/entries.ts";
import { type FinishedCall, finishedCalls, type Render, tagsOfCall } from "./internals.ts";

export interface Age {
  /** The value reflects every invalidation that was confirmed before this time, by this process's clock. */
  readonly sinceMs: number;
  /** It was invalidated lazily, or contains a value that was. */
  readonly isStale: boolean;
  /**
   * The mark of its oldest part from before the last `revalidatePath`, if it has one. That part was checked only for
   * the path that read it, so every other path compares its stamps with this mark.
   */
  readonly origin?: string | undefined;
}

/** The age of a value without parts. */
export const NO_AGE: Age = { sinceMs: Infinity, isStale: false };

const AGE_TAG = /^_age_:([\d.]+)(:stale)?(?:@(.+))?$/;

/** Next.js passes a function's tags on to whatever uses its result. As a tag, the age takes the same way. */
export function ageTag({ sinceMs, isStale, origin }: Age): string {
  return `_age_:${sinceMs}${isStale ? ":stale" : ""}${origin ? `@${origin}` : ""}`;
}

/** @returns the real tags of a load, and the age of its oldest part */
export function splitTags(given: readonly string[], beganMs: number): { tags: string[]; age: Age } {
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

/** Bounds the age of the parts of one render that bring no tag with their age. */
export class RenderAges {
  /** The age of its oldest result of `fetch` or `unstable_cache`, which any of its functions may contain. */
  ofData: Promise<Age> = Promise.resolve(NO_AGE);
  private readonly countedCalls = new WeakSet<FinishedCall>();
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
   * @returns the age of those calls, with the oldest origin of everything that the render has got
   */
  async addUnstableCache(ofCalls: Promise<Age>): Promise<Age> {
    this.addData(ofCalls);
    this.addData({ sinceMs: this.render.requestStartTime, isStale: false });
    for (const call of finishedCalls(this.render)) {
      if (this.countedCalls.has(call)) continue;
      this.countedCalls.add(call);
      this.addData(tagsOfCall(call).then((tags) => ({ ...NO_AGE, origin: splitTags(tags, Infinity).age.origin })));
    }
    const { origin } = await this.ofData;
    return { ...(await ofCalls), origin };
  }
}

const renderAges = new WeakMap<Render, RenderAges>();

export function agesOf(render: Render | undefined): RenderAges | undefined {
  if (render !== undefined && !renderAges.has(render)) renderAges.set(render, new RenderAges(render));
  return render && renderAges.get(render);
}

// An entry is as old as its oldest part. docs/internals/next.md explains the rule.
import type { Render } from "./internals.ts";

export interface Age {
  /** The value reflects every invalidation that was confirmed before this time, by this process's clock. */
  readonly sinceMs: number;
  /** It was invalidated lazily, or contains a value that was. */
  readonly isStale: boolean;
}

/** The age of a value without parts. */
export const NO_AGE: Age = { sinceMs: Infinity, isStale: false };

const AGE_TAG = /^_age_:([\d.]+)(:stale)?$/;

/** Next.js passes a function's tags on to whatever uses its result. As a tag, the age takes the same way. */
export function ageTag({ sinceMs, isStale }: Age): string {
  return `_age_:${sinceMs}${isStale ? ":stale" : ""}`;
}

/** @returns the real tags of a load, and the age of its oldest part */
export function splitTags(given: readonly string[], beganMs: number): { tags: string[]; age: Age } {
  const tags = [];
  let age: Age = { sinceMs: beganMs, isStale: false };
  for (const tag of given) {
    const match = AGE_TAG.exec(tag);
    if (match !== null) age = oldest(age, { sinceMs: Number(match[1]), isStale: match[2] !== undefined });
    else if (tag !== "") tags.push(tag);
  }
  return { tags, age };
}

export function oldest(one: Age, other: Age): Age {
  return { sinceMs: Math.min(one.sinceMs, other.sinceMs), isStale: one.isStale || other.isStale };
}

/** Bounds the age of the parts of one render that bring no tag with their age. */
export class RenderAges {
  /** The age of its oldest result of `unstable_cache`, which any of its functions may contain. */
  unstableCache: Promise<Age> = Promise.resolve(NO_AGE);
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

  /** Records a result of `unstable_cache`, which is as old as the render and as the calls that it may contain. */
  addUnstableCache(ofCalls: Promise<Age>): Promise<Age> {
    const own = ofCalls.then((age) => oldest(age, { sinceMs: this.render.requestStartTime, isStale: false }));
    this.unstableCache = Promise.all([this.unstableCache, own]).then((both) => oldest(...both));
    return own;
  }
}

const renderAges = new WeakMap<Render, RenderAges>();

export function agesOf(render: Render | undefined): RenderAges | undefined {
  if (render !== undefined && !renderAges.has(render)) renderAges.set(render, new RenderAges(render));
  return render && renderAges.get(render);
}

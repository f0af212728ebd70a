// An entry is as old as its oldest part. docs/internals/next.md explains the rule.
import { type FinishedCall, finishedCalls, type Render, tagsOfCall } from "./internals.ts";

export interface Age {
  /** The value reflects every invalidation that was confirmed before this time, by this process's clock. */
  readonly sinceMs: number;
  /** It was invalidated lazily, or contains a value that was. */
  readonly isStale: boolean;
}

/** The age of a value without parts. */
export const NO_AGE: Age = { sinceMs: Infinity, isStale: false };

const AGE_TAG = /^_age_:([\d.]+)(:stale)?(?::estimate)?$/;
const ESTIMATE = ":estimate";

/** Next.js passes a function's tags on to whatever uses its result. As a tag, the age takes the same way. */
export function ageTag({ sinceMs, isStale }: Age, isEstimate = false): string {
  return `_age_:${sinceMs}${isStale ? ":stale" : ""}${isEstimate ? ESTIMATE : ""}`;
}

/** Leaves out the estimates. Otherwise requests that keep sharing each other's calls could pass one on indefinitely. */
export function knownAge(tags: readonly string[], beganMs: number): Age {
  const known = tags.filter((tag) => !tag.endsWith(ESTIMATE));
  return splitTags(known, beganMs).age;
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
  estimate: Promise<Age> = Promise.resolve(NO_AGE);
  private firstLoadMs: number | undefined;
  private readonly counted = new WeakSet<FinishedCall>();

  constructor(private readonly render: Render) {}

  /** Records a read after which Next.js begins a load. */
  addMiss(atMs: number): void {
    this.firstLoadMs ??= atMs;
  }

  /** All loads count from the first, because a load can use another that has not ended and has no age yet. */
  startOfLoad(beganMs: number): number {
    return (this.firstLoadMs = Math.min(beganMs, this.firstLoadMs ?? this.render.requestStartTime));
  }

  /**
   * Records a result of `unstable_cache`. It inherits no tags, so it may contain anything that the render has got.
   *
   * @param read the age of what the page handler has read for the request
   */
  addUnstableCache(read: Age): Promise<Age> {
    const beganMs = Math.min(read.sinceMs, this.startOfLoad(Infinity));
    const calls = finishedCalls(this.render).filter((call) => !this.counted.has(call));
    for (const call of calls) this.counted.add(call);
    const ofCalls = Promise.all(calls.map(tagsOfCall)).then((lists) => knownAge(lists.flat(), beganMs));
    return (this.estimate = oldestOf(this.estimate, ofCalls, read));
  }
}

export async function oldestOf(...ages: readonly (Age | Promise<Age>)[]): Promise<Age> {
  let result = NO_AGE;
  for (const age of ages) result = oldest(result, await age);
  return result;
}

const renderAges = new WeakMap<Render, RenderAges>();

export function agesOf(render: Render | undefined): RenderAges | undefined {
  if (render !== undefined && !renderAges.has(render)) renderAges.set(render, new RenderAges(render));
  return render && renderAges.get(render);
}

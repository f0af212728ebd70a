// An entry is as old as its oldest part. docs/internals/next.md explains the rule.
import { limits } from "../kernel/limits.ts";
import type { Render } from "./internals.ts";

export interface Age {
  /** The value reflects every invalidation that was confirmed before this time, by this process's clock. */
  readonly sinceMs: number;
  /** It was invalidated lazily, or contains a value that was. */
  readonly isStale: boolean;
}

const AGE_TAG = /^_age_:([\d.]+)(:stale)?$/;
/** Results share one record for this long, so that the number of records does not grow with the traffic. */
const PERIOD_MS = 100;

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

/** Bounds the age of the parts that bring no tag with their age. */
export class AgeBounds {
  private readonly firstLoadsMs = new WeakMap<Render, number>();
  private readonly periods: { readonly fromMs: number; toMs: number; age: Age }[] = [];
  private forgottenToMs = Number.NEGATIVE_INFINITY;

  /** Records a read after which Next.js begins a load. */
  addMiss(render: Render | undefined, atMs: number): void {
    if (render !== undefined && !this.firstLoadsMs.has(render)) this.firstLoadsMs.set(render, atMs);
  }

  /** All loads of a render count from its first, because a load can use another that has not ended and has no age yet. */
  startOfLoad(render: Render | undefined, beganMs: number): number {
    if (render === undefined) return beganMs;
    const firstMs = Math.min(beganMs, this.firstLoadsMs.get(render) ?? render.requestStartTime);
    this.firstLoadsMs.set(render, firstMs);
    return firstMs;
  }

  /** Records a function's result, which Next.js may hand to any request that is running. */
  addResult(age: Age, atMs: number): void {
    const last = this.periods.at(-1);
    if (last !== undefined && atMs < last.fromMs + PERIOD_MS) {
      last.toMs = atMs;
      last.age = oldest(last.age, age);
    } else if (this.periods.push({ fromMs: atMs, toMs: atMs, age }) > limits.maxUnstableCacheMs / PERIOD_MS) {
      this.forgottenToMs = this.periods.shift()?.toMs ?? atMs;
    }
  }

  /** The age of a value that may contain any result since `fromMs`. `unstable_cache` inherits no tags that would tell which. */
  withResultsSince(fromMs: number, own: Age): Age {
    if (fromMs <= this.forgottenToMs) return { ...own, sinceMs: 0 };
    const recent = this.periods.slice(this.periods.findLastIndex(({ toMs }) => toMs < fromMs) + 1);
    return recent.reduce((age, period) => oldest(age, period.age), own);
  }
}

export const ageBounds: AgeBounds = new AgeBounds();

// `unstable_cache` inherits no tags, so no age reaches it. docs/internals/next.md explains how it is dated instead.
import { libraryLimits } from "../limits.ts";
import { type Age, NO_AGE, oldest } from "./ages.ts";
import { finishedCalls, isPathTag, type Render, tagsOfCall } from "./internals.ts";
import { sharedStore } from "./shared-store.ts";
import { nowMs } from "./store.ts";

interface Result {
  /**
   * Next.js gives a function's result and a page's resume data to other requests without asking a handler. An
   * `unstable_cache` hides the functions that it has called from its page, and is recorded with the tags of its path.
   */
  readonly kind: "function" | "page" | "unstable_cache";
  readonly key: string;
  readonly tags: readonly string[];
  readonly age: Age;
}

/** A function's key holds its arguments, which can be large. Keys that begin alike count as one, which only stores less. */
const KEY_LENGTH = 1_000;
/** A record this old concerns only requests that have run for as long. */
const KEEP_MS = 300_000;
/** No mark is this old, so an entry with this age is not stored. */
const UNKNOWN_AGE: Age = { sinceMs: 0, isStale: false };

/** The results that may be older than a request that gets them. Other results need no record. */
export class OldResults {
  private readonly results = new Map<string, Result & { untilMs: number }>();
  /** Finds a function's key from the list of tags that Next.js keeps for a finished call. */
  private readonly keys = new WeakMap<readonly string[], string>();
  private forgottenUntilMs = 0;

  constructor(private readonly capacity: number = libraryLimits.maxRememberedMarks) {}

  /** @param servedMs for how long Next.js may go on giving the result to new requests */
  add({ kind, key, tags, age }: Result, servedMs = 0): void {
    const mark = sharedStore().markBefore(age.sinceMs);
    if (!age.isStale && !age.origin && servedMs === 0 && mark === sharedStore().markBefore(Infinity)) return;
    const result = { kind, key: shorten(key), tags: pieces(tags), age, untilMs: nowMs() + servedMs };
    const id = JSON.stringify([kind, result.key, tags, age.isStale || mark, age.origin]);
    result.untilMs = Math.max(result.untilMs, this.results.get(id)?.untilMs ?? 0);
    this.results.delete(id);
    this.results.set(id, result);
    for (const [first, { untilMs }] of this.results) {
      if (this.results.size <= this.capacity && untilMs > nowMs() - KEEP_MS) break;
      this.forgottenUntilMs = Math.max(this.forgottenUntilMs, untilMs);
      this.results.delete(first);
    }
  }

  nameCall(list: readonly string[], key: string): void {
    this.keys.set(list, key);
  }

  /** Records that Next.js has stopped serving the earlier results of this key. */
  end(key: string): void {
    const short = shorten(key);
    for (const result of this.results.values()) {
      if (result.key === short) result.untilMs = Math.min(result.untilMs, nowMs());
    }
  }

  /** Every result of a called function counts, because a forced render repeats its calls and lists only the last. */
  async ageOfCalls(render: Render, tags: readonly string[]): Promise<Age> {
    const fromMs = render.requestStartTime;
    if (this.ageOfFunctions(fromMs, tags) === NO_AGE) return NO_AGE;
    const lists = await Promise.all(finishedCalls(render).map(tagsOfCall));
    const called = new Set(lists.map((list) => shorten(this.keys.get(list) ?? "")));
    return this.ageOf(fromMs, tags, ({ kind, key }) => kind === "function" && called.has(key));
  }

  ageOfFunctions(fromMs: number, tags: readonly string[]): Age {
    return this.ageOf(fromMs, tags, ({ kind }) => kind === "function");
  }

  /** @param pathTags those of the request. If they are unknown, the results of all paths count. */
  ageOnPath(
    kind: Result["kind"],
    fromMs: number,
    tags: readonly string[],
    pathTags: readonly string[] | undefined,
  ): Age {
    const own = pathTags && pieces(pathTags);
    const isOtherPath = (tag: string): boolean => own !== undefined && isPathTag(tag) && !own.includes(tag);
    return this.ageOf(fromMs, tags, (result) => result.kind === kind && !result.tags.some(isOtherPath));
  }

  private ageOf(fromMs: number, tags: readonly string[], counts: (result: Result) => boolean): Age {
    let age = fromMs <= this.forgottenUntilMs ? UNKNOWN_AGE : NO_AGE;
    for (const result of this.results.values()) {
      if (result.untilMs >= fromMs && counts(result) && mayContain(tags, result.tags)) age = oldest(age, result.age);
    }
    return age;
  }
}

export const oldResults: OldResults = new OldResults();

/** An application has to give `unstable_cache` the tags of its data, so a part with only other tags is not in it. */
export function mayContain(tags: readonly string[], tagsOfPart: readonly string[]): boolean {
  const own = new Set(pieces(tags));
  return tagsOfPart.length === 0 || pieces(tagsOfPart).some((tag) => own.has(tag));
}

/** Next.js splits the tags of a page at commas. */
function pieces(tags: readonly string[]): string[] {
  return tags.flatMap((tag) => tag.split(","));
}

/** JSON makes a copy. A mere slice would keep the whole key in memory. */
function shorten(key: string): string {
  return JSON.stringify(key.slice(0, KEY_LENGTH));
}

// Next.js does not tell a handler which requests get a page's resume data, or which page has called an
// `unstable_cache`. This module infers both from time and path. docs/internals/next.md explains how they affect an
// entry's age.
import { libraryLimits } from "../limits.ts";
import { type Age, mayContain, NO_AGE, oldest, type Part, pieces } from "./ages.ts";
import { isPathTag } from "./internals.ts";
import { nowMs } from "./store.ts";

interface Result extends Part {
  /**
   * `page`: a page's resume data, which Next.js gives to other requests without calling a handler.
   * `unstable_cache`: the `"use cache"` results inside an `unstable_cache`, whose tags and ages do not reach the page.
   * It is recorded with the tags of its request's path.
   */
  readonly kind: "page" | "unstable_cache";
  readonly key: string;
}

interface TimedResult extends Result {
  /** Until when Next.js may give it to new requests. */
  untilMs: number;
}

/** How long a record is kept. An older one could matter only to a request that has run for this long. */
const KEEP_MS = 300_000;
/** No reading of the namespace's clock is this old, so an entry with this age is not stored. */
const UNKNOWN_AGE: Age = { sinceMs: 0, isStale: false };

/** Remembers cached results that a request may get although they predate it, so its new entries inherit their age. */
export class OldResults {
  private readonly results = new Set<TimedResult>();
  /** By their keys, the results that Next.js may still be serving. All hits of a stale page share one record. */
  private readonly served = new Map<string, TimedResult>();
  /** The running reads of pages, oldest first. Each request has at most a few. */
  private readonly pageReads = new Set<{ readonly sinceMs: number }>();
  private forgottenUntilMs = 0;

  constructor(private readonly capacity: number = libraryLimits.maxRememberedMarks) {}

  /** @param servedMs for how long Next.js may go on giving the result to new requests */
  add(result: Result, servedMs = 0): void {
    const record = { ...result, untilMs: nowMs() + servedMs };
    const earlier = servedMs > 0 ? this.served.get(result.key) : undefined;
    if (earlier !== undefined && earlier.untilMs >= nowMs()) {
      record.tags = [...new Set([...earlier.tags, ...result.tags])];
      record.age = oldest(earlier.age, result.age);
      this.results.delete(earlier);
    }
    if (servedMs > 0) this.served.set(result.key, record);
    this.results.add(record);
    for (const first of this.results) {
      if (this.results.size <= this.capacity && first.untilMs > nowMs() - KEEP_MS) break;
      this.forgottenUntilMs = Math.max(this.forgottenUntilMs, first.untilMs);
      this.results.delete(first);
      if (this.served.get(first.key) === first) this.served.delete(first.key);
    }
  }

  /** Records that Next.js has stopped serving the earlier results of this key. */
  end(key: string): void {
    const record = this.served.get(key);
    if (record !== undefined) record.untilMs = Math.min(record.untilMs, nowMs());
    this.served.delete(key);
  }

  /**
   * Tracks a page read while it runs. Fresh hits are too many to keep records of, and they matter only to requests that
   * arrive during the read and join it.
   */
  duringPageRead<Found>(sinceMs: number, reading: Promise<Found>): Promise<Found> {
    const read = { sinceMs };
    this.pageReads.add(read);
    return reading.finally(() => this.pageReads.delete(read));
  }

  /**
   * The time that counts as the start of a request that arrives now: the start of the oldest running page read, because
   * the request may join it.
   */
  startOfRequest(): number {
    const [first] = this.pageReads;
    return first?.sinceMs ?? nowMs();
  }

  /**
   * The oldest age among the recorded results that a request may have got since `fromMs`.
   *
   * @param pathTags the request's path tags. If they are unknown, the results of all paths count.
   */
  ageOnPath(
    kind: Result["kind"],
    fromMs: number,
    tags: readonly string[],
    pathTags: readonly string[] | undefined,
  ): Age {
    const ownTags = new Set(pieces(tags));
    const ownPath = pathTags && pieces(pathTags);
    const isOtherPath = (tag: string): boolean => ownPath !== undefined && isPathTag(tag) && !ownPath.includes(tag);
    let age = fromMs <= this.forgottenUntilMs ? UNKNOWN_AGE : NO_AGE;
    for (const result of this.results) {
      if (result.untilMs < fromMs || result.kind !== kind || pieces(result.tags).some(isOtherPath)) continue;
      if (mayContain(ownTags, result)) age = oldest(age, result.age);
    }
    return age;
  }
}

export const oldResults: OldResults = new OldResults();

// Next.js does not tell which requests get a page's resume data, nor which page has called an `unstable_cache`. Both are
// found by time and path. docs/internals/next.md explains how they date an entry.
import { libraryLimits } from "../limits.ts";
import { type Age, mayContain, NO_AGE, oldest, type Part, pieces } from "./ages.ts";
import { isPathTag } from "./internals.ts";
import { nowMs } from "./store.ts";

interface Result extends Part {
  /**
   * Next.js gives a page's resume data to other requests without asking a handler. An `unstable_cache` hides the
   * functions that it has called from its page, and is recorded with the tags of its path.
   */
  readonly kind: "page" | "unstable_cache";
  readonly key: string;
}

interface TimedResult extends Result {
  /** Until when Next.js may give it to new requests. */
  untilMs: number;
}

/** A record this old concerns only requests that have run for as long. */
const KEEP_MS = 300_000;
/** No mark is this old, so an entry with this age is not stored. */
const UNKNOWN_AGE: Age = { sinceMs: 0, isStale: false };

/** The results that may be older than a request that gets them. */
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

  /** Hits are too many to record. They concern only the requests that arrive during their reads. */
  duringPageRead<Found>(sinceMs: number, reading: Promise<Found>): Promise<Found> {
    const read = { sinceMs };
    this.pageReads.add(read);
    return reading.finally(() => this.pageReads.delete(read));
  }

  /** The time from which a request counts that arrives now, and may join a running read of its page. */
  startOfRequest(): number {
    const [first] = this.pageReads;
    return first?.sinceMs ?? nowMs();
  }

  /** @param pathTags those of the request. If they are unknown, the results of all paths count. */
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

/** What both cache handlers need of a cache. */
export interface Store {
  /** Never fails: an unavailable cache is a miss. */
  read(key: string, request: ReadRequest): Promise<Hit | undefined>;
  /** Never fails. The write may go on in the background, and reads of the key then wait for it for a short time. */
  write(key: string, entry: NewEntry): void;
  /** @param isLazy whether the old entries may be served while they are made again */
  invalidate(tags: readonly string[], isLazy: boolean): Promise<void>;
}

export interface ReadRequest {
  /** Tags that the entry depends on for this request, whether or not it was written with them. */
  readonly tags: readonly string[];
  /** Whether Next.js will make the entry again because of its age. */
  readonly isDue: (value: never) => boolean;
}

export interface Hit {
  readonly value: unknown;
  /** One of its tags was invalidated lazily. */
  readonly isStale: boolean;
  readonly mark: string;
}

export interface NewEntry {
  readonly value: unknown;
  readonly tags: readonly string[];
  /** Next.js's `expire`, in seconds. */
  readonly expire: number | undefined;
  /** When the load of its oldest part began, by {@link nowMs}. For a value that was read from the cache, the mark that it had there. */
  readonly began: number | string;
  /** It contains a value that was invalidated lazily. */
  readonly isStale: boolean;
}

/**
 * Written as a value, it makes the next read miss. It replaces an entry that may contain a stale part of its request. Stored
 * as stale, that entry would itself be such a part of the request that refreshes it, and so would never become fresh.
 */
export const WITHDRAWN: null = null;

/** The prefix of the tag that each page has for itself, which only `res.revalidate()` invalidates. */
export const PAGE_TAG = "_page_:";

/** The clock from which Next.js takes the timestamps of its entries. Within a process it never runs backwards. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now();
}

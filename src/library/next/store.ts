/** What both cache handlers need of a cache. */
export interface Store {
  /** Never fails: an unavailable cache is a miss. */
  read(key: string, request: ReadRequest): Promise<Hit | undefined>;
  /** Never fails. The write may go on in the background, and reads of the key then wait for it for a short time. */
  write(key: string, entry: NewEntry): void;
  /** @param isLazy whether the old entries may be served while they are regenerated */
  invalidate(tags: readonly string[], isLazy: boolean): Promise<void>;
  /** Whether none of the tags was invalidated, even lazily, since a load began at this time. Never fails. */
  isFresh(beganMs: number, tags: readonly string[]): Promise<boolean>;
}

export interface ReadRequest {
  /** Tags that the entry depends on for this request, whether or not it was written with them. */
  readonly tags: readonly string[];
  /** The path tags of all requests that will get the result. More can join during the read. */
  readonly sharedPaths?: (() => readonly string[]) | undefined;
  /** Whether Next.js will regenerate the entry because of its age. */
  readonly isDue: (value: never) => boolean;
}

export interface Hit {
  readonly value: unknown;
  /** One of its tags was invalidated lazily, or it was stored as stale. */
  readonly isStale: boolean;
  readonly mark: string;
  /** Set if the entry may be too old for another path than the reader's. See `Age`. */
  readonly origin?: string | undefined;
  readonly tags: readonly string[];
}

export interface NewEntry {
  /** Null withdraws the entry: it replaces the old value with a tombstone, so that the next read misses. */
  readonly value: unknown;
  readonly tags: readonly string[];
  /** Next.js's `expire`, in seconds. */
  readonly expire: number | undefined;
  /** Next.js's `revalidate`, in seconds. */
  readonly revalidate?: number | false | undefined;
  /** The load began at this time or later, by {@link nowMs}. */
  readonly loadMs: number;
  /** When the oldest cached value that went into this entry was last known to be current. See `Age`. */
  readonly sinceMs: number;
  readonly origin?: string | undefined;
  /** The entry may contain a function's result that was invalidated lazily, so it is stale from the start. */
  readonly isStale: boolean;
}

/** The prefix of the tag that each page has for itself, which only `res.revalidate()` invalidates. */
export const PAGE_TAG = "_page_:";

/** The clock from which Next.js takes the timestamps of its entries. Within a process it never runs backwards. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now();
}

import { libraryLimits } from "../limits.ts";
import { sharedStore } from "./shared-store.ts";

export interface Durations {
  /** For how many seconds the old entries may still be served. */
  readonly expire?: number | undefined;
}

/**
 * The invalidation started for each list of tags. Next.js passes the same list to each handler, and one run suffices.
 */
const started = new WeakMap<readonly string[], Promise<void>>();

/** Serves Next.js's `revalidateTag`, `updateTag` and `revalidatePath`. */
export async function revalidate(given: string | readonly string[], durations?: Durations): Promise<void> {
  const tags = typeof given === "string" ? [given] : given;
  // An invalidation is stored without a wall-clock time, so `expire` cannot be counted from the invalidation. Old
  // entries are therefore served stale only if `expire` is at least the greatest age at which the store serves one.
  const isLazy = durations !== undefined && (durations.expire ?? Infinity) * 1000 >= libraryLimits.maxTaggedTtlMs;
  // A page lists its tags with commas between them, so a tag that contains one arrives in pieces.
  const pieces = [...new Set(tags.flatMap((tag) => [tag, ...tag.split(",")]))].filter(Boolean);
  const invalidation = started.get(tags) ?? sharedStore().invalidate(pieces, isLazy);
  started.set(tags, invalidation);
  return invalidation;
}

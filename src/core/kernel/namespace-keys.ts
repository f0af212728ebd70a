/**
 * Classifies a cache key for the hit ratio. A client's cache namespace stores each `entry` under one key, and validates
 * it by reading further keys. Those are `internal`, and their reads count as neither hits nor misses.
 */
export type KeyKind = "plain" | "entry" | "internal";

/**
 * Matches the internal keys of a cache namespace (its clock, generation and tags), and the entries that `mufakat/next`
 * keeps beside those of Next.js.
 */
const INTERNAL = /:~(?:generation$|tag(?:-sha256)?:|clock$|key:(?:part:\d+:\d+$|parts:\[|uses-lazy$))/y;
const ENTRY = /:~key(?:-sha256)?:/y;

/**
 * Classifies a cache key. docs/reference/own-client.md describes the keys of a namespace. A namespace's name never
 * contains `~`.
 */
export function kindOfKey(key: string): KeyKind {
  const nameLength = key.indexOf("~") - 1;
  if (nameLength < 1) return "plain";
  INTERNAL.lastIndex = ENTRY.lastIndex = nameLength;
  if (INTERNAL.test(key)) return "internal";
  return ENTRY.test(key) ? "entry" : "plain";
}

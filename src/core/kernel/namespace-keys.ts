/**
 * What a cache key is for the hit ratio. A namespace stores each `entry` under one key, and checks it against further
 * keys. Those are `internal`, and their reads do not count.
 */
export type KeyKind = "plain" | "entry" | "internal";

/** The clock, the generation and the tags, and the entries that `mufakat/next` keeps beside those of Next.js. */
const INTERNAL = /:~(?:generation$|tag(?:-sha256)?:|clock$|key:(?:part:\d+:\d+$|parts:\[|uses-lazy$))/y;
const ENTRY = /:~key(?:-sha256)?:/y;

/** docs/reference/own-client.md describes the keys of a namespace. Its name never contains `~`. */
export function kindOfKey(key: string): KeyKind {
  const nameLength = key.indexOf("~") - 1;
  if (nameLength < 1) return "plain";
  INTERNAL.lastIndex = ENTRY.lastIndex = nameLength;
  if (INTERNAL.test(key)) return "internal";
  return ENTRY.test(key) ? "entry" : "plain";
}

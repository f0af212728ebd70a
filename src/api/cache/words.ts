export type LineState = "M" | "E" | "S" | "I";
export type ServedBy = "local" | "owner" | "home" | "store" | "origin";

/** The legacy `source` field, which calls any backing store a database. */
export function sourceOf(servedBy: ServedBy): "cache (LRU)" | "database (cached for future)" {
  return servedBy === "store" || servedBy === "origin" ? "database (cached for future)" : "cache (LRU)";
}

/** The legacy `cache_state` field, which shows E as S. */
export function cacheStateOf(lineState: LineState): Exclude<LineState, "E"> {
  return lineState === "E" ? "S" : lineState;
}

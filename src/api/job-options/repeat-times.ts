/** Corrections to the times that BullMQ's cron library computes, shared by the nodes and the BullMQ backend. */

/**
 * The option `computedIn` of a scheduler's job says how its due time was computed, so that a node can compute the next
 * one. It is a time zone, or this value. BullMQ has no such option, and never sees it.
 */
export const BY_REPEAT_STRATEGY = "repeatStrategy";

const HALF_HOUR_MS = 30 * 60_000;
const HALF_HOUR_ZONES = /^Australia\/(Lord_Howe|LHI)$/i;
const THEIR_STANDARD_TIME = "UTC+10:30";

/** Whether a cron pattern has an `H`, which stands for a value that spreads the load. */
export function hasHash(pattern: string | undefined): boolean {
  return /\bH\b/.test(pattern ?? "");
}

/** Without a seed, the library picks a new value for `H` at each run, so a daily job can run twice a day. */
export function withHashSeed<Repeat extends { readonly pattern?: string | undefined }>(
  repeat: Repeat,
  queueKey: string,
  scheduler: string,
): Repeat {
  return hasHash(repeat.pattern) ? { hashSeed: `${queueKey}:${scheduler}`, ...repeat } : repeat;
}

/**
 * cron-parser 5.12 finds no time beyond the point where the clocks go back by half an hour. This finds the next time in
 * standard time instead. It can go once the test of Australia/Lord_Howe passes without it.
 *
 * @param next returns the pattern's first time after `fromMs`, or undefined if it finds none
 */
export function nextInZone(
  next: (fromMs: number, zone: string) => number | undefined,
  afterMs: number,
  zone: string,
): number | undefined {
  const found = next(afterMs, zone);
  if (found !== undefined || !HALF_HOUR_ZONES.test(zone)) return found;
  const standardMs = next(afterMs + HALF_HOUR_MS, THEIR_STANDARD_TIME);
  if (standardMs === undefined) return undefined;
  // By then it may be summer again, which makes the same time of day half an hour earlier.
  return next(Math.max(afterMs, standardMs - HALF_HOUR_MS - 1), zone) ?? standardMs;
}

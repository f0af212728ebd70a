import type { NextInstant } from "./next-instant.ts";

/**
 * The windows in which to search backwards for the latest due time, shortest first, so that an hour's outage does not
 * require stepping through 3,600 due times.
 */
const WINDOWS_MS = [60_000, 3_600_000, 86_400_000, 31 * 86_400_000];

/**
 * Returns the schedule's latest due time in (`sinceMs`, `nowMs`], if any. Earlier missed times never fire (rule T3).
 */
export function dueInstant(next: NextInstant, sinceMs: number, nowMs: number): number | undefined {
  const first = next(sinceMs);
  if (first === undefined || first > nowMs) return undefined;
  let due = first;
  for (const windowMs of WINDOWS_MS) {
    if (nowMs - windowMs <= due) break;
    const late = next(nowMs - windowMs);
    if (late === undefined || late > nowMs) continue;
    due = late;
    break;
  }
  for (let later = next(due); later !== undefined && later <= nowMs; later = next(due)) due = later;
  return due;
}

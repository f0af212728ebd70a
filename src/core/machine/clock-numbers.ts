/**
 * Numbers that a user may store, such as fencing tokens and message numbers, start from the wall clock (rule M2). Each
 * day is allotted 2⁴⁰ numbers, 12 million per second, and no cluster uses a tenth of that. So a cluster that starts
 * later, from any backup or from nothing, starts above every number of an earlier one.
 */
import { limits } from "../kernel/limits.ts";

/** The count of numbers per day. One day's range is called a *generation*. */
export const GENERATION_STEP = 2 ** 40;
/** 2026-01-01, UTC. */
export const EPOCH_MS = 1_767_225_600_000;
export const DAY_MS = 86_400_000;
/** The highest day number that the clock can select. The cap keeps a wrong clock from using up all generations. */
export const LAST_CLOCK_GENERATION = limits.maxGenerations - 1_024;
/**
 * The first numbers of each day are skipped, because a cluster restored by release 0.1 may use them. That release
 * starts its numbers at 512 times the seconds since 2026.
 */
const FIRST_OF_DAY = 2 ** 36;

/** @returns 0 if the clock is unset, which shows as a time before 2026 */
export function numberAt(wallMs: number): number {
  const sinceMs = wallMs - EPOCH_MS;
  if (sinceMs <= 0) return 0;
  const day = Math.min(Math.floor(sinceMs / DAY_MS), LAST_CLOCK_GENERATION);
  const ofDay = Math.floor(((sinceMs % DAY_MS) / DAY_MS) * (GENERATION_STEP - FIRST_OF_DAY));
  return day * GENERATION_STEP + FIRST_OF_DAY + ofDay;
}

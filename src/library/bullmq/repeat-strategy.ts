import * as bullmq from "bullmq";
import type { RepeatOptions } from "bullmq";
import { toBullmqPattern } from "../../api/job-options/cron-patterns.ts";
import { nextInZone } from "../../api/job-options/repeat-times.ts";
import type { BackendOptions } from "./options.ts";

/** The strategies whose times a node can compute too. */
const defaultStrategies = new WeakSet<object>([repeatStrategy]);

export function zoneOf({ tz }: Pick<RepeatOptions, "tz">): string {
  return tz || Intl.DateTimeFormat().resolvedOptions().timeZone;
}

/** Translates the pattern if it is a spelling that only message schedules take by themselves. */
export function withBullmqPattern<Repeat extends { readonly pattern?: string | undefined }>(repeat: Repeat): Repeat {
  if (!repeat.pattern) return repeat;
  const parse = (pattern: string): unknown => bullmq.defaultRepeatStrategy(0, { pattern, immediately: true });
  return { ...repeat, pattern: toBullmqPattern(repeat.pattern, parse) };
}

/** BullMQ's default strategy, except that it takes more spellings, and gets past every change of the clocks. */
export function repeatStrategy(afterMs: number, given: RepeatOptions): number | undefined {
  // BullMQ and the nodes take an `endDate` of 0 for none, whereas cron-parser 5.11 finds no time before it.
  const { endDate, ...endless } = given;
  const repeat = withBullmqPattern(endDate ? given : endless);
  const startMs = Math.max(afterMs, new Date(repeat.startDate || 0).getTime() || 0);
  const zone = zoneOf(repeat);
  const next = (fromMs: number, tz: string): number | undefined =>
    bullmq.defaultRepeatStrategy(fromMs, tz === zone ? repeat : { ...repeat, tz });
  return nextInZone(next, startMs, zone);
}

/**
 * Sets {@link repeatStrategy}, unless the application has its own.
 *
 * @param options the copy that a Queue or Worker keeps, and later passes to its `JobScheduler`
 */
export function ensureRepeatStrategy(options: BackendOptions): void {
  if (!options.settings?.repeatStrategy) options.settings = { ...options.settings, repeatStrategy };
}

/** Makes the options' strategy start at `nowMs()` at the earliest, where BullMQ would start at `Date.now()`. */
export function repeatFrom(options: BackendOptions, nowMs: () => number): void {
  const given = options.settings?.repeatStrategy ?? repeatStrategy;
  const strategy: typeof given = (afterMs, repeat, name) =>
    given(repeat.immediately ? afterMs : Math.max(afterMs, nowMs()), repeat, name);
  if (!hasCustomStrategy(options)) defaultStrategies.add(strategy);
  options.settings = { ...options.settings, repeatStrategy: strategy };
}

export function hasCustomStrategy({ settings }: BackendOptions): boolean {
  return !defaultStrategies.has(settings?.repeatStrategy ?? repeatStrategy);
}

import { Cron } from "croner";
import { intervalMsOf } from "../../../../../core/queue/intervals.ts";
import { type TimeZone, timeZoneOf } from "./time-zone.ts";

/** Returns a schedule's next due time after `afterMs`, if any. Both are Unix times in ms. */
export type NextInstant = (afterMs: number) => number | undefined;

const DAY_MS = 86_400_000;

/** An interval in which a zone's UTC offset is constant. */
interface Period {
  readonly startMs: number;
  readonly endMs: number;
  /** Local time minus UTC in this period. `formerOffsetMs` is the same for the period before. */
  readonly offsetMs: number;
  readonly formerOffsetMs: number;
}

/**
 * Parses a schedule's expression. The due times of an interval schedule are the interval's multiples since the Unix
 * epoch. They depend neither on when the schedule was set nor on when it last fired, so they do not drift, and setting
 * the schedule again does not move them.
 *
 * @throws if the expression or the zone is invalid
 */
export function nextInstantOf(cron: string, zone: string): NextInstant {
  const intervalMs = intervalMsOf(cron);
  if (intervalMs === undefined) return nextCronInstant(cron, timeZoneOf(zone));
  return (afterMs) => (Math.floor(afterMs / intervalMs) + 1) * intervalMs;
}

/**
 * Finds the due times of a cron expression in a time zone. When the zone's offset changes:
 *
 * - A listed time fires once. Skipped times fire together when the clocks go forward; a repeated time fires the first
 *   time.
 * - With `*` for the hour, the expression follows real time: skipped times do not fire, and repeated times fire twice.
 *
 * croner matches times in UTC and this function maps them to the zone, because croner's own zone support treats a list
 * of hours or minutes differently from the same values given singly.
 */
function nextCronInstant(cron: string, zone: TimeZone): NextInstant {
  const parsed = new Cron(cron, { timezone: "UTC", paused: true, mode: "5-or-6-parts" });
  const firstLocal = (fromMs: number): number => parsed.nextRun(new Date(fromMs - 1))?.getTime() ?? Infinity;
  const followsRealTime = hasEveryHour(cron);
  let period = periodAt(0, zone);

  return (afterMs) => {
    let fromMs = afterMs + 1;
    while (fromMs < Infinity) {
      if (fromMs < period.startMs || fromMs >= period.endMs) period = periodAt(fromMs, zone);
      const { startMs, endMs, offsetMs, formerOffsetMs } = period;
      const formerEndMs = startMs + formerOffsetMs;
      const skipsTimes = !followsRealTime && offsetMs > formerOffsetMs && fromMs === startMs;
      if (skipsTimes && firstLocal(formerEndMs) < startMs + offsetMs) return startMs;
      const firstMs = followsRealTime ? fromMs + offsetMs : Math.max(fromMs + offsetMs, formerEndMs);
      const dueMs = firstLocal(firstMs) - offsetMs;
      if (dueMs < endMs) return dueMs;
      // No transition shifts the time by more than a day, so periods that end earlier can be skipped.
      fromMs = endMs - fromMs > DAY_MS ? Math.max(endMs, dueMs - DAY_MS) : endMs;
    }
    return undefined;
  };
}

/** Whether the hour field, the fourth from the end, is `*` or `?`. */
function hasEveryHour(cron: string): boolean {
  const fields = cron.trim().split(/\s+/);
  return fields.length === 1 ? fields[0]?.toLowerCase() === "@hourly" : /^([*?])(\/0*1)?$/.test(fields.at(-4) ?? "");
}

function periodAt(ms: number, zone: TimeZone): Period {
  // Search from `ms + 1` to include a transition at exactly `ms`.
  const startMs = zone.transition(ms + 1, "previous") ?? -Infinity;
  const endMs = zone.transition(ms, "next") ?? Infinity;
  const offsetMs = zone.offsetAt(ms);
  return { startMs, endMs, offsetMs, formerOffsetMs: startMs === -Infinity ? offsetMs : zone.offsetAt(startMs - 1) };
}

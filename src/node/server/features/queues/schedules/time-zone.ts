/** A time zone's UTC offsets. All times are Unix times in ms. */
export interface TimeZone {
  /** Local time minus UTC, in ms. */
  offsetAt(ms: number): number;
  /** The nearest transition strictly after or before `ms`. The offsets on its two sides may be equal. */
  transition(ms: number, direction: "next" | "previous"): number | undefined;
}

/**
 * How far one search for a zone's next or previous transition looks. It is short enough that the offset changes at most
 * once within it.
 */
const HORIZON_MS = 3 * 86_400_000;

/**
 * Uses `Temporal` where it exists. The in-memory cluster also runs on Node, whose builds with a shared ICU lack it, as
 * Homebrew's does. The fallback can go when https://github.com/nodejs/node/issues/62676 is fixed.
 */
export function timeZoneOf(name: string): TimeZone {
  if (typeof Temporal === "undefined") return searchedZone(offsetsOf(name));
  const at = (ms: number): Temporal.ZonedDateTime =>
    Temporal.Instant.fromEpochMilliseconds(ms).toZonedDateTimeISO(name);
  return {
    offsetAt: (ms) => at(ms).offsetNanoseconds / 1e6,
    transition: (ms, direction) => at(ms).getTimeZoneTransition(direction)?.epochMilliseconds,
  };
}

/**
 * `Intl` does not list transitions, so this finds the nearest one by bisection. If there is none within `HORIZON_MS`,
 * it reports the end of that span.
 */
function searchedZone(offsetAt: TimeZone["offsetAt"]): TimeZone {
  return {
    offsetAt,
    transition(ms, direction) {
      let low = direction === "next" ? ms : ms - 1 - HORIZON_MS;
      let high = low + HORIZON_MS;
      const before = offsetAt(low);
      if (offsetAt(high) === before) return direction === "next" ? high : low + 1;
      while (high - low > 1) {
        const middle = Math.floor((low + high) / 2);
        if (offsetAt(middle) === before) low = middle;
        else high = middle;
      }
      return high;
    },
  };
}

function offsetsOf(timeZone: string): TimeZone["offsetAt"] {
  const format = new Intl.DateTimeFormat("en-US", { timeZone, timeZoneName: "longOffset" });
  return (ms) => parseOffsetMs(format.format(ms));
}

function parseOffsetMs(text: string): number {
  const [, sign, hours = 0, minutes = 0, seconds = 0] = /([+-])(\d\d):?(\d\d)?:?(\d\d)?$/.exec(text) ?? [];
  return (sign === "-" ? -1_000 : 1_000) * (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds));
}

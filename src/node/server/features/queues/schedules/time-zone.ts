/** A time zone's UTC offsets. All times are Unix times in ms. */
export interface TimeZone {
  /** Local time minus UTC, in ms. */
  offsetAt(ms: number): number;
  /** The nearest transition strictly after or before `ms`. The offsets on its two sides may be equal. */
  transition(ms: number, direction: "next" | "previous"): number | undefined;
}

export function timeZoneOf(name: string): TimeZone {
  const at = (ms: number): Temporal.ZonedDateTime =>
    Temporal.Instant.fromEpochMilliseconds(ms).toZonedDateTimeISO(name);
  return {
    offsetAt: (ms) => at(ms).offsetNanoseconds / 1e6,
    transition: (ms, direction) => at(ms).getTimeZoneTransition(direction)?.epochMilliseconds,
  };
}

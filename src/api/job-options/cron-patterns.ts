/**
 * Translates the cron spellings that message schedules take into those of BullMQ's library, cron-parser. The result is
 * stored with the scheduler, because any BullMQ Worker may have to compute its next time.
 */

const MONTHS = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

export interface CronField {
  readonly name: "second" | "minute" | "hour" | "day" | "month" | "weekday";
  readonly min: number;
  readonly max: number;
  /** The names of the field's values, such as `jan`, starting with the value `min`. */
  readonly words?: readonly string[];
}

export const CRON_FIELDS: readonly CronField[] = [
  { name: "second", min: 0, max: 59 },
  { name: "minute", min: 0, max: 59 },
  { name: "hour", min: 0, max: 23 },
  { name: "day", min: 1, max: 31 },
  { name: "month", min: 1, max: 12, words: MONTHS },
  { name: "weekday", min: 0, max: 6, words: ["sun", "mon", "tue", "wed", "thu", "fri", "sat"] },
];
/** Cron also allows 7 for Sunday, besides 0. Kubernetes does not. */
export const LATE_SUNDAY = 7;

/** @returns NaN if the text is neither a number nor a name */
export function cronValueOf(text: string, { min, words = [] }: CronField): number {
  if (/^\d+$/.test(text)) return Number(text);
  const index = words.indexOf(text.toLowerCase());
  return index < 0 ? Number.NaN : min + index;
}

/**
 * Changes only a pattern that cron-parser refuses, and only if it takes the translation.
 *
 * @param parse throws if cron-parser refuses the pattern
 */
export function toBullmqPattern(pattern: string, parse: (pattern: string) => unknown): string {
  const isValid = (text: string): boolean => {
    try {
      parse(text);
      return true;
    } catch {
      return false;
    }
  };
  if (isValid(pattern)) return pattern;
  const texts = String(pattern).trim().split(/\s+/);
  const fields = CRON_FIELDS.slice(-texts.length);
  const translated =
    texts.length === fields.length && texts.length >= 5
      ? fields.map((field, at) => withoutOverlaps(texts[at] ?? "", field)).join(" ")
      : texts.join(" ").toLowerCase().replace("@midnight", "@daily");
  return isValid(translated) ? translated : pattern;
}

/** Lists each value once, as cron-parser demands. A wildcard stays, because it decides how the day fields combine. */
function withoutOverlaps(text: string, field: CronField): string {
  if (/^[*?](\/\d+)?$/.test(text)) return text;
  const values = text.split(",").flatMap((item) => (item === "" ? [] : valuesOf(item, field)));
  return [...new Set(values)].join() || text;
}

/** @returns the item itself if it is not a plain value, range or step */
function valuesOf(item: string, field: CronField): (number | string)[] {
  const [, start = "", end, stepText] = /^([*?]|\w{1,3})(?:-(\w{1,3}))?(?:\/([1-9]\d*))?$/.exec(item) ?? [];
  const isWeekday = field.name === "weekday";
  const isWildcard = start === "*" || start === "?";
  const from = isWildcard ? field.min : cronValueOf(start, field);
  const openEnd = isWeekday && !isWildcard ? LATE_SUNDAY : field.max;
  let to = end === undefined ? (isWildcard || stepText !== undefined ? openEnd : from) : cronValueOf(end, field);
  if (from > 0 && end?.toLowerCase() === "sun") to = LATE_SUNDAY;
  // The last day is `L`, and the last Friday is `5L`.
  if (!(from <= to)) return [item.replace(/(?<=^|^\d|^[a-z]{3})#?l$/i, "L")];
  const step = Number(stepText ?? 1);
  return Array.from({ length: Math.floor((to - from) / step) + 1 }, (_, at) => from + at * step).map((value) =>
    isWeekday && value === LATE_SUNDAY ? 0 : value,
  );
}

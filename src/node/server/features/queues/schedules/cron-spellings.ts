/**
 * Translates the cron spellings of BullMQ (cron-parser) and Kubernetes (robfig/cron) into those of croner.
 *
 * A stored expression is fired with croner, so the translation happens once, when a schedule is set. It
 * changes only what croner refuses: an expression that was valid keeps its text and its times. What is invalid
 * everywhere passes through, and croner names its fault.
 */
import { badField } from "../../../../../api/errors.ts";
import { CRON_FIELDS, type CronField, cronValueOf, LATE_SUNDAY } from "../../../../../api/job-options/cron-patterns.ts";
import { durationMsOf } from "../../../../../api/text/duration.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import { hash64 } from "../../../../../core/ring/hash64.ts";

const DAYS_IN_EVERY_MONTH = 28;

const NICKNAMES: ReadonlyMap<string, string> = new Map([
  ["@secondly", "* * * * * *"],
  ["@minutely", "* * * * *"],
  ["@weekdays", "0 0 * * 1-5"],
  ["@weekends", "0 0 * * 0,6"],
]);

/**
 * @param cron a nickname, or five or six fields
 * @param seed decides the values of `H`
 * @throws with the cause if it cannot be translated
 */
export function storedSpelling(cron: string, seed: string): string {
  const texts = cron.trim().split(/\s+/);
  if (texts.length === 1) return NICKNAMES.get(cron.trim().toLowerCase()) ?? cron;
  const translated = CRON_FIELDS.slice(-texts.length).map((field, at) => {
    const items = (texts[at] ?? "").split(",").filter((item) => item !== "");
    if (items.length === 0) throw new Error(`the ${field.name} field is empty`);
    return items.map((item) => withPlainStep(withoutHash(item, field, seed), field)).join(",");
  });
  return translated.join(" ") === texts.join(" ") ? cron : translated.join(" ");
}

/** Reads `@every 1h30m`, as Kubernetes does. @returns undefined for any other expression @throws {ApiError} */
export function intervalIn(cron: string): number | undefined {
  const [, text] = /^@every\s+(.*)$/s.exec(cron.trim()) ?? [];
  if (text === undefined) return undefined;
  const { minScheduleIntervalMs: minMs, maxScheduleIntervalMs: maxMs } = limits;
  const ms = durationMsOf(text) ?? Number.NaN;
  if (ms >= minMs && ms <= maxMs) return Math.ceil(ms);
  throw badField("cron", `needs a duration from ${minMs / 1000}s to ${maxMs / 1000}s after @every, such as 1h30m`);
}

/** `H`, `H/15` and `H(0-29)` stand for an arbitrary value or offset, which spreads the load of many schedules. */
function withoutHash(item: string, field: CronField, seed: string): string {
  const match = /^H(?:\((\d+)-(\d+)\))?(?:\/(\d+))?$/.exec(item);
  if (match === null) return item;
  const [, low, high, step] = match;
  const defaultMax = field.name === "day" && step === undefined ? DAYS_IN_EVERY_MONTH : field.max;
  const [from, to] = [Number(low ?? field.min), Number(high ?? defaultMax)];
  if (!isRange(from, to, field)) throw new Error(`${item} needs a rising range within ${field.min}-${field.max}`);
  const choices = Math.min(to - from + 1, Number(step ?? Infinity));
  if (choices === 0) throw new Error(`${item} needs a step of at least 1`);
  const first = from + (hash64(`${seed} ${field.name}`) % choices);
  return step === undefined ? String(first) : `${first}-${to}/${step}`;
}

/**
 * Rewrites a step for croner: completes `0/5` to a range up to the field's maximum, and drops a step that is larger
 * than the field's range.
 */
function withPlainStep(item: string, field: CronField): string {
  const [, start = "", end, stepText] = /^([*?]|\w+)(?:-(\w+))?\/(\d+)$/.exec(item) ?? [];
  if (stepText === undefined) return item;
  const step = Number(stepText);
  const isWildcard = (start === "*" || start === "?") && end === undefined;
  const from = isWildcard ? field.min : cronValueOf(start, field);
  const to = end === undefined ? Math.max(from, field.max) : cronValueOf(end, field);
  if (!isRange(from, to, field)) {
    if (end === undefined) throw new Error(`${item} needs a start within ${field.min}-${field.max}`);
    // Leave the item unchanged, because it may still be valid: croner reads the end of `mon-sun` as 7.
    return item;
  }
  if (step > field.max - field.min + 1) return String(from);
  if (isWildcard || end !== undefined) return item;
  if (from === LATE_SUNDAY && field.name === "weekday") return start;
  if (field.name === "weekday" && from > 0 && (LATE_SUNDAY - from) % step === 0) {
    throw new Error(
      `${item} includes Sunday in BullMQ, but not in Kubernetes. Write ${from}-6/${step} without it, or ${from}-7/${step} with it`,
    );
  }
  // Store this as `*`, because only `*` fires in both occurrences of an hour that daylight saving time repeats.
  if (field.name === "hour" && from === 0 && step === 1) return "*";
  return `${start}-${field.max}/${stepText}`;
}

function isRange(from: number, to: number, { name, min, max }: CronField): boolean {
  return min <= from && from <= to && to <= (name === "weekday" ? LATE_SUNDAY : max);
}

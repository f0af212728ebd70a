import { count, type Format, known, UNITS } from "../api/text/figures.ts";

export { bytes, clientOf, count, duration, exact, type Format, percent, plural } from "../api/text/figures.ts";

const compact = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });
const time = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const day = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });
const date = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", year: "numeric" });

export const amount: Format = known((value) => compact.format(Math.round(value * 100) / 100));
export const rate: Format = known((value) => `${amount(value)}/s`);
/** Has the day unless that is today, and the year unless that is this year. */
export const clockTime: Format = known((atMs) => {
  const year = new Date(atMs).getFullYear();
  // A delay can end after the last day that `Date` knows.
  if (Number.isNaN(year)) return "Never";
  if (date.format(atMs) === date.format()) return time.format(atMs);
  return `${(year === new Date().getFullYear() ? day : date).format(atMs)} ${time.format(atMs)}`;
});

/** Says how far a time is from now, in its largest unit. */
export const relativeTime: Format = known((atMs) => {
  const awayMs = Math.abs(Date.now() - atMs);
  const [unit, size] = UNITS.find(([, each]) => awayMs >= each) ?? ["s", 1_000];
  const text = `${count(Math.floor(awayMs / size))} ${unit}`;
  return atMs - Date.now() >= 1_000 ? `in ${text}` : `${text} ago`;
});

/** The labels of a time axis, with seconds only if one of them needs them. */
export function dayTimes(instants: readonly number[]): string[] {
  const hasSeconds = instants.some((atMs) => atMs % 60_000 !== 0);
  return instants.map((atMs) => time.format(atMs).slice(0, hasSeconds ? 8 : 5));
}

/** Spells out control characters and direction overrides, which could make one name look like another. */
export function visible(text: string, maxLength = Infinity): string {
  const cut = text.length > maxLength ? `${text.slice(0, maxLength).replace(/[\ud800-\udbff]$/, "")}…` : text;
  return cut.replace(/[\p{Cc}\p{Bidi_Control}]/gu, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** Like {@link visible}, for a name. It leaves out the middle, because names often differ only at their end. */
export function shortName(name: string, maxLength: number): string {
  if (name.length <= maxLength) return visible(name);
  const end = name.slice(-Math.ceil(maxLength / 2)).replace(/^[\udc00-\udfff]/, "");
  return visible(name, Math.floor(maxLength / 2)) + visible(end);
}

/** Undoes what a page adds to a text that the user has copied: an excerpt's ellipses, and the escapes of {@link visible}. */
export function unshown(copied: string): string {
  return copied
    .trim()
    .replace(/^…|…$/g, "")
    .replace(/(?<!\\)\\u([\da-f]{4})/g, (escape, code: string) => {
      const character = String.fromCharCode(Number.parseInt(code, 16));
      return visible(character) === escape ? character : escape;
    });
}

/** The name or key that a search box asks for. Quotes keep the white space at its ends. */
export function searchedName(typed = ""): string {
  return unshown(typed).replace(/^"(.+)"$/s, "$1");
}

/** Like {@link visible}, but keeps line breaks and tabs. */
export function visibleLines(text: string): string {
  return text.replaceAll("\r\n", "\n").replace(/[^\n\t]+/g, (part) => visible(part));
}

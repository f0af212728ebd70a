import { cacheDirectives, deltaSeconds } from "../../../api/text/cache-control.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { nodeLimits } from "../../limits.ts";

/** Response headers by lower-case name. Repeated headers are arrays or comma-separated. */
export type ReplyHeaders = Readonly<Record<string, string | readonly string[] | undefined>>;

export interface Freshness {
  /** How long the reply stays fresh. Undefined if the origin does not specify it. */
  readonly lifeMs: number | undefined;
  /** How long a value stays fresh if `lifeMs` is undefined. */
  readonly heuristicMs: number;
  /** How long the stale reply may be served while the origin fails. Undefined if unspecified. */
  readonly staleMs: number | undefined;
}

const UNUSABLE: Freshness = { lifeMs: 0, heuristicMs: 0, staleMs: 0 };

/**
 * Computes how long a shared cache may use a reply (RFC 9111 §3, §4.2; RFC 5861 §4). An invalid lifetime counts as
 * expired.
 *
 * @param nowMs wall-clock time, used if the reply has no `Date`
 * @param tookMs the response delay, which adds to the reply's age
 */
export function freshnessOf(headers: ReplyHeaders, nowMs: number, tookMs: number): Freshness {
  const directives = cacheDirectives(headerText(headers, "cache-control"));
  if (isForbidden(directives) || headerList(headers, "vary").includes("*")) return UNUSABLE;
  const lifetimeMs = lifetimeOf(directives, headers, nowMs);
  const ageSeconds = (deltaSeconds(headerList(headers, "age")[0]) ?? 0) + Math.floor(tookMs / 1000);
  const leftMs = lifetimeMs && Math.max(0, lifetimeMs - ageSeconds * 1000);
  const lifeMs = leftMs && Math.min(leftMs, limits.maxCacheTtlMs);
  const heuristicMs = Math.max(0, heuristicOf(headers, nowMs) - ageSeconds * 1000);
  return { lifeMs, heuristicMs, staleMs: staleOf(directives) };
}

/** A tenth of the time for which the value has not changed (RFC 9111 §4.2.2), or a fixed time if that is unknown. */
function heuristicOf(headers: ReplyHeaders, nowMs: number): number {
  const modifiedAtMs = httpDate(headerText(headers, "last-modified"));
  if (modifiedAtMs === undefined) return nodeLimits.originTtlMs;
  const unchangedMs = (httpDate(headerText(headers, "date")) ?? nowMs) - modifiedAtMs;
  return Math.min(Math.floor(unchangedMs / 10), nodeLimits.maxHeuristicTtlMs);
}

type Directives = ReturnType<typeof cacheDirectives>;

/**
 * Whether the reply must not be reused. `private` and `no-cache` with field names apply only to those headers, and the
 * content type is the only header that this cache stores.
 */
function isForbidden(directives: Directives): boolean {
  // With `must-understand`, `no-store` is only a fallback for caches that do not know the status code.
  if (directives.has("no-store") && !directives.has("must-understand")) return true;
  return ["private", "no-cache"].some((name) => {
    const fields = directives.get(name) ?? "";
    return directives.has(name) && (fields.trim() === "" || /(^|,)\s*content-type\s*(,|$)/i.test(fields));
  });
}

/**
 * The freshness lifetime. The first directive or header that gives one wins, even if it is invalid (RFC 9111 §4.2.1).
 */
function lifetimeOf(directives: Directives, headers: ReplyHeaders, nowMs: number): number | undefined {
  for (const name of ["s-maxage", "max-age"]) {
    if (directives.has(name)) return (deltaSeconds(directives.get(name)) ?? 0) * 1000;
  }
  // An HTTP/1.0 origin may send only `Pragma: no-cache`.
  if (headers["expires"] === undefined)
    return headerText(headers, "pragma").toLowerCase() === "no-cache" ? 0 : undefined;
  const expiresAtMs = httpDate(headerText(headers, "expires"));
  return expiresAtMs === undefined ? 0 : expiresAtMs - (httpDate(headerText(headers, "date")) ?? nowMs);
}

function staleOf(directives: Directives): number | undefined {
  if (directives.has("must-revalidate") || directives.has("proxy-revalidate")) return 0;
  const seconds = deltaSeconds(directives.get("stale-if-error"));
  if (seconds !== undefined) return Math.min(seconds * 1000, limits.maxCacheTtlMs);
  // `s-maxage` forbids stale replies unless the origin explicitly allows them (§5.2.2.10).
  return directives.has("s-maxage") ? 0 : undefined;
}

const monthNames = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
/** `Sun, 06 Nov 1994 08:49:37 GMT` and the two obsolete formats (RFC 9110 §5.6.7). */
const dateForms = [
  /^[a-z]{3}, (?<day>\d\d) (?<month>[a-z]{3}) (?<year>\d{4}) (?<time>\d\d:\d\d:\d\d) gmt$/,
  /^[a-z]{6,9}, (?<day>\d\d)-(?<month>[a-z]{3})-(?<year>\d\d) (?<time>\d\d:\d\d:\d\d) gmt$/,
  /^[a-z]{3} (?<month>[a-z]{3}) (?<day>[ \d]\d) (?<time>\d\d:\d\d:\d\d) (?<year>\d{4})$/,
];

/** Parses an HTTP date to Unix ms. `Date.parse` would accept many other formats and read them as local time. */
function httpDate(text: string): number | undefined {
  const lower = text.trim().toLowerCase();
  const found = dateForms.map((form) => form.exec(lower)?.groups).find((groups) => groups !== undefined);
  if (found === undefined) return undefined;
  const month = monthNames.indexOf(found["month"] ?? "");
  const [hours = 0, minutes = 0, seconds = 0] = (found["time"] ?? "").split(":").map(Number);
  const day = Number(found["day"]);
  const ms = Date.UTC(fullYear(found["year"] ?? ""), month, day, hours, minutes, seconds);
  const isDate = month >= 0 && new Date(ms).getUTCDate() === day && hours < 24 && minutes < 60 && seconds <= 60;
  return isDate ? ms : undefined;
}

/** Puts a two-digit year into this century, or into the previous one if it would be more than 50 years ahead. */
function fullYear(digits: string): number {
  if (digits.length === 4) return Number(digits);
  const thisYear = new Date().getUTCFullYear();
  const year = Math.floor(thisYear / 100) * 100 + Number(digits);
  return year > thisYear + 50 ? year - 100 : year;
}

function headerText(headers: ReplyHeaders, name: string): string {
  const value = headers[name];
  return typeof value === "string" ? value : (value ?? []).join(", ");
}

function headerList(headers: ReplyHeaders, name: string): string[] {
  return headerText(headers, name)
    .split(",")
    .map((item) => item.trim());
}

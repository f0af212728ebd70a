import { expect, test } from "bun:test";
import { freshnessOf, type ReplyHeaders } from "../../../../src/node/io/origins/freshness.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";

const nowMs = Date.UTC(2026, 5, 1, 12, 0, 0);
const date = "Mon, 01 Jun 2026 12:00:00 GMT";
const inAMinute = "Mon, 01 Jun 2026 12:01:00 GMT";
const control = (text: string): ReplyHeaders => ({ "cache-control": text });

/** In seconds. */
test.each<[headers: ReplyHeaders, life: number | undefined]>([
  [{}, undefined],
  [control("public"), undefined],
  [control("max-age=60"), 60],
  [control("public, MAX-AGE=60"), 60],
  [control('max-age="60"'), 60],
  // Precedence: s-maxage, max-age, Expires (RFC 9111 §4.2.1).
  [control("max-age=60, s-maxage=5"), 5],
  [control("s-maxage=60, max-age=5"), 60],
  [control("s-maxage=0, max-age=60"), 0],
  [{ "cache-control": "max-age=5", expires: inAMinute, date }, 5],
  [{ "cache-control": "s-maxage=5", expires: inAMinute, date }, 5],
  [{ expires: inAMinute, date }, 60],
  [{ expires: inAMinute }, 60],
  [{ expires: inAMinute, date: "Mon, 01 Jun 2026 12:00:50 GMT" }, 10],
  [{ expires: inAMinute, date: "yesterday" }, 60],
  [{ expires: date, date: inAMinute }, 0],
  // Obsolete and invalid date formats (§5.3).
  [{ expires: "Monday, 01-Jun-26 12:01:00 GMT", date }, 60],
  [{ expires: "Mon Jun  1 12:01:00 2026", date }, 60],
  [{ expires: "mon, 01 jun 2026 12:01:00 gmt", date }, 60],
  [{ expires: "Mon, 01 Jun 2026 12:01:00 CEST", date }, 0],
  [{ expires: "2026-06-01T12:01:00Z", date }, 0],
  [{ expires: "Mon, 31 Jun 2026 12:01:00 GMT", date }, 0],
  [{ expires: "0" }, 0],
  [{ expires: "-1" }, 0],
  [{ expires: "" }, 0],
  // The HTTP/1.0 substitute for Cache-Control (§5.4).
  [{ pragma: "no-cache" }, 0],
  [{ pragma: "No-Cache", "cache-control": "public" }, 0],
  [{ pragma: "no-cache", "cache-control": "max-age=60" }, 60],
  [{ pragma: "no-cache", expires: inAMinute, date }, 60],
  [{ pragma: "x" }, undefined],
  // An invalid value means expired. The first of repeated directives wins.
  [control("max-age=-5"), 0],
  [control("max-age=1.5"), 0],
  [control("max-age"), 0],
  [control("max-age=soon, max-age=60"), 0],
  [control("max-age=5, max-age=60"), 5],
  [control("max-age=99999999999999999999"), limits.maxCacheTtlMs / 1000],
  [control('x-max-age=5, x="max-age=5"'), undefined],
  // Age on arrival (§4.2.3).
  [{ "cache-control": "max-age=60", age: "50" }, 10],
  [{ "cache-control": "max-age=60", age: "50, 1" }, 10],
  [{ "cache-control": "max-age=60", age: "70" }, 0],
  [{ "cache-control": "max-age=60", age: "-5" }, 60],
  [{ expires: inAMinute, date, age: "50" }, 10],
  // Replies that a shared cache must not reuse (§5.2.2).
  [control("no-store, max-age=60"), 0],
  [control("max-age=60, no-cache"), 0],
  [control("private, max-age=60"), 0],
  [control("No-Store"), 0],
  [control("s-maxage=60, private"), 0],
  [control("no-store, must-understand, max-age=60"), 60],
  [{ "cache-control": "max-age=60", vary: "*" }, 0],
  [{ "cache-control": "max-age=60", vary: "Accept, *" }, 0],
  [{ "cache-control": "max-age=60", vary: "Accept-Encoding" }, 60],
  // These apply only to headers that the cache does not store.
  [control('private="set-cookie", max-age=60'), 60],
  [control('no-cache="set-cookie, x", max-age=60'), 60],
  [control('no-cache="Content-Type", max-age=60'), 0],
  [control('private="", max-age=60'), 0],
])("%p may be used for %p s", (headers, life) => {
  expect(freshnessOf(headers, nowMs, 3).lifeMs).toBe(life === undefined ? undefined : life * 1000);
});

test("the response delay counts as age", () => {
  expect(freshnessOf({ "cache-control": "max-age=60", age: "10" }, nowMs, 2_500).lifeMs).toBe(48_000);
});

/** In seconds. */
test.each<[directives: string, stale: number | undefined]>([
  ["max-age=1", undefined],
  ["max-age=1, stale-if-error=60", 60],
  ["max-age=1, stale-if-error=99999999999", limits.maxCacheTtlMs / 1000],
  ["max-age=1, stale-if-error=soon", undefined],
  ["max-age=1, stale-if-error=60, must-revalidate", 0],
  ["max-age=1, stale-if-error=60, proxy-revalidate", 0],
  ["max-age=1, stale-if-error=60, no-cache", 0],
  ["max-age=1, must-revalidate", 0],
  ["s-maxage=1", 0],
  ["s-maxage=1, stale-if-error=60", 60],
])("%s allows a stale value for %p s while the origin fails", (directives, stale) => {
  const { staleMs } = freshnessOf(control(directives), nowMs, 0);
  expect(staleMs).toBe(stale === undefined ? undefined : stale * 1000);
});

/** In seconds. */
test.each<[headers: ReplyHeaders, life: number]>([
  [{}, 120],
  [{ age: "100" }, 20],
  [{ "last-modified": "Mon, 01 Jun 2026 11:00:00 GMT", date }, 360],
  [{ "last-modified": "Mon, 01 Jun 2020 11:00:00 GMT" }, 86_400],
  [{ "last-modified": inAMinute, date }, 0],
  [{ "last-modified": "yesterday" }, 120],
])("a value with %p and no expiry may be used for %p s", (headers, life) => {
  expect(freshnessOf(headers, nowMs, 3).heuristicMs).toBe(life * 1000);
});

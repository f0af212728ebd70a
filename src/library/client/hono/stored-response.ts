import { limits } from "../api/limits.ts";
import { systemClock } from "../clock.ts";
import { warnOnce } from "../warnings.ts";
import { readBody } from "./bodies.ts";
import { isSecretResponseHeader, isTracing } from "./names.ts";
import type { Context } from "./types.ts";

export interface StoredResponse {
  readonly headers: [name: string, value: string, isAppended?: boolean][];
  readonly base64: string;
  readonly storedAtMs: number;
}

/** Leaves room in a cached value for base64 and the headers. */
const MAX_BODY_BYTES = limits.maxBodyBytes / 2;
/** A body that takes longer than this to read counts as a stream, and is not cached. */
const MAX_BODY_MS = 100;
/** These describe one connection, or one visitor's cookies or quota. */
const UNSTORED_HEADER = /^(connection|keep-alive|transfer-encoding|content-length|retry-after|set-cookie)$|rate-?limit/;

/**
 * Copies a response for the cache, without the headers in `before`.
 *
 * @returns undefined if the response must not be shared
 */
export async function toStored(
  response: Response,
  before: Headers,
  vary: readonly string[],
): Promise<StoredResponse | undefined> {
  if (!isShareable(response, vary)) return undefined;
  const headers = ownHeaders(response, before);
  if (headers.some(([name]) => isSecretResponseHeader(name)) || isMarkedPrivate(before, headers)) return undefined;
  // The original body reports a failure to its own reader.
  const body = await readBody(response.clone().body, MAX_BODY_BYTES, MAX_BODY_MS).catch(() => undefined);
  if (body === "too large") warnOnce(`cached() does not store a response above ${MAX_BODY_BYTES / 1024} KiB.`);
  return typeof body === "object" ? { headers, base64: body.toBase64(), storedAtMs: systemClock.wallMs() } : undefined;
}

/** The headers that a route has added to those in `before`, and that are also valid for another request. */
export function ownHeaders(response: Response, before: Headers): StoredResponse["headers"] {
  const headers: StoredResponse["headers"] = [];
  for (const [name, value] of response.headers) {
    const earlier = before.get(name);
    if (earlier === value || UNSTORED_HEADER.test(name) || isTracing(name)) continue;
    const isAppended = earlier !== null && value.startsWith(`${earlier}, `);
    headers.push(isAppended ? [name, value.slice(`${earlier}, `.length), true] : [name, value]);
  }
  return headers;
}

/** Whether earlier middleware has set `Cache-Control: private`, and the route does not override it. */
export function isMarkedPrivate(before: Headers, own: StoredResponse["headers"]): boolean {
  return /private/i.test(before.get("cache-control") ?? "") && !own.some(([name]) => name === "cache-control");
}

export function replay(c: Context, { headers, base64, storedAtMs }: StoredResponse): void {
  const bytes = Uint8Array.fromBase64(base64);
  for (const [name, value, append = false] of headers) c.header(name, value, { append });
  c.header("Age", String(Math.max(0, Math.floor((systemClock.wallMs() - storedAtMs) / 1000))));
  c.res = c.body(bytes, 200);
}

function isShareable({ status, headers }: Response, vary: readonly string[]): boolean {
  const varied: string[] =
    headers
      .get("vary")
      ?.toLowerCase()
      .match(/[^\s,]+/g) ?? [];
  const isPublic =
    status === 200 &&
    !headers.has("set-cookie") &&
    !/private|no-store|no-cache|max-?age=0\b/i.test(headers.get("cache-control") ?? "") &&
    !/event-stream/i.test(headers.get("content-type") ?? "") &&
    !varied.includes("*");
  if (!isPublic) return false;
  // A compressed body depends on the request, even without a Vary header.
  if (headers.has("content-encoding")) varied.push("accept-encoding");
  const missing = varied.find((name) => !vary.some((known) => known.toLowerCase() === name));
  if (missing)
    warnOnce(
      `cached() does not store a response that depends on the header ${JSON.stringify(missing.slice(0, 80))}. Add it to \`vary\`.`,
    );
  return !missing;
}

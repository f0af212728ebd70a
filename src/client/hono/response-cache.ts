import type { Context, Next } from "hono";
import { limits } from "../../kernel/limits.ts";
import { systemClock } from "../clock.ts";
import type { Cluster } from "../cluster.ts";
import { encoder } from "../json.ts";

export interface CachedOptions {
  readonly ttlMs: number;
  /** The request headers that the response depends on. */
  readonly vary?: readonly string[] | undefined;
  /** Replaces the URL. Without `vary` it is the cache key itself, so `cluster.cache(key).delete()` invalidates it. */
  readonly key?: ((c: Context) => string) | undefined;
  /** How long to wait for the cache, or for another request's response, before running the route. Defaults to 2,000. */
  readonly waitMs?: number | undefined;
  /** Receives the failures of the cache, which the request survives. */
  readonly onError?: ((error: unknown, c: Context) => void) | undefined;
}

interface StoredResponse {
  readonly headers: [string, string][];
  readonly base64: string;
  readonly storedAtMs: number;
}

const DEFAULT_WAIT_MS = 2_000;
/** Leaves room in a cached value for base64 and the headers. */
const MAX_BODY_BYTES = limits.maxBodyBytes / 2;
/** A body that takes longer counts as a stream. */
const MAX_BODY_MS = 100;
/** How long requests skip the cache after a response that could not be stored. Otherwise they would take turns. */
const PASS_MS = 1_000;
const BYPASS_HEADERS = ["authorization", "cookie", "range", "upgrade"];
const UNSTORED_HEADER = /^(connection|keep-alive|transfer-encoding|content-length)$/;

export async function serveCached(cluster: Cluster, options: CachedOptions, c: Context, next: Next): Promise<void> {
  const { method, headers } = c.req.raw;
  const isPrivate = BYPASS_HEADERS.some((name) => headers.has(name));
  if (method !== "GET" || isPrivate || /no-store/i.test(headers.get("cache-control") ?? "")) return next();
  const { ttlMs, vary = [], waitMs: timeoutMs = DEFAULT_WAIT_MS } = options;
  const entry = cluster.cache<StoredResponse | null | undefined>(await keyOf(c, options));
  const patience = new AbortController();
  const stopTimer = systemClock.after(timeoutMs, () =>
    patience.abort(new Error(`No response within ${timeoutMs} ms.`)),
  );
  let running: Promise<StoredResponse | undefined> | undefined;
  const load = async (): Promise<StoredResponse | undefined> => {
    patience.signal.throwIfAborted();
    stopTimer();
    const stored = await (running ??= runRoute(c, next, vary));
    if (stored === undefined) await entry.set(null, { ttlMs: Math.min(ttlMs, PASS_MS), timeoutMs });
    return stored;
  };
  try {
    const stored = await entry.getOrLoad(load, { ttlMs, timeoutMs, signal: patience.signal }).finally(stopTimer);
    if (stored && running === undefined) return replay(c, stored);
  } catch (error) {
    await running;
    options.onError?.(error, c);
  }
  await (running ?? next());
}

async function keyOf(c: Context, { key, vary = [] }: CachedOptions): Promise<string> {
  if (key !== undefined && vary.length === 0) return key(c);
  const text = JSON.stringify([key?.(c) ?? c.req.url, vary.map((name) => [name, c.req.header(name)])]);
  return `http:${btoa(binaryText(new Uint8Array(await crypto.subtle.digest("SHA-256", encoder.encode(text)))))}`;
}

/** @returns undefined if the response must not be shared */
async function runRoute(c: Context, next: Next, vary: readonly string[]): Promise<StoredResponse | undefined> {
  // Headers from earlier middleware, such as a request id, belong to this request alone.
  const before = c.newResponse(null).headers;
  await next();
  if (!c.finalized || c.error !== undefined || !isShareable(c.res, vary)) return undefined;
  const headers: [string, string][] = [];
  c.res.headers.forEach((value, name) => {
    if (before.get(name) !== value && !UNSTORED_HEADER.test(name)) headers.push([name, value]);
  });
  // The original body reports a failure to its own reader.
  const body = await readBody(c.res.clone().body).catch(() => undefined);
  return body === undefined ? undefined : { headers, base64: btoa(body), storedAtMs: systemClock.wallMs() };
}

function isShareable({ status, headers }: Response, vary: readonly string[]): boolean {
  const varied: string[] =
    headers
      .get("vary")
      ?.toLowerCase()
      .match(/[^\s,]+/g) ?? [];
  return (
    status === 200 &&
    !headers.has("set-cookie") &&
    !/private|no-store|no-cache|max-?age=0\b/i.test(headers.get("cache-control") ?? "") &&
    !/event-stream/i.test(headers.get("content-type") ?? "") &&
    // A compressed body depends on the request, even without a Vary header.
    [...varied, ...(headers.has("content-encoding") ? ["accept-encoding"] : [])].every(
      (name) => name !== "*" && vary.some((known) => known.toLowerCase() === name),
    )
  );
}

/** @returns one character per byte, or undefined if the body is too large or too slow */
async function readBody(body: ReadableStream<Uint8Array> | null): Promise<string | undefined> {
  if (body === null) return "";
  const reader = body.getReader();
  let stopTimer = (): void => {};
  const late = new Promise<void>((resolve) => (stopTimer = systemClock.after(MAX_BODY_MS, resolve)));
  try {
    for (let text = ""; ;) {
      const chunk = await Promise.race([reader.read(), late]);
      if (chunk?.done === true) return text;
      if (chunk?.value === undefined || text.length + chunk.value.length > MAX_BODY_BYTES) return undefined;
      text += binaryText(chunk.value);
    }
  } finally {
    stopTimer();
    // This promise settles only when the original body has ended too.
    reader.cancel().catch(() => {});
  }
}

function binaryText(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += 8192) text += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return text;
}

function replay(c: Context, { headers, base64, storedAtMs }: StoredResponse): void {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  for (const [name, value] of headers) c.header(name, value);
  c.header("Age", String(Math.max(0, Math.floor((systemClock.wallMs() - storedAtMs) / 1000))));
  c.res = c.body(bytes, 200);
}

import { isJsonType } from "../../../src/api/cache/content.ts";
import { cacheStateOf, sourceOf } from "../../../src/api/cache/words.ts";
import type { CacheApi } from "../../../src/node/server/features/cache/cache-api.ts";

export type CacheHit = Awaited<ReturnType<CacheApi["read"]>>;
export type Written = Awaited<ReturnType<CacheApi["backend"]["write"]>>;

const utf8 = new TextDecoder("utf-8", { ignoreBOM: true });
const encoder = new TextEncoder();
/** Browsers and proxies may store the reply but must revalidate it by ETag, so they never serve a stale value. */
const REVALIDATED = "no-cache";

/** Replies with the value and its metadata as JSON, or with only the value if `raw` is set or it is not JSON. */
export function entryReply(key: string, hit: CacheHit, raw: boolean): Response {
  if (raw || !isJsonType(hit.value.contentType)) return contentReply(hit);
  return new Response(entryText(key, hit), { headers: entryHeaders(hit) });
}

/** The serialized reply to a local cache hit. It is kept because serializing is the most expensive part of a hit. */
export class ReadyReply {
  private init: ResponseInit | undefined;

  constructor(
    readonly text: string,
    /** The value alone. */
    readonly data: string,
    readonly version: string,
  ) {}

  response(): Response {
    return new Response(this.text, (this.init ??= { headers: new Headers(entryHeaders(this)) }));
  }
}

/** The approximate memory overhead of a {@link ReadyReply}. */
const REPLY_BYTES = 512;

/** The reply that {@link rememberReply} has kept for the key, if the cached entry has not changed since. */
export function readyReply({ backend }: CacheApi, key: string): ReadyReply | undefined {
  // The cast is safe: only `rememberReply` calls `remember`.
  return backend.recall(key) as ReadyReply | undefined;
}

/**
 * Prints and keeps the reply for a small JSON value without a TTL.
 *
 * @param hit what `peek` has just returned
 */
export function rememberReply({ backend }: CacheApi, key: string, hit: CacheHit): ReadyReply | undefined {
  if (hit.expiresInMs !== undefined) return undefined;
  const { contentType, body } = hit.value;
  if (contentType !== "application/json" || body.length > MAX_TEXT_BYTES) return undefined;
  const ready = new ReadyReply(entryText(key, hit) as string, utf8.decode(body), hit.version);
  backend.remember(key, ready, ready.text.length + body.length + REPLY_BYTES);
  return ready;
}

function entryHeaders(hit: Pick<CacheHit, "version">): Record<string, string> {
  return { "Content-Type": "application/json", ETag: etagOf(hit), "Cache-Control": REVALIDATED };
}

export function notModified(hit: CacheHit): Response {
  return new Response(null, { status: 304, headers: { ETag: etagOf(hit), "Cache-Control": REVALIDATED } });
}

function etagOf({ version }: Pick<CacheHit, "version">): string {
  return `"${version}"`;
}

/**
 * Prints the reply around the stored bytes, because parsing and reprinting the value would dominate the cost of a hit.
 * A test checks the result against `readEntry.output`.
 */
function entryText(key: string, hit: CacheHit): string | Uint8Array<ArrayBuffer> {
  const { servedBy, lineState, version, expiresInMs } = hit;
  const expiry = expiresInMs === undefined ? "" : `,"expires_in_ms":${Math.ceil(expiresInMs)}`;
  return textAround(
    `{"key":${JSON.stringify(key)},"data":`,
    hit.value.body,
    `,"source":"${sourceOf(servedBy)}","served_by":"${servedBy}","cache_state":"${cacheStateOf(lineState)}",` +
      `"line_state":"${lineState}","version":"${version}"${expiry}}`,
  );
}

const JSON_TYPE = { headers: new Headers({ "Content-Type": "application/json" }) };

/** Like {@link entryText}, for `writeEntry`. @param data the written value as received, if it is echoed */
export function writtenReply(
  key: string,
  { lineState, version }: Written,
  { durability }: ReturnType<CacheApi["confirmed"]>,
  data: Uint8Array | undefined,
): Response {
  const confirmed = durability === undefined ? "" : `,"durability":"${durability}"`;
  const head =
    `{"status":"data updated","key":${JSON.stringify(key)},"cache_state":"${cacheStateOf(lineState)}",` +
    `"version":"${version}"${confirmed}`;
  return new Response(data === undefined ? `${head}}` : textAround(`${head},"new_data":`, data, "}"), JSON_TYPE);
}

/** Up to this size, joining strings is faster than joining bytes. At 20 kB it is three times slower. */
const MAX_TEXT_BYTES = 2048;

function textAround(head: string, value: Uint8Array, tail: string): string | Uint8Array<ArrayBuffer> {
  if (value.length <= MAX_TEXT_BYTES) return head + utf8.decode(value) + tail;
  return Buffer.concat([encoder.encode(head), value, encoder.encode(tail)]);
}

function contentReply(hit: CacheHit): Response {
  const { servedBy, lineState, expiresInMs, value } = hit;
  return new Response(value.body as Uint8Array<ArrayBuffer>, {
    headers: {
      "Content-Type": value.contentType,
      ETag: etagOf(hit),
      "Cache-Control": REVALIDATED,
      "Mufakat-Served-By": servedBy,
      "Mufakat-Line-State": lineState,
      ...(expiresInMs !== undefined && { "Mufakat-Expires-In-Ms": String(Math.ceil(expiresInMs)) }),
      // Cached HTML must not run with this node's origin, which would give it access to the whole API.
      "Content-Security-Policy": "default-src 'none'; sandbox",
      "X-Content-Type-Options": "nosniff",
    },
  });
}

import { JsonText } from "../../../src/api/json-text.ts";
import { limits } from "../../../src/kernel/limits.ts";
import type { TokenShare } from "../../../src/server/access/token-share.ts";
import type { CacheApi } from "../../../src/server/cache/cache-api.ts";
import type { RouteStatistics } from "../../../src/server/telemetry/http-statistics.ts";
import { keptValue } from "../../../src/server/cache/operations.ts";
import { parseTraceparent } from "../../../src/server/telemetry/tracing/trace.ts";
import { countedStatus, type EndpointTools, type HttpEnv, UNRESERVED_REQUESTS } from "../endpoint.ts";
import { bearerToken, countIfInsecure } from "../guard.ts";
import { bodyFields } from "../input.ts";
import { entryHeaders, entryReply, entryText, writtenReply } from "./entry-reply.ts";

type Controls = HttpEnv["Bindings"] | undefined;

/** The router and its error handler, which the fast path falls back on. */
export interface Application {
  fetch(request: Request, controls: Controls): Response | Promise<Response>;
  refuse(error: unknown, endpoint: () => string, traceId?: string): Response;
}

const PREFIX = "/cache/";
const [SLASH, QUESTION_MARK, PERCENT] = [0x2f, 0x3f, 0x25];
/** A UTF-16 unit is at most three bytes of UTF-8, so a key of this length always fits the name limit. */
const PLAIN_KEY_CHARACTERS = 170;
/** A write with any of these headers goes through the router. */
const WRITE_HEADERS = ["if-match", "if-none-match", "cache-control", "idempotency-key"] as const;

/**
 * Serves unconditional reads and writes of one key ahead of the router. Routing and schema validation cost several
 * times as much as the cache access itself.
 */
export class CacheFastPath {
  private readonly reads: RouteStatistics;
  private readonly writes: RouteStatistics;

  constructor(
    private readonly tools: EndpointTools,
    private readonly cache: CacheApi,
    private readonly application: Application,
  ) {
    this.reads = tools.statistics.route("GET", "/cache/:key");
    this.writes = tools.statistics.route("POST", "/cache/:key");
  }

  /** @returns undefined if the request must go through the router */
  answer(request: Request, controls: Controls): Response | Promise<Response> | undefined {
    const { method } = request;
    if (method !== "GET" && method !== "POST") return undefined;
    const key = plainKey(request.url);
    if (key === undefined) return undefined;
    if (this.tools.tracer !== undefined && request.headers.has("traceparent")) return undefined;
    const startMs = performance.now();
    return method === "GET" ? this.read(request, key, startMs) : this.write(request, key, startMs, controls);
  }

  private read(request: Request, key: string, startMs: number): Response | Promise<Response> | undefined {
    const { headers } = request;
    if (headers.has("if-none-match") || headers.has("if-match") || !this.isAllowed(request)) return undefined;
    if (this.tools.access?.admits("cache.read", bearerToken(request), { key }) === false) return undefined;
    const { cache, reads } = this;
    const reply = readyReply(cache, key) ?? this.printed(key);
    if (reply === undefined) return this.isFree ? this.readElsewhere(request, key, startMs) : undefined;
    const durationMs = performance.now() - startMs;
    cache.localHits.observe(durationMs);
    reads.observe(200, durationMs);
    countIfInsecure(this.tools.statistics, request);
    return reply;
  }

  private printed(key: string): Response | undefined {
    const hit = this.cache.peek(key);
    if (hit === undefined) return undefined;
    const isPlain = hit.expiresInMs === undefined && hit.value.contentType === "application/json";
    return isPlain ? printedReply(this.cache, key, hit) : entryReply(key, hit, false);
  }

  private async readElsewhere(request: Request, key: string, startMs: number): Promise<Response> {
    const { cache, reads, tools, application } = this;
    const share = tools.access?.shareOf(bearerToken(request));
    let response: Response;
    countIfInsecure(tools.statistics, request);
    tools.statistics.inFlight++;
    try {
      share?.begin("cache.read");
      response = entryReply(key, await cache.read(key, request.signal), false);
    } catch (error) {
      response = application.refuse(error, () => "GET /cache/:key", traceIdOf(request));
    } finally {
      tools.statistics.inFlight--;
      share?.end();
    }
    reads.observe(countedStatus(response.status, request), performance.now() - startMs);
    return response;
  }

  private write(request: Request, key: string, startMs: number, controls: Controls): Promise<Response> | undefined {
    const { headers } = request;
    const length = Number(headers.get("content-length") ?? 0);
    const isPlain = length > 0 && length <= limits.maxBodyBytes && !WRITE_HEADERS.some((name) => headers.has(name));
    if (!isPlain || !this.isFree || !this.isAllowed(request)) return undefined;
    const { access } = this.tools;
    const share = access?.shareOf(bearerToken(request));
    if (share === undefined && access?.knows(bearerToken(request)) === false) return undefined;
    return this.writeBody(request, key, startMs, controls, share);
  }

  private async writeBody(
    request: Request,
    key: string,
    startMs: number,
    controls: Controls,
    share: TokenShare | undefined,
  ): Promise<Response> {
    const { cache, writes, tools, application } = this;
    let response: Response;
    tools.statistics.inFlight++;
    try {
      share?.begin("cache.write");
      const body = await request.arrayBuffer();
      const data = plainData(new Uint8Array(body));
      // The token is checked after the body, which a client could delay until after a revocation.
      if (data === undefined || tools.access?.admits("cache.write", bearerToken(request), { key }) === false) {
        // The body is consumed, so the router gets a copy of the request. The route records it in the metrics.
        const copy = new Request(request.url, { method: "POST", headers: request.headers, body });
        return await application.fetch(copy, { addressOf: () => controls?.addressOf?.(request) });
      }
      countIfInsecure(tools.statistics, request);
      const asked = cache.backend.write(key, keptValue(data, "application/json"));
      const written = asked instanceof Promise ? await cache.explained(asked) : asked;
      response = writtenReply(key, written, cache.confirmed(), data);
    } catch (error) {
      response = application.refuse(error, () => "POST /cache/:key", traceIdOf(request));
    } finally {
      tools.statistics.inFlight--;
      share?.end();
    }
    writes.observe(response.status, performance.now() - startMs);
    return response;
  }

  private get isFree(): boolean {
    return this.tools.statistics.inFlight < UNRESERVED_REQUESTS;
  }

  private isAllowed(request: Request): boolean {
    try {
      this.tools.guard(request);
      return true;
    } catch {
      return false;
    }
  }
}

function traceIdOf({ headers }: Request): string | undefined {
  return parseTraceparent(headers.get("traceparent"))?.traceId;
}

/** The key of a `/cache/KEY` URL that has no query and no escapes. */
function plainKey(url: string): string | undefined {
  // Skip the scheme; the next slash starts the path.
  const path = url.indexOf("/", 8);
  const start = path + (url.startsWith("/v1/", path) ? 3 : 0) + PREFIX.length;
  if (!url.startsWith(PREFIX, start - PREFIX.length)) return undefined;
  const length = url.length - start;
  if (length === 0 || length > PLAIN_KEY_CHARACTERS) return undefined;
  for (let at = start; at < url.length; at++) {
    const character = url.charCodeAt(at);
    if (character === SLASH || character === QUESTION_MARK || character === PERCENT) return undefined;
  }
  return url.slice(start);
}

/** The raw bytes of `data` in a `{"data":…}` body, or undefined if the body has any other shape. */
function plainData(bytes: Uint8Array): Uint8Array | undefined {
  const { data, ...others } = bodyFields(bytes, { member: "data" });
  return data instanceof JsonText && Object.keys(others).length === 0 ? data.bytes : undefined;
}

type CacheHit = NonNullable<ReturnType<CacheApi["peek"]>>;

interface ReadyReply {
  readonly text: string | Uint8Array<ArrayBuffer>;
  readonly init: ResponseInit;
}

const MAX_VALUE_BYTES = 2_048;
/** Approximate memory overhead of a cached reply. */
const REPLY_BYTES = 512;

/** The cached reply for a local hit, if any. Printing the reply is the most expensive part of a hit. */
function readyReply({ backend }: CacheApi, key: string): Response | undefined {
  // The cast is safe: only `printedReply` calls `remember`.
  const ready = backend.recall(key) as ReadyReply | undefined;
  return ready && new Response(ready.text, ready.init);
}

/** @param hit a JSON value that `peek` has just returned */
function printedReply({ backend }: CacheApi, key: string, hit: CacheHit): Response {
  const text = entryText(key, hit);
  const init = { headers: new Headers(entryHeaders(hit)) };
  if (hit.value.body.length <= MAX_VALUE_BYTES) backend.remember(key, { text, init }, text.length + REPLY_BYTES);
  return new Response(text, init);
}

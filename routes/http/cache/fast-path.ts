import { JsonText } from "../../../src/api/json-text.ts";
import { isSqsRequest } from "../../../src/api/sqs/replies.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { CacheApi } from "../../../src/node/server/features/cache/cache-api.ts";
import { keptValue } from "../../../src/node/server/features/cache/operations.ts";
import type { Run } from "../../../src/node/server/plumbing/handlers/handler.ts";
import type { Dispatcher } from "../../../src/node/server/plumbing/dispatch/dispatcher.ts";
import type { RawInput } from "../../../src/node/server/plumbing/dispatch/validate.ts";
import { type HttpEndpoint, HttpExchange } from "../exchange.ts";
import { bearerToken, hasTls } from "../guard.ts";
import { addAll, bodyFields } from "../input.ts";
import { prefersMinimal } from "../prefer.ts";
import type { Controls } from "../route.ts";
import { type CacheHit, entryReply, readyReply, rememberReply, type Written, writtenReply } from "./entry-reply.ts";

const PREFIX = "/cache/";
const DATA = { member: "data" };
const SLASH = 0x2f;
const QUESTION_MARK = 0x3f;
const PERCENT = 0x25;
/** A UTF-16 unit is at most three bytes of UTF-8, so a key of this length always fits the name limit. */
const PLAIN_KEY_CHARACTERS = 170;
/** A write with any of these headers goes through the router. */
const WRITE_HEADERS = ["if-match", "if-none-match", "cache-control", "idempotency-key"] as const;

/**
 * Serves unconditional reads and writes of one key ahead of the router. Routing and schema validation cost several
 * times as much as the cache access itself. The fast path refuses nothing: it leaves every request that might be
 * refused to the router.
 */
export class CacheFastPath {
  private readonly dispatcher: Dispatcher;

  constructor(
    private readonly cache: CacheApi,
    private readonly reads: HttpEndpoint,
    private readonly writes: HttpEndpoint,
  ) {
    this.dispatcher = reads.front.dispatcher;
  }

  /** @returns undefined if the request must go through the router */
  answer(request: Request, controls: Controls): Response | Promise<Response> | undefined {
    const { method } = request;
    if (method !== "GET" && method !== "POST") return undefined;
    const key = plainKey(request.url);
    if (key === undefined || isSqsRequest(request)) return undefined;
    if (this.dispatcher.isTracing && request.headers.has("traceparent")) return undefined;
    return method === "GET" ? this.read(request, controls, key) : this.write(request, controls, key);
  }

  private read(request: Request, controls: Controls, key: string): Response | Promise<Response> | undefined {
    const { cache, dispatcher, reads } = this;
    const { headers } = request;
    const startMs = performance.now();
    if (headers.has("if-none-match") || headers.has("if-match") || !this.isAllowed(request)) return undefined;
    const token = bearerToken(request);
    if (dispatcher.access?.admits(reads.operation, token, { key }) === false) return undefined;
    const reply = this.localHit(key);
    if (reply === undefined) return dispatcher.dispatch(new MissedRead(reads, request, controls, cache, key));
    const durationMs = performance.now() - startMs;
    cache.localHits.observe(durationMs);
    dispatcher.countShortcut(reads, token !== undefined, hasTls(request), durationMs);
    return reply;
  }

  private localHit(key: string): Response | undefined {
    const { cache } = this;
    const ready = readyReply(cache, key);
    if (ready !== undefined) return ready.response();
    const hit = cache.peek(key);
    return hit && (rememberReply(cache, key, hit)?.response() ?? entryReply(key, hit, false));
  }

  private write(request: Request, controls: Controls, key: string): Promise<Response> | undefined {
    const { cache, dispatcher, writes } = this;
    const { headers } = request;
    const length = Number(headers.get("content-length") ?? 0);
    const isPlain = length > 0 && length <= limits.maxBodyBytes && !WRITE_HEADERS.some((name) => headers.has(name));
    if (!isPlain || !this.isAllowed(request)) return undefined;
    if (dispatcher.access?.admits(writes.operation, bearerToken(request)) === false) return undefined;
    return dispatcher.dispatch(new PlainWrite(writes, request, controls, cache, key));
  }

  private isAllowed(request: Request): boolean {
    try {
      this.reads.front.guard(request);
      return true;
    } catch {
      return false;
    }
  }
}

/** A fast-path request that cannot be answered synchronously. It goes through the dispatcher, whose limits apply. */
class Shortcut extends HttpExchange {
  isShortcut = true;

  constructor(
    endpoint: HttpEndpoint,
    request: Request,
    controls: Controls,
    protected readonly cache: CacheApi,
    protected readonly key: string,
  ) {
    super(endpoint, request, PREFIX, controls);
  }

  /** The fast path has checked the origin. */
  override screen(): void {}
}

/** An authorized read of a key that this node has no copy of. */
class MissedRead extends Shortcut {
  override read(): RawInput {
    return (this.validInput = { key: this.key });
  }

  override execute(): Promise<CacheHit> {
    return this.cache.read(this.key, this.signal);
  }

  override succeed(hit: unknown): Response {
    return entryReply(this.key, hit as CacheHit, false);
  }
}

/**
 * A write that skips schema validation if it is authorized and its body is only `{"data":…}`. Otherwise it is validated
 * and run like any other request.
 */
class PlainWrite extends Shortcut {
  private data: Uint8Array | undefined;

  override read(): Promise<RawInput> {
    return this.body().then((body) => this.parse(body));
  }

  override execute(input: unknown, run: Run): unknown {
    const { cache, key, data } = this;
    if (data === undefined) return super.execute(input, run);
    const written = cache.backend.write(key, keptValue(data, "application/json"), { sender: this.sender });
    return written instanceof Promise ? cache.explained(written) : written;
  }

  override succeed(output: unknown): Response {
    const { cache, key, data } = this;
    if (data === undefined) return super.succeed(output);
    return writtenReply(key, output as Written, cache.confirmed(), prefersMinimal(this.request) ? undefined : data);
  }

  private parse(body: Uint8Array): RawInput {
    const { operation, front } = this.endpoint;
    const fields = bodyFields(body, DATA);
    const { data } = fields;
    const input = { key: this.key };
    // The token is checked again here, because a client could delay its body until after the token was revoked.
    const isPlain = data instanceof JsonText && Object.keys(fields).length === 1;
    this.isShortcut = isPlain && front.dispatcher.access?.allows(operation, this.requester?.rights, input) !== false;
    if (!isPlain || !this.isShortcut) return addAll(input, fields);
    this.data = data.bytes;
    return (this.validInput = input);
  }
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

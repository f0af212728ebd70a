import { Agent as HttpAgent, request as httpRequest } from "node:http";
import { Agent as HttpsAgent, request as httpsRequest } from "node:https";
import { CacheError } from "../../engine/cache/cache-backend.ts";
import { type CacheStore, type NoValue, RefusedError, type StoredValue } from "../../engine/cache/cache-store.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { TextError } from "../../../api/text/decode.ts";
import { readJson } from "../../../api/text/json.ts";
import { nodeLimits } from "../../limits.ts";
import { decoded } from "./content-codings.ts";
import { type Freshness, freshnessOf, type ReplyHeaders } from "./freshness.ts";

export interface UrlOriginOptions {
  /** The percent-encoded key replaces `{key}`, or is appended as a path segment if there is no placeholder. */
  readonly url: string;
  /** The timeout for the whole reply, including its body. */
  readonly timeoutMs: number;
  /** Default `stale-if-error` period for replies that specify none. */
  readonly staleMs?: number | undefined;
  /** Default lifetime of a 404 or 410 that specifies none. */
  readonly absentMs?: number | undefined;
}

interface Reply {
  readonly status: number;
  readonly headers: ReplyHeaders;
  readonly body: Uint8Array;
}

const PLACE = "{key}";
/** Maximum concurrent requests to the origin. Further requests are queued. */
const MAX_SOCKETS = 64;
const HEADERS = { accept: "application/json, */*;q=0.5", "accept-encoding": "identity" };
/** Error codes for a connection closed by the peer. */
const CLOSED: ReadonlySet<string | undefined> = new Set(["ECONNRESET", "EPIPE"]);
/** `application/json`, `text/json`, `application/problem+json`. */
const jsonType = /^[\w.-]+\/(?:[\w.-]+\+)?json\s*(?:;|$)/i;

/**
 * A read-only HTTP origin. Each reply is cached for as long as its headers allow.
 *
 * It uses `node:http` because Bun's `fetch` sends even loopback requests through `HTTP_PROXY`.
 */
export class UrlOrigin implements CacheStore {
  readonly servedBy = "origin";
  private readonly pattern: string;
  private readonly agent: HttpAgent;
  private readonly request: typeof httpRequest;

  constructor(private readonly options: UrlOriginOptions) {
    const { url } = options;
    this.pattern = url.includes(PLACE) ? url : `${url.replace(/\/$/, "")}/${PLACE}`;
    const pool = { keepAlive: true, maxSockets: MAX_SOCKETS };
    const isSecure = /^\s*https:/i.test(url);
    this.agent = isSecure ? new HttpsAgent(pool) : new HttpAgent(pool);
    this.request = isSecure ? httpsRequest : httpRequest;
  }

  async load(key: string): Promise<StoredValue | NoValue | undefined> {
    // Dot segments would escape the configured path.
    if (key === "." || key === "..") return undefined;
    // Use a replacer function, so that `$&` in a key is not a substitution pattern.
    const url = this.pattern.replaceAll(PLACE, () => encodeURIComponent(key));
    const startMs = performance.now();
    const reply = await this.get(url);
    const freshness = freshnessOf(reply.headers, Date.now(), performance.now() - startMs);
    const { status } = reply;
    if (status === 404 || status === 410) return this.cachedMiss(freshness);
    // 203 is a 200 that a proxy has transformed.
    if (status !== 200 && status !== 203) throw failure(status);
    const value = await valueOf(reply);
    const { lifeMs = freshness.heuristicMs, staleMs = this.options.staleMs ?? 0 } = freshness;
    return { value, version: undefined, expiresInMs: lifeMs, staleMs };
  }

  close(): void {
    this.agent.destroy();
  }

  private cachedMiss({ lifeMs = this.options.absentMs ?? 0 }: Freshness): NoValue | undefined {
    return lifeMs === 0 ? undefined : { absentMs: Math.min(lifeMs, nodeLimits.maxAbsentTtlMs) };
  }

  private get(url: string): Promise<Reply> {
    const { promise, resolve, reject } = Promise.withResolvers<Reply>();
    const { timeoutMs } = this.options;
    let request: ReturnType<typeof httpRequest> | undefined;
    const cut = (reason: string): void => {
      reject(unavailable(reason));
      request?.destroy();
    };
    const send = (agent: HttpAgent | false): void => {
      const sent = (request = this.request(url, {
        agent,
        headers: HEADERS,
      }));
      let state: "requested" | "answered" | "done" = "requested";
      const brokenOff = (): void => {
        if (state !== "done") cut("closed the connection mid-reply");
      };
      sent.on("response", (response) => {
        state = "answered";
        const chunks: Buffer[] = [];
        let size = 0;
        response.on("data", (chunk: Buffer) => {
          chunks.push(chunk);
          size += chunk.length;
          if (size > limits.maxBodyBytes) cut(tooLong());
        });
        response.on("end", () => {
          if (!response.complete) return;
          state = "done";
          const { statusCode: status = 0, headers } = response;
          resolve({ status, headers, body: new Uint8Array(Buffer.concat(chunks)) });
        });
        response.on("close", brokenOff);
        response.on("error", brokenOff);
      });
      sent.on("error", ({ message, code }: NodeJS.ErrnoException) => {
        // The origin may close an idle connection while a request is in flight. Retry outside the pool, which may hold
        // more dead connections.
        if (state === "requested" && sent.reusedSocket && CLOSED.has(code)) send(false);
        else cut(`does not answer (${message})`);
      });
      sent.end();
    };
    const timer = setTimeout(() => cut(`did not answer within ${timeoutMs} ms`), timeoutMs);
    send(this.agent);
    return promise.finally(() => clearTimeout(timer));
  }
}

/** @throws {CacheError} if the body does not match its headers */
async function valueOf({ headers, body }: Reply): Promise<StoredValue["value"]> {
  const contentType = String(headers["content-type"] ?? "application/octet-stream");
  if (contentType.length > nodeLimits.maxContentTypeBytes) throw unavailable("sent a content type that is too long");
  const encoding = String(headers["content-encoding"] ?? "");
  const bytes = await decoded(body, encoding, limits.maxBodyBytes).catch((error: unknown) => {
    const isTooLong = error instanceof RangeError || (error as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE";
    throw unavailable(isTooLong ? tooLong() : `sent invalid ${encoding} data`);
  });
  if (bytes === undefined) throw unavailable(`used the unsupported content coding ${encoding.slice(0, 64)}`);
  if (!jsonType.test(contentType)) return { body: bytes, contentType };
  try {
    // Copy the body without its byte order mark.
    return { body: readJson(bytes).bytes.slice(), contentType };
  } catch (error) {
    if (error instanceof TextError) throw unavailable(`answered with a body that ${error.message}`);
    throw error;
  }
}

/** Client errors that are transient, like server errors: request timeout and too many requests. */
const TRANSIENT: ReadonlySet<number> = new Set([408, 429]);

function failure(status: number): CacheError {
  const message = sentence(`answered ${status}`);
  const isRefusal = status < 500 && !TRANSIENT.has(status);
  return isRefusal ? new RefusedError(message) : new CacheError("store_unavailable", undefined, message);
}

function tooLong(): string {
  return `answered with more than ${limits.maxBodyBytes} bytes`;
}

function unavailable(reason: string): CacheError {
  return new CacheError("store_unavailable", undefined, sentence(reason));
}

/** Builds the error message for a client. It omits the origin's address, which clients must not see. */
function sentence(reason: string): string {
  return `The cache origin ${reason}.`;
}

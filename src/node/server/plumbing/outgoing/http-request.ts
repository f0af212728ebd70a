import { lookup } from "node:dns";
import {
  type Agent,
  type ClientRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  request as send,
} from "node:http";
import { request as sendSecurely, type RequestOptions } from "node:https";
import { isIP, type LookupFunction } from "node:net";
import { concernsTls, openingFailure } from "../../../../library/client/fetch-once.ts";
import { parseExactly } from "../../../../api/text/exact-json.ts";
import { nodeLimits } from "../../../limits.ts";
import type { Credentials } from "./credentials.ts";
import { version } from "../base/version.ts";

/** A node's response. `body` is undefined if it is not JSON. */
export interface HttpAnswer {
  readonly status: number;
  readonly body: unknown;
  /** The unparsed body. */
  readonly text?: string;
}

/** Runs a request against a member's client port, at the URL and with the CA that this node's TLS settings imply. */
export type DialMember = <Answer>(
  plainUrl: string,
  attempt: (url: string, ca: string | undefined) => Promise<Answer>,
) => Promise<Answer>;

export const dialPlainly: DialMember = (url, attempt) => attempt(url, undefined);

/** Asks a node to pass a request on to the named member. */
export const RELAY_HEADER = "mufakat-relay-to";

interface Dialing extends Credentials {
  /** The member to which the node should pass the request on. */
  readonly relayTo?: string | undefined;
  /** By default each request has its own connection, so a node that is down gives a definite failure. */
  readonly agent?: Agent;
  /** Dials this address instead of resolving the URL's host. The certificate must still name that host. */
  readonly ip?: string | undefined;
  /** False accepts any certificate. Never combine it with a token. */
  readonly rejectUnauthorized?: boolean;
}

/** A node never sends a longer reply. */
const MAX_REPLY_BYTES = 16 * 1024 * 1024;

let localhostAnswer: Parameters<Parameters<LookupFunction>[2]> | undefined;

/**
 * Resolves `localhost` only once, and caches the answer. A few hanging lookups of advertised names can occupy all
 * threads of the system's resolver, which would also block requests to a port that is forwarded to `localhost`.
 */
const lookUpLocalhost: LookupFunction = (host, options, done) => {
  const known = localhostAnswer;
  if (known !== undefined) return queueMicrotask(() => done(...known));
  lookup(host, options, (error, address, family) => {
    if (!error) localhostAnswer = [null, address, family];
    done(error, address, family);
  });
};

function resolveTo(address: string): LookupFunction {
  const family = isIP(address);
  return (_host, { all }, done) =>
    queueMicrotask(() => done(null, all === true ? [{ address, family }] : address, family));
}

/**
 * Starts every HTTP request that this program sends to a node. Uses `node:http` because Bun's `fetch` sends even
 * loopback requests through `HTTP_PROXY`.
 */
function startRequest(
  url: string,
  { token, relayTo, ip, ...options }: Dialing & Pick<RequestOptions, "method">,
  headers: Record<string, string> = {},
): ClientRequest {
  const own = { "user-agent": `mufakat/${version}`, ...(token !== undefined && { authorization: `Bearer ${token}` }) };
  return (url.startsWith("https:") ? sendSecurely : send)(url, {
    agent: false,
    // A trusted certificate need not be a root: a company's chain usually ends with an intermediate.
    allowPartialTrustChain: true,
    ...(/^https?:\/\/localhost(:\d+)?\//.test(url) && { lookup: lookUpLocalhost }),
    ...(ip !== undefined && { lookup: resolveTo(ip) }),
    ...options,
    headers: { ...own, ...(relayTo !== undefined && { [RELAY_HEADER]: relayTo }), ...headers },
  });
}

/**
 * The part of `fetch` that the client library uses. Aborting closes the connection, which tells the node that the
 * client has stopped waiting.
 *
 * @param init its body must be bytes, and its headers a plain object
 * @throws {Error} with the system's error code if the connection fails
 */
export async function directFetch(url: string, init: RequestInit, dialing: Dialing = {}): Promise<Response> {
  const { method, signal } = init;
  signal?.throwIfAborted();
  const body = (init.body ?? undefined) as Uint8Array | undefined;
  const length = body === undefined ? {} : { "content-length": String(body.length) };
  const headers = { accept: "application/json", ...length, ...(init.headers as Record<string, string>) };
  const request = startRequest(url, { ...dialing, method }, headers);
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  // Reject explicitly: destroying a request that has not connected yet may emit no error.
  const cut = (error: unknown): void => {
    reject(error);
    request.destroy();
  };
  const chunks: Uint8Array[] = [];
  let size = 0;
  request.on("error", reject).on("response", (response) => {
    response.on("data", (chunk: Uint8Array) => {
      chunks.push(chunk);
      size += chunk.length;
      if (size > MAX_REPLY_BYTES) cut(new Error("the reply is too long"));
    });
    response.on("end", () => resolve(response)).on("error", reject);
  });
  const aborted = (): void => cut(signal?.reason);
  signal?.addEventListener("abort", aborted);
  request.end(body);
  const reply = await promise.finally(() => signal?.removeEventListener("abort", aborted));
  return new Response(size === 0 ? null : Buffer.concat(chunks), {
    status: reply.statusCode ?? 0,
    headers: reply.headers as Record<string, string>,
  });
}

/**
 * Sends one plain request, for probes and for callers that need the HTTP status.
 *
 * @throws {Error} if the connection fails, or after `timeoutMs`
 */
export async function httpRequest(
  method: "GET" | "POST" | "PUT" | "DELETE",
  url: string,
  {
    timeoutMs,
    body,
    ...dialing
  }: Dialing & { readonly timeoutMs: number; readonly body?: Uint8Array<ArrayBuffer> | undefined },
): Promise<HttpAnswer> {
  const deadline = new AbortController();
  const timer = setTimeout(() => deadline.abort(new Error(`no answer within ${timeoutMs} ms`)), timeoutMs);
  const content = body === undefined ? {} : { body, headers: { "content-type": "application/json" } };
  try {
    const response = await directFetch(url, { method, signal: deadline.signal, ...content }, dialing);
    const text = await response.text();
    return { status: response.status, body: parseJson(text), text };
  } finally {
    clearTimeout(timer);
  }
}

/** Sends one GET request with {@link httpRequest}. */
export function httpGet(url: string, timeoutMs: number): Promise<HttpAnswer> {
  return httpRequest("GET", url, { timeoutMs });
}

/** Explains a first request's failure, without a full stop, if a certificate or the scheme may be the cause. */
export function tlsFault(url: string, error: unknown): string | undefined {
  return concernsTls(url, error) ? openingFailure(url, error).message.slice(0, -1) : undefined;
}

function parseJson(text: string): unknown {
  try {
    return parseExactly(text);
  } catch {
    return undefined;
  }
}

/** A node never sends a longer error body. */
const MAX_REFUSAL_CHARACTERS = 65_536;

/** The reply to {@link httpDownload} had another status than 200. */
export class RefusedDownload extends Error {
  override name = "RefusedDownload";

  constructor(readonly answer: HttpAnswer) {
    super(`answered ${answer.status}`);
  }
}

/**
 * Streams a large GET response, no faster than it is consumed. A truncated response may look complete.
 *
 * @param begun is called with the headers of a successful reply
 * @throws {RefusedDownload}
 * @throws {Error} if the connection fails, or if the consumer waits `silenceMs` for data
 */
export async function* httpDownload(
  url: string,
  credentials: Credentials,
  silenceMs: number,
  begun?: (headers: IncomingHttpHeaders) => void,
): AsyncGenerator<Uint8Array, void> {
  const request = startRequest(url, { ...credentials, method: "GET" });
  // A node can take minutes to prepare a backup. Without TCP keepalive probes, a NAT would forget the connection
  // meanwhile.
  request.setSocketKeepAlive(true, nodeLimits.tcpKeepAliveMs);
  const soon = <Value>(awaited: Promise<Value>): Promise<Value> => {
    const { promise, resolve, reject } = Promise.withResolvers<Value>();
    const timer = setTimeout(() => reject(new Error(`no data received for ${silenceMs / 1000} s`)), silenceMs);
    awaited.then(resolve, reject);
    return promise.finally(() => clearTimeout(timer));
  };
  try {
    const response = await soon(
      new Promise<IncomingMessage>((resolve, reject) => request.on("response", resolve).on("error", reject).end()),
    );
    const { statusCode: status = 0 } = response;
    if (status !== 200) throw new RefusedDownload({ status, body: await soon(refusalOf(response)) });
    begun?.(response.headers);
    const chunks: AsyncIterator<Uint8Array, void> = response[Symbol.asyncIterator]();
    for (let next = await soon(chunks.next()); next.done !== true; next = await soon(chunks.next())) yield next.value;
  } finally {
    request.destroy();
  }
}

async function refusalOf(response: IncomingMessage): Promise<unknown> {
  let text = "";
  for await (const chunk of response.setEncoding("utf8")) {
    text += chunk as string;
    if (text.length > MAX_REFUSAL_CHARACTERS) break;
  }
  return parseJson(text);
}

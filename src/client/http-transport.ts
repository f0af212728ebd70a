import { limits } from "./api/limits.ts";
import type { Clock } from "./clock.ts";
import { connectionError, messageOf, MufakatError, type Refusal, refusalError } from "./errors.ts";
import { encoder, keepJson, printJson } from "./json.ts";
import { routes } from "./operations.ts";
import type { Attempt, ClusterView, Transport } from "./transport.ts";

export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

interface HttpOptions {
  readonly clock: Clock;
  readonly fetch?: Fetch | undefined;
  readonly token?: string | undefined;
}

type HttpCall = Pick<Attempt, "route" | "input" | "idempotencyKey" | "traceparent" | "tracestate">;

/** HTTP announces no leader changes, so a link in use asks again this often. */
const VIEW_MS = 10_000;
/** Many holders may ask for a view in the same second. */
const MIN_VIEW_MS = 900;

/** Sends each attempt as one HTTP request. */
export function httpTransport(options: HttpOptions): Transport {
  const { clock } = options;
  return async (url, { signal, onView }) => {
    const closing = new AbortController();
    let viewedAtMs = clock.monotonicMs();
    const refresh = (maxAgeMs: number = MIN_VIEW_MS): void => {
      if (clock.monotonicMs() - viewedAtMs < maxAgeMs) return;
      viewedAtMs = clock.monotonicMs();
      // The old view stays good enough, because any node accepts any request.
      readView(url, options, closing.signal).then(onView, () => {});
    };
    return {
      view: await readView(url, options, signal),
      refresh,
      send(attempt) {
        refresh(VIEW_MS);
        const withdrawal = new AbortController();
        exchange(url, attempt, options, withdrawal.signal).then(attempt.resolve, attempt.reject);
        return () => withdrawal.abort();
      },
      close: () => closing.abort(),
    };
  };
}

async function readView(url: string, options: HttpOptions, signal: AbortSignal): Promise<ClusterView> {
  const read = (detail: string | undefined): Promise<unknown> => {
    const call = { route: routes["cluster.status"], input: { consistency: "local", detail } };
    return exchange(url, call, options, signal, openingFailure);
  };
  const view = (await read("all").catch((error: MufakatError) => {
    if (error.code !== "bad_request") throw error;
    // Release 0.2.0 knows only `full`, which adds the TLS port. Releases without TLS refuse any `detail`.
    return read(url.startsWith("https:") ? "full" : undefined);
  })) as ClusterView;
  if (Array.isArray(view.members) && Array.isArray(view.groups)) return view;
  throw foreignReply(url, 200);
}

async function exchange(
  url: string,
  call: HttpCall,
  options: HttpOptions,
  signal: AbortSignal,
  classify: typeof fetchFailure = fetchFailure,
): Promise<unknown> {
  const { target, ...request } = requestOf(call, options.token);
  let response: Response;
  let bytes: Uint8Array;
  try {
    response = await (options.fetch ?? fetch)(url + target, { ...request, signal, redirect: "manual" });
    bytes = new Uint8Array(await response.arrayBuffer());
  } catch (error) {
    throw classify(url, error);
  }
  const { status, headers } = response;
  if (headers.has("mufakat-served-by")) return contentOutput(call.input["key"], headers, bytes);
  const output = parseObject(bytes);
  if (status !== 200 || output === undefined) throw replyFailure(url, response, bytes);
  if (call.route.returns !== undefined) keepJson(output, bytes, call.route.returns);
  return output;
}

/** Classifies an error that `fetch` threw. */
export function fetchFailure(url: string, error: unknown): MufakatError {
  const text = errorText(error);
  // In these cases the request was never sent.
  const why = /connection ?refused|ECONNREFUSED/i.test(text) ? "connection refused" : certificateFault(text);
  return connectionError(url, why ?? messageOf((error as Error).cause ?? error), why ? "definite" : "unknown");
}

/** Classifies the failure of a first request. Waiting does not cure a wrong certificate or scheme. */
export function openingFailure(url: string, error: unknown): MufakatError {
  const text = errorText(error);
  const why = /WRONG_VERSION|EPROTO|InvalidContentType/.test(text)
    ? "this port has no TLS; use http://, or the node's TLS port"
    : certificateFault(text);
  if (why) return new MufakatError("no_connection", `${url} failed the TLS handshake: ${why}.`, { url });
  return url.startsWith("http:") && /ECONNRESET|UND_ERR_SOCKET/.test(text)
    ? connectionError(url, "it closed the connection; if it requires TLS, use https://", "definite")
    : fetchFailure(url, error);
}

/** Matches the codes of Node and Bun, and the messages of Deno. */
function certificateFault(text: string): string | undefined {
  if (/CERT_ALTNAME|not valid for name/.test(text)) {
    return 'its certificate lacks this host name; add it with "mufakat certs renew --names"';
  }
  if (/CERT_HAS_EXPIRED|CERT_NOT_YET|certificate expired/.test(text)) {
    return "its certificate has expired or is not valid yet; renew it, or correct this machine's clock";
  }
  return /UNABLE_TO_(VERIFY|GET_ISSUER)|SELF_SIGNED_CERT|CERT_SIGNATURE|invalid peer certificate/.test(text)
    ? "its certificate is not trusted; name the cluster's ca.pem in NODE_EXTRA_CA_CERTS (Deno: DENO_CERT; CLI: --ca)"
    : undefined;
}

/** Classifies a response that has no output. */
export function replyFailure(url: string, { status, headers }: Response, bytes: Uint8Array): MufakatError {
  const error = parseObject(bytes)?.error;
  if (typeof error?.code !== "string" || typeof error.message !== "string") return foreignReply(url, status);
  return refusalError(url, status, { ...error, retry: headers.has("retry-after") });
}

function requestOf({ route, input, idempotencyKey, traceparent, tracestate }: HttpCall, token: string | undefined) {
  const { method } = route;
  const fields = { ...input };
  const take = (name: string): unknown => {
    fields[name] = undefined;
    return input[name];
  };
  const path = route.path.replace(/\{(\w+)\}/g, (_, name: string) => pathSegment(name, take(name)));
  const headers: Record<string, string> = {};
  if (token !== undefined) headers["authorization"] = `Bearer ${token}`;
  if (idempotencyKey !== undefined) headers["idempotency-key"] = idempotencyKey;
  if (traceparent !== undefined) headers["traceparent"] = traceparent;
  if (tracestate !== undefined) headers["tracestate"] = tracestate;
  const hasQuery = route.body !== undefined || method === "GET" || method === "DELETE";
  let body: Uint8Array<ArrayBuffer> | null = null;
  if (route.body === "content") {
    const { type, base64 } = take("content") as { type: string; base64: string };
    headers["content-type"] = type;
    body = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  } else if (route.body !== undefined || !hasQuery) {
    headers["content-type"] = "application/json";
    body = encoder.encode(
      route.body === undefined ? printJson(fields, route.sends) : printJson(take(route.body), true),
    );
  }
  // A node may close the connection instead of reading such a body, which would leave the outcome unknown.
  if (body !== null && body.length > limits.maxBodyBytes) throw tooLarge();
  const given = hasQuery ? Object.entries(fields).filter(([, value]) => value !== undefined && value !== null) : [];
  const query = given.map(([name, value]) => `${escape(name, name)}=${escape(name, value)}`).join("&");
  return { target: query === "" ? path : `${path}?${query}`, method, headers, body };
}

export function tooLarge(): MufakatError {
  const message = `The body is too large: the limit is ${limits.maxBodyBytes} bytes.`;
  return new MufakatError("too_large", message, { details: { max_bytes: limits.maxBodyBytes } });
}

/** Refuses `.` and `..`. URLs drop them even if they are escaped, so the request would reach another route. */
function pathSegment(name: string, value: unknown): string {
  const segment = typeof value === "string" || typeof value === "number" ? escape(name, value) : "";
  // An escaped byte takes three characters. The node checks the exact length, unless the URL is too long for it.
  if (!/^\.{0,2}$/.test(segment) && segment.length <= 4 * limits.maxNameBytes) return segment;
  throw new MufakatError(
    "bad_request",
    `${name}: must be text of 1 to ${limits.maxNameBytes} bytes, and not "." or ".."`,
  );
}

function escape(name: string, value: unknown): string {
  try {
    return encodeURIComponent(value as string);
  } catch {
    throw new MufakatError("bad_request", `${name}: must be well-formed Unicode text`);
  }
}

function parseObject(bytes: Uint8Array): { readonly error?: Refusal } | undefined {
  try {
    const value: unknown = JSON.parse(new TextDecoder().decode(bytes));
    return typeof value === "object" && value !== null ? value : undefined;
  } catch {
    return undefined;
  }
}

/** HTTP returns a cached value that is not JSON as the bare body, with its metadata in headers. */
function contentOutput(key: unknown, headers: Headers, bytes: Uint8Array): object {
  const [servedBy, state, expiry] = ["served-by", "line-state", "expires-in-ms"].map((name) =>
    headers.get(`mufakat-${name}`),
  );
  const base64 = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  return {
    key,
    content: { type: headers.get("content-type"), base64 },
    source: servedBy === "store" || servedBy === "origin" ? "database (cached for future)" : "cache (LRU)",
    served_by: servedBy,
    cache_state: state === "E" ? "S" : state,
    line_state: state,
    version: headers.get("etag")?.split('"')[1],
    ...(expiry !== null && { expires_in_ms: Number(expiry) }),
  };
}

/** A proxy may send its own error page after it has forwarded the request. */
function foreignReply(url: string, status: number): MufakatError {
  const message = `${url} answered ${status}, but is not a compatible mufakat node.`;
  return new MufakatError("bad_reply", message, { url, outcome: "unknown", retryable: status >= 500 });
}

/**
 * Joins the codes and messages of an error and its causes, which each runtime fills differently.
 * It leaves out URLs. Otherwise a lock's name could make a lost reply look like a refused connection.
 */
function errorText(error: unknown): string {
  const { code = "", message = "", cause } = (error ?? {}) as { code?: string; message?: string; cause?: unknown };
  return `${code} ${message} ${cause ? errorText(cause) : ""}`.replace(/https?:\S+/g, "");
}

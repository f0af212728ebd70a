import { cacheStateOf, type LineState, type ServedBy, sourceOf } from "../../api/cache/words.ts";
import { type JsonPlaces, JsonSplit } from "../../api/text/json-split.ts";
import { limits } from "./api/limits.ts";
import type { Clock } from "./clock.ts";
import { MufakatError, type Refusal, refusalError, unsupportedError } from "./errors.ts";
import { type Effect, fetchFailure, fetchOnce, openingFailure } from "./fetch-once.ts";
import { encoder, parseReplyJson, printJson } from "./json.ts";
import { routes } from "./operations.ts";
import type { Fetch } from "./runtime.ts";
import type { Attempt, ClusterView, Route, Transport } from "./transport.ts";

interface HttpOptions {
  readonly clock: Clock;
  readonly fetch?: Fetch | undefined;
  readonly token?: string | undefined;
  /**
   * Cluster views (members and leaders) shared by short-lived clients. While a node keeps answering, a new client can
   * skip its status request.
   */
  readonly views?: RecentViews | undefined;
}

/** The latest cluster view from each node, by the node's URL. */
export type RecentViews = Map<string, { readonly view: ClusterView; readonly atMs: number }>;

type HttpCall = Pick<Attempt, "route" | "input" | "idempotencyKey" | "traceparent" | "tracestate">;

/** Over HTTP, nodes cannot announce leader changes, so a link that is in use fetches the cluster view this often. */
const VIEW_MS = 10_000;
/** The minimum interval between view requests, because many lock holders may call `refresh` in the same second. */
const MIN_VIEW_MS = 900;

/** Sends each attempt as one HTTP request. */
export function httpTransport(options: HttpOptions): Transport {
  const { clock, views } = options;
  return async (url, { signal, onView, onBroken }) => {
    const closing = new AbortController();
    let viewedAtMs = clock.monotonicMs();
    const refresh = (maxAgeMs: number = MIN_VIEW_MS): void => {
      if (clock.monotonicMs() - viewedAtMs < maxAgeMs) return;
      viewedAtMs = clock.monotonicMs();
      // A failure can be ignored. An outdated view still works, because any node accepts any request.
      readView(url, options, closing.signal).then(onView, ({ code }: MufakatError) => {
        // An idle lock holder has no other way to learn that its token is refused. A refresh from `send` need not
        // report it, because that request gets its own refusal.
        if (code === "unauthorized" && maxAgeMs < VIEW_MS) onBroken(code);
      });
    };
    let known = views?.get(url);
    if (known === undefined || viewedAtMs - known.atMs >= VIEW_MS) {
      known = { view: await readView(url, options, signal), atMs: viewedAtMs };
      views?.set(url, known);
    }
    return {
      view: known.view,
      refresh,
      send(attempt) {
        refresh(VIEW_MS);
        const withdrawal = new AbortController();
        exchange(url, attempt, options, withdrawal.signal).then(attempt.resolve, (error: MufakatError) => {
          if (error.retryable) views?.delete(url);
          attempt.reject(error);
        });
        return () => {
          views?.delete(url);
          withdrawal.abort();
        };
      },
      close: () => closing.abort(),
    };
  };
}

async function readView(url: string, options: HttpOptions, signal: AbortSignal): Promise<ClusterView> {
  const call = { route: routes["cluster.status"], input: { consistency: "local", detail: "all" } };
  const view = (await exchange(url, call, options, signal, openingFailure)) as ClusterView;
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
  const send = options.fetch ?? fetch;
  const [response, bytes] = await fetchOnce(send, url, target, { ...request, signal }, effectOf(call.route), classify);
  const { status, headers } = response;
  if (headers.has("mufakat-served-by")) return contentOutput(call.input["key"], headers, bytes);
  const output = parseObject(bytes, call.route.returns);
  // A node without stores or flows calls their paths unknown, and would blame the name.
  if (status === 404 && output?.error?.message?.startsWith("Unknown path")) {
    if (call.route.path.startsWith("/store")) throw unsupportedError(url, "stores");
    if (call.route.path.endsWith("/flows")) throw unsupportedError(url, "flows");
  }
  if (status !== 200 || output === undefined) throw replyFailure(url, response, bytes);
  return output;
}

/** Operations that wait are not `unsafe`, because the client's own code recovers from their unknown outcomes. */
function effectOf(route: Route): Effect {
  const { isRead, takesId, takesKey, wait } = route;
  if (isRead === true) return "read";
  // If a rate limit's `take` counted as `unsafe`, each could need a health check first. That would double its cost, and
  // help only the first call after a node fails.
  if (route === routes["rateLimits.take"]) return "change";
  return (takesId ?? takesKey ?? wait) === undefined ? "unsafe" : "change";
}

/** Converts a response that does not carry the operation's output into an error. */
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
  if (route.isMinimal) headers["prefer"] = "return=minimal";
  const hasQuery = route.body !== undefined || method === "GET" || method === "DELETE";
  let body: Uint8Array<ArrayBuffer> | null = null;
  if (route.body === "content") {
    const { type, base64 } = (take("content") ?? {}) as { type?: string; base64?: string };
    if (type === undefined || base64 === undefined) {
      throw new MufakatError("bad_request", "content: must have a type and base64");
    }
    headers["content-type"] = type;
    body = Uint8Array.fromBase64(base64);
  } else if (route.body !== undefined || !hasQuery) {
    headers["content-type"] = "application/json";
    body = encoder.encode(
      route.body === undefined ? printJson(fields, route.sends) : printJson(take(route.body), true),
    );
  }
  // A node may close the connection instead of reading an oversized body, which would leave the outcome unknown.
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
  // Only a rough length check, as an escaped byte takes three characters. The node checks the exact length, but could
  // not if the URL itself were too long.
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

function parseObject(bytes: Uint8Array, places?: JsonPlaces): { readonly error?: Refusal } | undefined {
  try {
    const value: unknown = places
      ? parseReplyJson(JsonSplit.document(bytes, places))
      : JSON.parse(new TextDecoder().decode(bytes));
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
  return {
    key,
    content: { type: headers.get("content-type"), base64: bytes.toBase64() },
    source: sourceOf(servedBy as ServedBy),
    served_by: servedBy,
    cache_state: cacheStateOf(state as LineState),
    line_state: state,
    version: headers.get("etag")?.split('"')[1],
    ...(expiry !== null && { expires_in_ms: Number(expiry) }),
  };
}

/**
 * The error for a reply that is not a node's. Its outcome is unknown, because a proxy may send its own error page after
 * it has forwarded the request.
 */
function foreignReply(url: string, status: number): MufakatError {
  const message = `${url} answered ${status}, but is not a compatible mufakat node.`;
  return new MufakatError("bad_reply", message, { url, outcome: "unknown", retryable: status >= 500 });
}

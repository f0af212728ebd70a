import { zValidator } from "@hono/zod-validator";
import type { Context, Env, Hono, MiddlewareHandler } from "hono";
import type { z } from "zod";
import { ApiError, limitAdvice } from "../../src/api/errors.ts";
import { asInFirstRelease, isOfFirstRelease } from "../../src/api/first-release.ts";
import { printJson } from "../../src/api/json-text.ts";
import type { Operation, OperationInput } from "../../src/api/operation.ts";
import { assert } from "../../src/kernel/assert.ts";
import { limits } from "../../src/kernel/limits.ts";
import { utf8Length } from "../../src/kernel/utf8.ts";
import type { AccessGate, Requester } from "../../src/server/access/gate.ts";
import { type Fields, policy, routeName } from "../../src/server/access/policy.ts";
import type { TokenShare } from "../../src/server/access/token-share.ts";
import type { ApplicationOptions, RequestControls } from "../../src/server/application.ts";
import type { HttpStatistics, RouteStatistics } from "../../src/server/telemetry/http-statistics.ts";
import type { RunContext } from "../../src/server/dispatch/handler.ts";
import type { Run } from "../../src/server/dispatch/handler.ts";
import { hasSpans } from "../../src/server/telemetry/tracing/trace.ts";
import { bearerToken, challengeOf, countIfInsecure, type Guard } from "./guard.ts";
import {
  add,
  hasBody,
  invalidInput,
  type KeptJson,
  parseInput,
  type RawInput,
  readBody,
  readContent,
  readQuery,
  readSegment,
  readTail,
  refuseInQuery,
  shownPattern,
  validated,
} from "./input.ts";

/** What the HTTP server passes with each request. Serverless platforms pass none of it. */
export interface HttpEnv extends Env {
  Bindings: Partial<RequestControls>;
  Variables: {
    /** Set only on a node that checks tokens. */
    requester?: Requester;
    /** Set only if the request has a span. */
    traceId?: string;
  };
}

export interface EndpointTools extends Pick<ApplicationOptions, "tracer" | "onTracedError"> {
  readonly run: Run;
  readonly guard: Guard;
  /** Undefined if the node does not check tokens. Otherwise `run` is already guarded by it. */
  readonly access?: AccessGate | undefined;
  readonly statistics: HttpStatistics;
  /** Patterns whose GET has side effects. They reject HEAD, which Hono would serve through GET. */
  readonly withoutHead: Set<string>;
  /** The registered routes, from which openapi.ts builds its document. */
  readonly served: ServedOperation[];
}

export interface ServedOperation {
  readonly method: string;
  readonly pattern: string;
  readonly operation: Operation;
  readonly options: RouteOptions;
}

/** How an operation maps to HTTP. */
export interface EndpointOptions<O extends Operation> extends RouteOptions {
  /** The input field or fields taken from the path, in the order of the pattern's parameters. */
  readonly segment?: Field<O> | readonly Field<O>[];
  /** How long the client asked to wait, in ms. */
  readonly waitMs?: (input: OperationInput<O>) => number;
}

type Field<O extends Operation> = keyof OperationInput<O> & string;

export interface RouteOptions {
  readonly segment?: string | readonly string[];
  /**
   * The route may use the capacity reserved under load (rule R9): `true` for keepalives and releases, `renewals` if the
   * handler checks `isBusy` and admits only renewals.
   */
  readonly reserved?: boolean | "renewals";
  /** The reply contains `JsonText`, which is sent verbatim. */
  readonly keepsJson?: boolean;
  /** The part of the JSON body that is kept verbatim. */
  readonly body?: KeptJson;
  /** The field that receives the raw body, of any content type. */
  readonly content?: string;
  /** Headers that set input fields. */
  readonly headers?: {
    /** Descriptions by header name, for OpenAPI. */
    readonly known: Readonly<Record<string, string>>;
    readonly read?: (input: RawInput, headers: Headers) => void;
  };
  /** Describes when the reply is not JSON, for OpenAPI. */
  readonly otherReply?: string;
  /** A field taken from an optional last path segment that `routedPath` hides from the router. */
  readonly tail?: string;
  /** A body field that cannot be combined with the tail. */
  readonly insteadOfTail?: string;
  /** Ignore the body if the tail is present: legacy clients send the message there. */
  readonly ignoresBodyWithTail?: boolean;
  /** The field that receives a body consisting of one word, quoted or bare. */
  readonly textBody?: string;
  /** Reject HEAD, because this GET has side effects and HEAD would discard the result. */
  readonly withoutHead?: boolean;
  /** Allow requests without `Host`, as some health checks send them. */
  readonly withoutHost?: boolean;
}

const NO_STORE = { "Cache-Control": "no-store" };
const JSON_TYPE = { "Content-Type": "application/json" };
/** Time allowed on top of the requested wait, for forwarding, an election and reading the reply. */
const SLACK_SECONDS = 15;
/** The limit on ordinary requests in flight. The remaining tenth is reserved (rule R9). */
export const UNRESERVED_REQUESTS = limits.maxPendingRequests * 0.9;

/** Serves an operation at a route: parse, run, reply. */
export function serve<O extends Operation>(
  api: Hono<HttpEnv>,
  tools: EndpointTools,
  method: "GET" | "POST" | "PUT" | "DELETE" | "OPTIONS",
  pattern: string,
  operation: O,
  options: EndpointOptions<O> = {},
): void {
  tools.served.push({ method, pattern, operation, options });
  const { waitMs } = options;
  // Built once per route: `c.json` would build these headers again for every reply.
  const init = { headers: new Headers({ ...JSON_TYPE, ...(method === "GET" && NO_STORE) }) };
  const print: (reply: unknown) => BodyInit = options.keepsJson === true ? printJson : JSON.stringify;
  const respond: Respond<RawInput> = async (c, fields) => {
    // Operations skip the validator middleware, which would decode the path again for each request.
    const input = validated<O["input"]>(operation.input, fields);
    if (operation.insteadOfKey !== undefined) refuseKey(c.req.raw, operation.insteadOfKey);
    const wait = waitMs?.(input) ?? 0;
    if (wait > 0) c.env?.timeout?.(c.req.raw, Math.ceil(wait / 1000) + SLACK_SECONDS);
    const reply = await tools.run(operation, input, contextOf(c, tools, wait > 0));
    if (!isOfFirstRelease(operation.name, c.req.raw)) return new Response(print(reply), init);
    const shortened = new Response(print(asInFirstRelease(operation.name, reply)), init);
    shortened.headers.set("Mufakat-Reply-Version", "0.1.0");
    return shortened;
  };
  const handler = admitted(tools, operation.name, method, pattern, options, respond);
  api.on(method, pattern, handler);
  // Report an empty name as an invalid name rather than an unknown path.
  if (/\/:\w+$/.test(pattern)) api.on(method, pattern.slice(0, pattern.lastIndexOf("/") + 1), handler);
}

type Respond<Input> = (c: Context<HttpEnv>, input: Input) => Promise<Response>;

type RouteHandler = (c: Context<HttpEnv>) => Promise<Response>;

/** The handler of a route that builds its own response. The access policy applies to it as to an operation. */
export function endpoint<Schema extends z.ZodType>(
  tools: EndpointTools,
  schema: Schema,
  method: string,
  pattern: string,
  options: RouteOptions,
  respond: Respond<z.output<Schema>>,
): RouteHandler {
  const { access } = tools;
  const name = routeName(method, pattern);
  return admitted(tools, name, method, pattern, options, async (c, fields) => {
    // Each of Hono's targets reads one source. `validationFunction` lets one schema check the merged input instead.
    const validate: MiddlewareHandler<HttpEnv> = zValidator("param", schema as z.ZodType, rejectInvalid, {
      validationFunction: () => parseInput(schema, fields),
    });
    await validate(c, async () => {});
    const input = (c as Context<HttpEnv, string, { out: { param: z.output<Schema> } }>).req.valid("param");
    if (access === undefined) return respond(c, input);
    return access.serve(name, c.get("requester"), input as Fields, () => respond(c, input));
  });
}

/** Admits, reads and counts the requests of one route. It is a single handler, so Hono composes no middleware. */
function admitted(
  tools: EndpointTools,
  name: string,
  method: string,
  pattern: string,
  options: RouteOptions,
  respond: Respond<RawInput>,
): RouteHandler {
  const { guard, access, statistics, withoutHead } = tools;
  const route = statistics.route(method, shownPattern(pattern), name);
  const needsToken = policy.get(name)?.role !== "none";
  // A client without a token must not make the node wait for a body.
  const isPublic = access?.isRequired === true && !needsToken;
  const takesBody = method !== "GET" && !isPublic;
  const maxInFlight = (options.reserved ?? false) === false ? UNRESERVED_REQUESTS : limits.maxPendingRequests;
  const segments = segmentsOf(pattern, options.segment);
  const { tail, ignoresBodyWithTail = false } = options;
  const refusesHead = options.withoutHead === true;
  const needsHost = options.withoutHost !== true;
  if (refusesHead) withoutHead.add(pattern);
  const answer = isPublic && name !== "node.upgrade" ? withSocketLimit(tools, respond) : respond;
  const admit: RouteHandler = async (c) => {
    const startMs = performance.now();
    const request = c.req.raw;
    let share: TokenShare | undefined;
    statistics.inFlight++;
    try {
      guard(request, needsHost);
      if (needsToken) countIfInsecure(statistics, request);
      if (access !== undefined) {
        const found = access.authenticate(name, bearerToken(request), () => c.env?.addressOf?.(request));
        const requester = found instanceof Promise ? await found : found;
        c.set("requester", requester);
        share = requester.rights?.share;
        share?.begin(name);
      }
      if (refusesHead && request.method === "HEAD") {
        throw new ApiError("method_not_allowed", { details: { allow: method } });
      }
      if (method === "PUT") refusePart(request);
      if (statistics.inFlight > maxInFlight) throw new ApiError("limit", { details: { limit: "maxPendingRequests" } });
      const input = inputOfHead(request, c.req.path, segments, options);
      if (options.content !== undefined) add(input, options.content, await readContent(request));
      else if (takesBody && hasBody(request) && !(ignoresBodyWithTail && tail !== undefined && tail in input)) {
        await readBody(input, request, options.body, options.textBody);
      }
      const response = await answer(c, input);
      if (!takesBody && request.method === "HEAD") await withContentLength(response);
      route.observe(response.status, performance.now() - startMs);
      return response;
    } catch (error) {
      const status = error instanceof ApiError ? error.status : 500;
      route.observe(countedStatus(status, request), performance.now() - startMs);
      throw error;
    } finally {
      statistics.inFlight--;
      share?.end();
    }
  };
  return withSpan(tools, route, admit);
}

/** The fields of the path, the query and the headers. */
function inputOfHead(
  request: Request,
  path: string,
  segments: ReturnType<typeof segmentsOf>,
  { tail, body, headers }: RouteOptions,
): RawInput {
  const input: RawInput = {};
  for (const { field, fromEnd } of segments) readSegment(input, field, path, fromEnd);
  if (tail !== undefined) readTail(input, tail, request, path);
  readQuery(input, request.url);
  if (body !== undefined) refuseInQuery(input, body);
  headers?.read?.(input, request.headers);
  return input;
}

function withSocketLimit<Input>(tools: EndpointTools, respond: Respond<Input>): Respond<Input> {
  return async (c, input) => closeIfSurplus(tools, c, await respond(c, input));
}

/** Makes the response close its socket if the request has no valid token and too many such sockets are open. */
export function closeIfSurplus(
  { access, statistics }: EndpointTools,
  c: Context<HttpEnv>,
  response: Response,
): Response {
  if (access === undefined || c.get("requester")?.rights !== undefined) return response;
  const socket = access.knows(bearerToken(c.req.raw)) ? undefined : c.env?.socketOf?.(c.req.raw);
  if (socket === undefined || access.keepsSocket(socket.address, socket.port)) return response;
  statistics.countHit("maxAddressSockets");
  response.headers.set("Connection", "close");
  return response;
}

/** Wraps a route's handler in the request's span. A node without a tracer gets the handler itself. */
function withSpan({ tracer }: EndpointTools, route: RouteStatistics, admit: RouteHandler): RouteHandler {
  if (tracer === undefined || !hasSpans(route.operation)) return admit;
  const attributes = { "mufakat.transport": "http", "http.request.method": route.method, "http.route": route.pattern };
  return async (c) => {
    const trace = tracer.start(route.operation, c.req.header("traceparent"), c.req.header("tracestate"), attributes);
    c.set("traceId", trace.traceId);
    try {
      const response = await trace.run(() => admit(c));
      trace.end(response.status, undefined);
      return response;
    } catch (error) {
      const { status, code } = error instanceof ApiError ? error : new ApiError("internal");
      trace.end(countedStatus(status, c.req.raw), code);
      throw error;
    }
  };
}

function rejectInvalid(result: { success: true } | { success: false; error: z.core.$ZodError }): void {
  if (!result.success) throw invalidInput(result.error.issues);
}

/** The position of each path field, counted from the end because the path may start with `/v1`. */
function segmentsOf(pattern: string, fields: string | readonly string[] = []) {
  const segments = pattern.split("/");
  const places = segments.flatMap((segment, place) => (segment.startsWith(":") ? [segments.length - 1 - place] : []));
  return [fields].flat().map((field, index) => {
    const fromEnd = places[index];
    assert(fromEnd !== undefined, `${pattern} has no place for ${field}`);
    return { field, fromEnd };
  });
}

/** The nginx status for a client that disconnected before the reply. */
export const CLIENT_CLOSED_REQUEST = 499;

/**
 * Counts a client disconnect as 499, not as a timeout. Reads `signal` only for a 504, because creating it is costly.
 */
export function countedStatus(status: number, request: Request): number {
  return status === 504 && request.signal.aborted ? CLIENT_CLOSED_REQUEST : status;
}

/** ↯ `curl -C 15 -T file` sends only the end of a file, which would replace the whole value (RFC 9110 §14.5). */
function refusePart(request: Request): void {
  if (!request.headers.has("content-range")) return;
  const message = "Content-Range: partial writes are not supported: send the whole value without this header.";
  throw new ApiError("bad_request", { message, details: { header: "Content-Range" } });
}

function refuseKey(request: Request, instead: string): void {
  if (!request.headers.has("idempotency-key")) return;
  const message = `Idempotency-Key: is not supported here; ${instead} make this request safe to retry.`;
  throw new ApiError("bad_request", { message, details: { header: "Idempotency-Key" } });
}

/** Reads headers and creates the abort signal lazily, since many operations need neither. */
class HttpContext implements RunContext {
  constructor(
    readonly request: Request,
    private readonly statistics: HttpStatistics,
    readonly requester: Requester | undefined,
  ) {}

  get isBusy(): boolean {
    return this.statistics.inFlight > UNRESERVED_REQUESTS;
  }

  get idempotencyKey(): string | undefined {
    const key = this.request.headers.get("idempotency-key");
    if (key === null) return undefined;
    if (key.length > 0 && utf8Length(key) <= limits.maxIdempotencyKeyBytes) return key;
    const message = `Idempotency-Key: must be 1 to ${limits.maxIdempotencyKeyBytes} bytes`;
    throw new ApiError("bad_request", { message, details: { header: "Idempotency-Key" } });
  }

  get signal(): AbortSignal {
    return this.request.signal;
  }
}

/** The context of a wait that also ends with its token. */
class CancellableContext extends HttpContext {
  private readonly controller = new AbortController();

  constructor(request: Request, statistics: HttpStatistics, requester: Requester) {
    super(request, statistics, requester);
    if (request.signal.aborted) this.cancel();
    else request.signal.addEventListener("abort", () => this.cancel());
  }

  override get signal(): AbortSignal {
    return this.controller.signal;
  }

  cancel(): void {
    this.controller.abort();
  }
}

function contextOf(c: Context<HttpEnv>, { access, statistics }: EndpointTools, mayWait: boolean): RunContext {
  const requester = access && c.get("requester");
  if (mayWait && requester?.rights !== undefined) return new CancellableContext(c.req.raw, statistics, requester);
  return new HttpContext(c.req.raw, statistics, requester);
}

/** An election takes about one second. */
const RETRY_AFTER_SECONDS = "1";

/** The HTTP response for an error. */
export function errorResponse(error: ApiError, traceId?: string): Response {
  return Response.json(error.body(traceId), { status: error.status, headers: headersOf(error) });
}

function headersOf(error: ApiError): Record<string, string> {
  if (error.code === "method_not_allowed") return { Allow: String(error.details?.["allow"]) };
  const challenge = challengeOf(error);
  if (challenge !== undefined) return { ...NO_STORE, "WWW-Authenticate": challenge };
  // The rest of the body is unread, so the connection cannot be reused.
  if (error.code === "too_large") return { Connection: "close" };
  return suggestsRetry(error) ? { ...NO_STORE, "Retry-After": RETRY_AFTER_SECONDS } : NO_STORE;
}

export function suggestsRetry({ code, details }: ApiError): boolean {
  switch (code) {
    case "no_leader":
    case "group_stopped":
    case "not_ready":
    case "disk_full":
    case "store_unavailable":
    case "store_full":
      return true;
    case "limit":
      return limitAdvice(details)?.retryable !== false;
    default:
      return false;
  }
}

/**
 * Gives a reply to HEAD the `Content-Length` of the GET (RFC 9110 §8.6). Hono drops the body, so the server would
 * report 0.
 */
export async function withContentLength(response: Response): Promise<Response> {
  if (response.body === null) return response;
  const { byteLength } = await response.clone().arrayBuffer();
  response.headers.set("Content-Length", String(byteLength));
  return response;
}

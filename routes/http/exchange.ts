import { upgradeConnection } from "../../src/api/documents.ts";
import { ApiError, throwIfRefused } from "../../src/api/errors.ts";
import { JsonText, printJson } from "../../src/api/json-text.ts";
import { minimal, type Operation, waitMsOf } from "../../src/api/operation.ts";
import { assert } from "../../src/core/kernel/assert.ts";
import { type CancelSignal, Interrupt, type Sender } from "../../src/core/kernel/interrupt.ts";
import { limits } from "../../src/core/kernel/limits.ts";
import { utf8Length } from "../../src/core/kernel/utf8.ts";
import type { Refusal } from "../../src/node/admission.ts";
import { nodeLimits } from "../../src/node/limits.ts";
import type { Stalls } from "../../src/node/server/plumbing/dispatch/stalls.ts";
import type { Requester, Run } from "../../src/node/server/plumbing/handlers/handler.ts";
import type { Dispatcher } from "../../src/node/server/plumbing/dispatch/dispatcher.ts";
import type { Endpoint, Exchange } from "../../src/node/server/plumbing/dispatch/exchange.ts";
import type { RawInput } from "../../src/node/server/plumbing/dispatch/validate.ts";
import { isEndedByStop, untilStop } from "../../src/node/server/plumbing/dispatch/waits.ts";
import { bearerToken, type Guard, hasTls } from "./guard.ts";
import {
  badHeader,
  bodyBytes,
  hasBody,
  readBody,
  readQuery,
  readSegment,
  readTail,
  refuseInQuery,
  shownPattern,
} from "./input.ts";
import { prefersMinimal } from "./prefer.ts";
import { closeIfSurplus, errorResponse, NO_STORE } from "./replies.ts";
import type { Controls, Route } from "./route.ts";
import { Upload } from "./upload.ts";

/** What the routers of an application share. */
export interface Front {
  readonly dispatcher: Dispatcher;
  readonly guard: Guard;
  /** The route patterns that refuse HEAD, for the `Allow` header. */
  readonly withoutHead: Set<string>;
}

/** Time allowed on top of the requested wait, for forwarding, an election and reading the reply. */
const SLACK_SECONDS = 15;
/**
 * The messages for a request that a stopping node cuts short. Its error is `outcome_unknown`, because a 503 would claim
 * that it had no effect, although it may have renewed a lock or acked messages (rule Q2).
 */
const STOPPED_WAIT = { message: "The wait was cancelled. This node is stopping: try another node." };
const STOPPED_WORK = { message: "This node is stopping, and the request may still take effect: ask another node." };

/** The facts about a route that are computed once, instead of for every request. */
export class HttpEndpoint implements Endpoint {
  readonly operation: Operation;
  readonly statistics: Endpoint["statistics"];
  readonly attributes: Endpoint["attributes"];
  /** The position of each path field, counted from the end because the path may start with `/v1`. */
  readonly segments: readonly { readonly field: string; readonly fromEnd: number }[];
  /** Hono serves HEAD through GET and drops the body, which would lose the result of a GET that has an effect. */
  readonly refusesHead: boolean;
  /** The node requires tokens, and this route needs none. */
  readonly isPublic: boolean;
  /** The headers of a JSON reply. They are built once, whereas `c.json` would build them for every reply. */
  readonly init: ResponseInit;
  readonly print: (output: unknown) => BodyInit;

  constructor(
    readonly front: Front,
    readonly route: Route,
  ) {
    const { method, pattern, operation, variant } = route;
    const { access, statistics } = front.dispatcher;
    this.operation = variant ?? operation;
    this.statistics = statistics.route(method, shownPattern(pattern), operation);
    this.attributes = {
      "mufakat.transport": "http",
      "http.request.method": method,
      "http.route": shownPattern(pattern),
    };
    const parts = pattern.split("/");
    const positions = parts.flatMap((part, at) => (part.startsWith(":") ? [parts.length - 1 - at] : []));
    this.segments = route.segments.map((field, index) => {
      const fromEnd = positions[index];
      assert(fromEnd !== undefined, `${pattern} has no place for ${field}`);
      return { field, fromEnd };
    });
    this.refusesHead = method === "GET" && operation.retry !== "read";
    this.isPublic = access?.isRequired === true && operation.access.role === "none";
    this.init = { headers: new Headers({ "Content-Type": "application/json", ...(method === "GET" && NO_STORE) }) };
    this.print = operation.returnsPayload === true ? printJson : JSON.stringify;
  }
}

/**
 * Translates one HTTP request. It reads headers and creates the abort signal lazily, since many requests need neither.
 */
export class HttpExchange implements Exchange<Response> {
  readonly startMs: number = performance.now();
  token: string | undefined;
  requester: Requester | undefined;
  sender: Sender | undefined;
  isWaiting = false;
  /** Ends a request that may wait, when its client leaves, its token stops being valid or the node stops. */
  private interrupt: Interrupt | undefined;
  /** Counts the body towards the node's memory for requests. Only a body that may be large is counted. */
  private upload: Upload | undefined;
  /**
   * Set for an acquire that would wait, when the node is short of file descriptors. The acquire then succeeds only if
   * it is a renewal (rule R9).
   */
  shortage: Refusal | undefined;

  /** @param path as `routedPath` gives it */
  constructor(
    readonly endpoint: HttpEndpoint,
    readonly request: Request,
    readonly path: string,
    readonly controls: Controls,
    public validInput?: unknown,
  ) {
    this.token = bearerToken(request);
  }

  get label(): string {
    return `${this.request.method} ${/^\/v1\b/.test(this.path) ? "/v1" : ""}${this.endpoint.route.pattern}`;
  }

  get traceparent(): string | undefined {
    return this.request.headers.get("traceparent") ?? undefined;
  }

  get tracestate(): string | undefined {
    return this.request.headers.get("tracestate") ?? undefined;
  }

  get hasTls(): boolean {
    return hasTls(this.request);
  }

  address(): string | undefined {
    return this.controls?.addressOf?.(this.request);
  }

  get isAbandoned(): boolean {
    return this.request.signal.aborted;
  }

  get overload(): Refusal | undefined {
    return this.endpoint.front.dispatcher.overloadOf(this);
  }

  get idempotencyKey(): string | undefined {
    const key = this.request.headers.get("idempotency-key");
    if (key === null) return undefined;
    if (key.length > 0 && utf8Length(key) <= limits.maxIdempotencyKeyBytes) return key;
    throw badHeader("Idempotency-Key", `must be 1 to ${limits.maxIdempotencyKeyBytes} bytes`);
  }

  get signal(): CancelSignal {
    return this.interrupt ?? this.request.signal;
  }

  /**
   * Defined only for acquires, where it marks the request as waiting for the metrics. If it were defined for a
   * subscription, the handler would conclude that the transport can send interim replies, which HTTP cannot.
   */
  get onWaiting(): (() => void) | undefined {
    return this.endpoint.operation.keepsPlace && (() => void (this.isWaiting = true));
  }

  get handler(): Run | undefined {
    const { respond } = this.endpoint.route;
    // The casts are safe: a route's `respond` is typed by the route's own operation.
    return respond && ((_, input) => respond(input as never, this) as never);
  }

  cancel(): void {
    this.interrupt?.abort();
  }

  screen(): void {
    this.endpoint.front.guard(this.request, this.endpoint.route.withoutHost !== true);
  }

  check(): void {
    const { endpoint, request } = this;
    if (endpoint.refusesHead && request.method === "HEAD") {
      throw new ApiError("method_not_allowed", { details: { allow: "GET" } });
    }
    // Otherwise `curl -C 15 -T file`, which sends only the end of a file, would replace the whole value (RFC 9110
    // §14.5).
    if (endpoint.route.method === "PUT" && request.headers.has("content-range")) {
      throw badHeader("Content-Range", "partial writes are not supported: send the whole value without this header.");
    }
  }

  read(): RawInput | Promise<RawInput> {
    const { endpoint, request, path } = this;
    const { method, tail, headers, ignoresBodyWithTail } = endpoint.route;
    const { payload } = endpoint.operation;
    const input: RawInput = {};
    for (const { field, fromEnd } of endpoint.segments) readSegment(input, field, path, fromEnd);
    if (tail !== undefined) readTail(input, tail, request, path);
    // Parse the query even if Hono's validator has accepted it. Hono's parser accepts bad escapes, skips an empty name,
    // stops at `#`, and can miss the query of a request without `Host`.
    readQuery(input, request.url);
    if (this.validInput !== undefined && ("" in input || /^\/|#/.test(request.url))) this.validInput = undefined;
    if (payload !== undefined) refuseInQuery(input, payload);
    headers?.read?.(input, request.headers);
    // A client without a token must not make the node wait for a body.
    if (method === "GET" || endpoint.isPublic) return input;
    if (ignoresBodyWithTail === true && tail !== undefined && tail in input) return input;
    const needsBody = payload !== undefined && "content" in payload;
    return needsBody || hasBody(request) ? readBody(input, this, payload, tail) : input;
  }

  body(): Promise<Uint8Array> {
    return this.countedBody(limits.maxBodyBytes, false);
  }

  /**
   * Reads the body, and counts a large one towards the node's memory for requests.
   *
   * @param isUnverified whether the request has a signature that is not checked yet
   */
  protected countedBody(maxBytes: number, isUnverified: boolean): Promise<Uint8Array> {
    const { request, endpoint } = this;
    const { intake } = endpoint.front.dispatcher;
    const isSmall = Number(request.headers.get("content-length") ?? Infinity) <= nodeLimits.smallRequestBytes;
    if (isSmall || intake === undefined) return bodyBytes(request, maxBytes);
    this.upload = new Upload(intake, endpoint.operation, isUnverified);
    return this.upload.read(request, maxBytes);
  }

  hold(stalls: Stalls, overwrites: boolean): Promise<void> | undefined {
    if (!overwrites) return undefined;
    if (stalls.settling !== undefined || !stalls.doubtsSocketsAt(this.startMs)) return stalls.settling;
    const socket = this.controls?.socketOf?.(this.request);
    return socket === undefined || stalls.isFirstOn(`${socket.address} ${socket.port}`) ? stalls.grace() : undefined;
  }

  execute(input: unknown, run: Run): unknown {
    const { operation, route } = this.endpoint;
    if (typeof operation.retry === "object" && this.request.headers.has("idempotency-key")) {
      const remedy = `${operation.retry.insteadOfKey} make this request safe to retry.`;
      throw badHeader("Idempotency-Key", `is not supported here; ${remedy}`);
    }
    const waitMs = route.takesMs ?? waitMsOf(input);
    if (waitMs > 0) this.controls?.timeout?.(this.request, Math.ceil(waitMs / 1000) + SLACK_SECONDS);
    if (waitMs > 0 || this.isWaiting) this.prepareToWait();
    const output = route.headers?.run?.(run, operation, input, this) ?? run(operation, input, this);
    return route.takesMs === undefined ? output : untilStop(output, this.signal);
  }

  succeed(output: unknown): Response {
    const { operation, isPublic, print, init } = this.endpoint;
    const { echo } = operation;
    // The gateway's output is a node's printed reply, and that node has seen the header.
    const omitsEcho = echo !== undefined && !(output instanceof JsonText) && prefersMinimal(this.request);
    const shown = omitsEcho ? minimal(output, echo) : output;
    const response = output instanceof Response ? output : new Response(print(shown), init);
    return isPublic && operation !== upgradeConnection ? this.limitSockets(response) : response;
  }

  fail(error: ApiError, traceId: string | undefined): Response {
    const isStopped = error.code === "outcome_unknown" && isEndedByStop(this.interrupt);
    const stopped = this.endpoint.route.takesMs === undefined ? STOPPED_WAIT : STOPPED_WORK;
    const response = errorResponse(isStopped ? new ApiError(error.code, stopped) : error, traceId);
    // The node needs this socket's descriptor, even if another limit has refused the request first.
    if (this.shortage !== undefined && error.code === "limit") response.headers.set("Connection", "close");
    return this.limitSockets(response);
  }

  end(): void {
    this.upload?.end();
    if (this.interrupt !== undefined) this.endpoint.front.dispatcher.waits?.delete(this.interrupt);
  }

  protected limitSockets(response: Response): Response {
    if (this.requester?.rights !== undefined) return response;
    return closeIfSurplus(this.endpoint.front.dispatcher, this.request, this.controls, response);
  }

  /** Reserves the socket for a request that will wait. @throws {ApiError} if the node is short of file descriptors */
  private claimSocket(): void {
    const { sockets, heldSockets } = this.endpoint.front.dispatcher;
    if (sockets === undefined) return;
    const socket = this.controls?.socketOf?.(this.request);
    const refusal = socket && sockets.refusalOfWait(heldSockets, `${socket.address} ${socket.port}`);
    if (this.endpoint.operation.keepsPlace === true) this.shortage = refusal;
    else throwIfRefused(refusal);
  }

  private prepareToWait(): void {
    // A slow administrative request (`takesMs`) may keep its socket even when file descriptors are short, because it
    // may be what ends the shortage.
    if (this.endpoint.route.takesMs === undefined) this.claimSocket();
    this.interrupt = new Interrupt();
    this.endpoint.front.dispatcher.waits?.add(this.interrupt);
    // The runtime creates `request.signal` on first use, which is expensive. Work that cannot be cancelled skips it.
    if (this.endpoint.route.takesMs !== undefined) return;
    const { signal } = this.request;
    if (signal.aborted) this.cancel();
    else signal.addEventListener("abort", () => this.cancel());
  }
}

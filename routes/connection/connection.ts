import { closeCodes, RequestOptions, stoppingError } from "../../src/api/connection.ts";
import { ApiError, errorCodes } from "../../src/api/errors.ts";
import { shownName } from "../../src/api/names.ts";
import { ChurnMap } from "../../src/kernel/churn.ts";
import { limits } from "../../src/kernel/limits.ts";
import { utf8Length } from "../../src/kernel/utf8.ts";
import type { FairPool } from "../../src/server/access/addresses.ts";
import type { Requester, Watch } from "../../src/server/access/gate.ts";
import { overLimit } from "../../src/server/access/refusals.ts";
import type { TokenShare } from "../../src/server/access/token-share.ts";
import type { ClientSocket, SocketHandler } from "../../src/server/application.ts";
import type { ClientLimit } from "../../src/server/telemetry/http-statistics.ts";
import { hasSpans, parseTraceparent } from "../../src/server/telemetry/tracing/trace.ts";
import { CLIENT_CLOSED_REQUEST, type EndpointTools, suggestsRetry } from "../http/endpoint.ts";
import { badField, isObject, validated } from "../http/input.ts";
import { Call, type OfferedOperation } from "./call.ts";
import { ProtocolError, readHello, RequestFrame } from "./frames.ts";
import { Outbox } from "./outbox.ts";

/** What the connections of a node share. */
export interface ConnectionHost {
  readonly tools: Pick<EndpointTools, "run" | "access" | "statistics" | "tracer" | "onTracedError">;
  readonly operations: ReadonlyMap<string, OfferedOperation>;
  readonly onInternalError: ((error: unknown, operation: string, traceId?: string) => void) | undefined;
  /** The connections whose required token has not been accepted yet. */
  readonly greeting: FairPool<Connection>;
  /** Sends the welcome, and later announcements. */
  join(outbox: Outbox): void;
  leave(outbox: Outbox): void;
}

const UNRESERVED_CALLS = limits.maxConnectionRequests * 0.9;
/** The close codes of a client that has left on purpose: normal, going away, and no code. */
const CLEAN: ReadonlySet<number> = new Set([1000, 1001, 1005]);
/** A stopping node takes a request that is unanswered for this long for a waiting one. */
const FINISH_MS = 500;
const POLL_MS = 5;
/** The name of the hello in the access policy. */
const CONNECT = "node.connect";
const NO_OPTIONS: Readonly<Record<string, unknown>> = {};
const SPAN_ATTRIBUTES = { "mufakat.transport": "connection" };

/**
 * One client's WebSocket (docs/connection.md). It is *greeting* until the client's first frame, *verifying* while
 * the node looks up a token that is new to it, then *open*, possibly *stopping* with its node, and finally *closed*.
 *
 * Each request is validated and run exactly as its HTTP route would do it. The engine's next turn comes after all
 * frames that have arrived, so their requests share one write to the log. While the client does not read, its further
 * frames are held back.
 */
export class Connection implements SocketHandler {
  private state: "greeting" | "verifying" | "open" | "stopping" | "closed" = "greeting";
  /** The calls whose final reply has not been written. */
  private readonly calls = new ChurnMap<number, Call>();
  private readonly outbox: Outbox;
  private requester: Requester | undefined;
  /** Undefined until the connection is open. */
  private hasToken: boolean | undefined;
  /** Set once the connection counts towards its token. */
  private share: TokenShare | undefined;
  private watch: Watch | undefined;
  private heldBack: string[] = [];
  private heldBackLength = 0;
  /** The deadline for the hello, for a stalled reader, or for the waiters of a broken connection. */
  private timer: ReturnType<typeof setTimeout> | undefined;

  constructor(
    private readonly socket: ClientSocket,
    private readonly host: ConnectionHost,
    private readonly hasTls: boolean,
  ) {
    const slowReader = (): void => this.reject(closeCodes.limit, "the client does not read its replies", "maxStallMs");
    this.outbox = new Outbox(socket, {
      written: (call) => void this.calls.delete(call.id),
      paused: () => this.setTimer(limits.maxStallMs, slowReader),
      dropped: slowReader,
    });
    this.setTimer(limits.helloTimeoutMs, () =>
      this.reject(
        closeCodes.noHello,
        this.state === "greeting" ? "the client must speak first" : "the token was not verified in time",
        "helloTimeoutMs",
      ),
    );
  }

  received(frame: string | Uint8Array): void {
    if (this.state === "closed") return;
    try {
      if (typeof frame !== "string") throw new ProtocolError(closeCodes.binary, "frames must be text");
      if (this.state === "greeting") this.greet(frame);
      else if (this.state === "verifying") this.holdUnverified(frame);
      else if (this.outbox.isPaused || this.heldBack.length > 0) this.holdBack(frame);
      else this.startAll(new RequestFrame(frame));
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.reject(error.closeCode, error.message, error.limit);
    }
  }

  drained(): void {
    if (this.state === "closed" || !this.outbox.isPaused) return;
    clearTimeout(this.timer);
    this.outbox.resume();
    if (!this.outbox.isPaused) for (const frame of this.takeHeldBack()) this.received(frame);
  }

  /** Standing receives end at once. After an unclean close, waiters for locks stay until their client can retry. */
  closed(code: number, limit?: ClientLimit): void {
    if (this.state === "closed") return;
    if (limit !== undefined) this.host.tools.statistics.countHit(limit);
    const mayRetry = !CLEAN.has(code) || this.state === "stopping";
    this.state = "closed";
    clearTimeout(this.timer);
    this.takeHeldBack();
    this.host.greeting.delete(this);
    if (this.share !== undefined) this.share.connections--;
    if (this.hasToken !== undefined) this.host.tools.statistics.insecureConnections.add(this.hasToken, this.hasTls, -1);
    if (this.watch !== undefined) this.host.tools.access?.watches.delete(this.watch);
    this.outbox.close();
    this.host.leave(this.outbox);
    this.abandon((call) => !mayRetry || !call.isAcquire);
    if (this.calls.size > 0) this.setTimer(limits.waiterGraceMs, () => this.abandon(() => true));
  }

  async stop(graceMs: number): Promise<void> {
    if (this.state === "open") this.state = "stopping";
    await this.whileCallsRemain(Math.min(FINISH_MS, graceMs / 2));
    this.closed(closeCodes.stopping);
    this.socket.close(closeCodes.stopping, "the node is stopping");
    // Let the client take over its places in wait queues through another node.
    await this.whileCallsRemain(Math.min(FINISH_MS, graceMs / 2));
    clearTimeout(this.timer);
    this.abandon(() => true);
  }

  private greet(frame: string): void {
    const { token } = readHello(frame);
    this.state = "verifying";
    this.heldBackLength = utf8Length(frame);
    void this.authenticate(token ?? undefined);
  }

  /** Opens the connection. Only a token that is new to this node makes that asynchronous. */
  private async authenticate(token: string | undefined): Promise<void> {
    const { access } = this.host.tools;
    try {
      const address = access && this.socket.remoteAddress;
      const found = access?.authenticate(CONNECT, token, () => address);
      this.requester = found instanceof Promise ? await found : found;
    } catch (thrown) {
      return this.refuse(this.apiErrorOf(thrown, CONNECT));
    }
    if (this.state !== "verifying") return;
    const rights = this.requester?.rights;
    if ((rights?.share.connections ?? 0) >= limits.maxTokenConnections)
      return this.refuse(overLimit("maxTokenConnections"));
    // These frames arrived before the token was accepted, so they were never charged to its share.
    const early = this.takeHeldBack();
    this.share = rights?.share;
    if (this.share !== undefined) this.share.connections++;
    this.host.greeting.delete(this);
    this.watch = rights && { operation: CONNECT, rights, end: (refusal) => void this.expel(refusal) };
    if (this.watch !== undefined) access?.watches.add(this.watch);
    clearTimeout(this.timer);
    this.state = "open";
    this.hasToken = token !== undefined;
    this.host.tools.statistics.insecureConnections.add(this.hasToken, this.hasTls);
    this.host.join(this.outbox);
    for (const frame of early) this.received(frame);
  }

  /** The gate already refuses new requests and ends waits. Others get their replies, such as the revocation itself. */
  private async expel(refusal: ApiError): Promise<void> {
    await this.whileCallsRemain(limits.revocationWaitMs + FINISH_MS);
    this.refuse(refusal);
  }

  /** The reason of a close frame is too short for an error, so a frame of its own precedes it. */
  refuse(error: ApiError): void {
    if (this.state === "closed") return;
    this.host.tools.statistics.countRefusal(error);
    this.outbox.announce(JSON.stringify({ type: "refused", status: error.status, error: errorReply(error) }));
    if (error.code === "unauthorized") this.reject(closeCodes.unauthorized, "the token is missing or not valid");
    else if (error.code === "limit") this.reject(closeCodes.limit, "a limit is reached");
    else this.reject(closeCodes.unverified, "the node cannot verify the token");
  }

  private apiErrorOf(thrown: unknown, operation: string, traceId?: string): ApiError {
    if (thrown instanceof ApiError) return thrown;
    this.host.onInternalError?.(thrown, operation, traceId);
    return new ApiError("internal");
  }

  private holdUnverified(frame: string): void {
    this.heldBack.push(frame);
    this.heldBackLength += Math.max(1, utf8Length(frame));
    if (this.heldBackLength <= limits.maxHelloBytes) return;
    throw new ProtocolError(
      closeCodes.tooLarge,
      `a client may send ${limits.maxHelloBytes} bytes before the welcome`,
      "maxHelloBytes",
    );
  }

  private takeHeldBack(): string[] {
    if (this.share !== undefined) this.share.heldBackBytes -= this.heldBackLength;
    const frames = this.heldBack;
    this.heldBack = [];
    this.heldBackLength = 0;
    return frames;
  }

  private holdBack(frame: string): void {
    this.heldBack.push(frame);
    this.heldBackLength += frame.length;
    if (this.share !== undefined) this.share.heldBackBytes += frame.length;
    if ((this.share?.heldBackBytes ?? 0) > limits.maxTokenHeldBackBytes) {
      throw new ProtocolError(
        closeCodes.limit,
        "the token's clients do not read their replies",
        "maxTokenHeldBackBytes",
      );
    }
    if (this.heldBackLength <= limits.maxHeldBackBytes && this.heldBack.length <= limits.maxConnectionRequests) return;
    throw new ProtocolError(
      closeCodes.limit,
      "the client keeps sending but does not read its replies",
      "maxHeldBackBytes",
    );
  }

  private startAll(frame: RequestFrame): void {
    const { calls, host } = this;
    const startMs = performance.now();
    frame.requests.forEach(([id, name], at) => {
      if (name === "cancel") return calls.get(id)?.cancel();
      if (calls.has(id)) throw new ProtocolError(closeCodes.malformed, `request ${id} is already under way`);
      const isCrowded = calls.size >= UNRESERVED_CALLS;
      const call = new Call(id, host.operations.get(name), isCrowded, host.tools.statistics, this.reportWaiting);
      call.requester = this.requester;
      calls.set(id, call);
      void this.serve(call, frame, at, startMs);
    });
  }

  private async serve(call: Call, frame: RequestFrame, at: number, startMs: number): Promise<void> {
    const { run, statistics, tracer, onTracedError } = this.host.tools;
    const [, name = "", , options] = frame.requests[at] ?? [];
    const { traceparent, tracestate } = isObject(options) ? options : NO_OPTIONS;
    // An unknown name is the client's input, which stays out of spans and logs.
    const known = call.offered === undefined ? "(none)" : name;
    const trace = tracer && hasSpans(known) ? tracer.start(known, traceparent, tracestate, SPAN_ATTRIBUTES) : undefined;
    let error: ApiError | undefined;
    statistics.insecureRequests.add(this.hasToken === true, this.hasTls);
    statistics.inFlight++;
    try {
      this.share?.begin(name);
      const offered = this.admit(call, name);
      const input = validated(offered.operation.input, frame.input(at, offered.options));
      if (options !== undefined && options !== null) applyOptions(call, offered, options);
      call.body = await (trace?.run(() => run(offered.operation, input, call)) ?? run(offered.operation, input, call));
      call.status = 200;
    } catch (thrown) {
      const traceId = trace?.traceId ?? parseTraceparent(traceparent)?.traceId;
      error = this.apiErrorOf(thrown, known, traceId);
      if (traceId !== undefined && error === thrown) onTracedError?.(error.code, known, traceId);
      statistics.countRefusal(error);
      call.body = errorReply(error, traceId);
      call.status = error.status;
    }
    statistics.inFlight--;
    this.share?.end();
    clearTimeout(call.timer);
    const counted = call.isCancelled && call.status === 504 ? CLIENT_CLOSED_REQUEST : call.status;
    (call.offered?.statistics ?? statistics.route("WS", "(none)")).observe(counted, performance.now() - startMs);
    trace?.end(counted, error?.code);
    if (this.state !== "closed") this.outbox.add(call);
  }

  /** @throws {ApiError} */
  private admit({ offered, isBusy }: Call, name: string): OfferedOperation {
    if (this.state === "stopping") throw stoppingError();
    if (offered === undefined) throw new ApiError("not_found", { message: `Unknown operation ${shownName(name)}.` });
    if (!isBusy) return offered;
    const { size } = this.calls;
    const hasReserve =
      size <= limits.maxConnectionRequests && this.host.tools.statistics.inFlight <= limits.maxPendingRequests;
    if (hasReserve && (offered.options.reserved ?? false) !== false) return offered;
    if (size <= UNRESERVED_CALLS) throw new ApiError("limit", { details: { limit: "maxPendingRequests" } });
    const message = `This connection already has ${UNRESERVED_CALLS} requests under way: wait for replies.`;
    throw new ApiError("limit", { message, details: { limit: "maxConnectionRequests" } });
  }

  private readonly reportWaiting = (call: Call): void => {
    if (this.state !== "closed" && call.status === 0) this.outbox.add(call.id);
  };

  private abandon(isChosen: (call: Call) => boolean): void {
    for (const call of this.calls.values()) {
      if (!isChosen(call)) continue;
      this.calls.delete(call.id);
      call.abandon();
    }
  }

  private reject(code: number, reason: string, limit?: ClientLimit): void {
    if (this.state === "closed") return;
    this.host.tools.statistics.rejectedConnections++;
    this.closed(code, limit);
    this.socket.close(code, reason);
  }

  private setTimer(delayMs: number, run: () => void): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(run, delayMs);
  }

  private async whileCallsRemain(maxMs: number): Promise<void> {
    const untilMs = performance.now() + maxMs;
    while (this.calls.size > 0 && performance.now() < untilMs) await new Promise((done) => setTimeout(done, POLL_MS));
  }
}

function errorReply(error: ApiError, traceId?: string): object {
  return { ...error.body(traceId).error, outcome: errorCodes[error.code].outcome, retry: suggestsRetry(error) };
}

function applyOptions(call: Call, { operation }: OfferedOperation, options: unknown): void {
  const { timeoutMs, idempotencyKey } = validated(RequestOptions, options);
  if (idempotencyKey !== undefined && operation.insteadOfKey !== undefined) {
    throw badField(
      "idempotencyKey",
      `is not supported here; ${operation.insteadOfKey} make this request safe to retry`,
    );
  }
  call.idempotencyKey = idempotencyKey;
  if (timeoutMs !== undefined) call.timer = setTimeout(() => call.cancel(), timeoutMs);
}

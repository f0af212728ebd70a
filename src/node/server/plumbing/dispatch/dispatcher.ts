import { stoppingError } from "../../../../api/connection.ts";
import { ApiError, throwIfRefused } from "../../../../api/errors.ts";
import { isLongPoll } from "../../../../api/operation.ts";
import type { ChurnSet } from "../../../../core/kernel/churn.ts";
import type { Interrupt } from "../../../../core/kernel/interrupt.ts";
import { checkNode, checkToken, type Refusal, type TransportLoad } from "../../../admission.ts";
import type { AccessGate } from "../access/gate.ts";
import type { TokenQuota } from "../handlers/token-quota.ts";
import type { Intake } from "../memory/intake.ts";
import { HttpStatistics } from "../telemetry/http-statistics.ts";
import { hasSpans, parseTraceparent, type RequestTrace, type Tracer } from "../telemetry/tracing/trace.ts";
import { type Stalls, lateError } from "./stalls.ts";
import type { Requester, Run } from "../handlers/handler.ts";
import type { Endpoint, Exchange } from "./exchange.ts";
import type { SocketBudget } from "./socket-budget.ts";
import { validated } from "./validate.ts";

export interface DispatcherDependencies {
  /** Finds and calls the handler of an operation. */
  readonly run: Run;
  /** Enables token checks. */
  readonly access?: AccessGate | undefined;
  readonly statistics?: HttpStatistics;
  /** Bounds the bytes of the requests under way. The transports consult it, because they know the sizes. */
  readonly intake?: Intake | undefined;
  /** Bounds the sockets that clients hold. The transports consult it too. */
  readonly sockets?: SocketBudget | undefined;
  /** Enables the refusal of late writes. */
  readonly stalls?: Stalls | undefined;
  /** Is kept equal to the HTTP requests that may wait. A connection ends its own requests when the node stops. */
  readonly waits?: ChurnSet<Interrupt>;
  /** Why the node turns requests away, if it does: it was told to stop, or it had a fatal error, such as its removal. */
  readonly stopCause?: () => "planned" | "failed" | undefined;
  /** Enables spans. */
  readonly tracer?: Tracer | undefined;
  /** Receives unexpected errors. The client sees only `internal`. */
  readonly onInternalError?: (error: unknown, route: string, traceId?: string) => void;
  /** Receives the other errors of requests that are part of a trace. */
  readonly onTracedError?: ((code: string, route: string, traceId: string) => void) | undefined;
}

/** The nginx status for a client that disconnected before the reply. It is only counted, never sent. */
const CLIENT_CLOSED_REQUEST = 499;

type AnyExchange = Exchange<{ readonly status: number }>;

/**
 * Takes every request of every transport from its arrival to its reply. A transport only translates: see
 * {@link Exchange}. The first refusal wins, in this order: the token and its role, the token's quota of the node, the
 * node's limits, the input, a late write, and then the token's grants and rate. `admission.ts` lists every cause of a 429.
 */
export class Dispatcher {
  readonly access: AccessGate | undefined;
  readonly statistics: HttpStatistics;
  readonly intake: Intake | undefined;
  readonly sockets: SocketBudget | undefined;
  readonly stalls: Stalls | undefined;
  readonly waits: ChurnSet<Interrupt> | undefined;
  private readonly run: Run;

  constructor(private readonly deps: DispatcherDependencies) {
    this.access = deps.access;
    this.stalls = deps.stalls;
    this.waits = deps.waits;
    this.intake = deps.intake;
    this.sockets = deps.sockets;
    this.statistics = deps.statistics ?? new HttpStatistics();
    this.run = this.guard(deps.run);
  }

  get isTracing(): boolean {
    return this.deps.tracer !== undefined;
  }

  /** The waiting HTTP requests and the WebSockets. */
  get heldSockets(): number {
    return (this.waits?.size ?? 0) + this.statistics.connections;
  }

  /** The refusal that an ordinary request would get now. A transport offers it as `RunContext.overload`. */
  overloadOf(load: TransportLoad): Refusal | undefined {
    return checkNode(this.statistics.inFlight, load, "ordinary");
  }

  /**
   * Serves one request, and never rejects. It awaits only steps that are asynchronous: that saves time, and the
   * requests of a connection reach their handlers in the order of their arrival.
   */
  async dispatch<Reply extends { readonly status: number }>(exchange: Exchange<Reply>): Promise<Reply> {
    const { operation, statistics: counters } = exchange.endpoint;
    let trace = this.startSpan(exchange);
    let quota: TokenQuota | undefined;
    let error: ApiError | undefined;
    let reply: Reply;
    this.statistics.inFlight++;
    try {
      exchange.screen?.();
      const requester = this.authenticate(exchange, trace);
      exchange.requester = requester instanceof Promise ? await requester : requester;
      quota = exchange.requester?.rights?.quota;
      if (quota !== undefined) quota.requests++;
      this.admit(exchange, quota);
      const read = exchange.read();
      const fields = read instanceof Promise ? await read : read;
      trace ??= this.startSpan(exchange);
      const input = exchange.validInput ?? validated(operation.input, fields);
      exchange.isWaiting = isLongPoll(operation, input);
      const held = this.hold(exchange, input);
      if (held !== undefined) {
        await held;
        if (exchange.sender !== undefined && (exchange.isAbandoned || exchange.sender.isLate)) throw lateError();
      }
      const output = this.execute(exchange, input, trace);
      reply = exchange.succeed(output instanceof Promise ? await output : output);
    } catch (thrown) {
      const traceId = trace?.traceId ?? parseTraceparent(exchange.traceparent)?.traceId;
      error = this.report(thrown, exchange, traceId);
      reply = exchange.fail(error, traceId);
    } finally {
      this.statistics.inFlight--;
      if (quota !== undefined) quota.requests--;
      exchange.end();
    }
    const status =
      reply.status >= 503 && this.isCutShort(exchange, reply.status) ? CLIENT_CLOSED_REQUEST : reply.status;
    counters.observe(status, performance.now() - exchange.startMs, exchange.isWaiting);
    trace?.end(status, error?.code);
    return reply;
  }

  /** Counts a request that a fast path has answered within one call, so that it was never in flight. */
  countShortcut({ statistics }: Endpoint, hasToken: boolean, hasTls: boolean, durationMs: number): void {
    statistics.observe(200, durationMs);
    this.statistics.insecureRequests.add(hasToken, hasTls);
  }

  /** Logs and counts a failure. @returns what the client is told */
  report(thrown: unknown, request: { readonly label: string }, traceId?: string): ApiError {
    if (!(thrown instanceof ApiError)) {
      this.deps.onInternalError?.(thrown, request.label, traceId);
      return new ApiError("internal");
    }
    if (traceId !== undefined) this.deps.onTracedError?.(thrown.code, request.label, traceId);
    this.statistics.countRefusal(thrown);
    // A stopping node closes its groups before its port. They then report no leader, although the cluster has one.
    const isTurnedAway =
      thrown.code === "no_leader" && thrown.details === undefined && this.deps.stopCause?.() !== undefined;
    return isTurnedAway ? stoppingError() : thrown;
  }

  /** Stages 3 and 4 of admission control, and the transport's checks. The counts include the request. @throws {ApiError} */
  private admit(exchange: AnyExchange, quota: TokenQuota | undefined): void {
    const { access, reserved } = exchange.endpoint.operation;
    const isSpared = access.spared !== undefined || access.role === "none";
    throwIfRefused(quota && checkToken(quota.requests, isSpared ? "reserved" : "ordinary"));
    exchange.check();
    throwIfRefused(checkNode(this.statistics.inFlight, exchange, reserved === undefined ? "ordinary" : "reserved"));
  }

  /** Whether a request failed because its client left or the node stops as planned. Neither is a server error. */
  private isCutShort(exchange: AnyExchange, status: number): boolean {
    if (status === 504 && exchange.isAbandoned) return true;
    return (status === 503 || status === 504) && this.deps.stopCause?.() === "planned";
  }

  /** Gives a write that could undo a later one its `sender` (rule Q5). @throws {ApiError} if it is late already */
  private hold(exchange: AnyExchange, input: unknown): Promise<void> | undefined {
    const { stalls } = this;
    if (stalls === undefined) return undefined;
    const { overwrites: declared } = exchange.endpoint.operation;
    // The cast is safe: the input has passed the operation's schema.
    const overwrites = declared === true || declared?.(input as never) === true;
    if (overwrites) {
      exchange.sender = stalls.senderOf(exchange);
      if (exchange.sender.isLate) throw lateError();
    }
    return exchange.hold?.(stalls, overwrites);
  }

  private guard(run: Run): Run {
    return this.access?.guard(run) ?? run;
  }

  private startSpan(exchange: AnyExchange): RequestTrace | undefined {
    const { tracer } = this.deps;
    if (tracer === undefined || exchange.isShortcut === true) return undefined;
    const { operation, attributes } = exchange.endpoint;
    if (!hasSpans(operation.name)) return undefined;
    return tracer.start(operation.name, exchange.traceparent, exchange.tracestate, attributes);
  }

  private authenticate(exchange: AnyExchange, trace?: RequestTrace): Requester | Promise<Requester> | undefined {
    if (trace !== undefined) return trace.run(this.authenticate.bind(this, exchange, undefined));
    const { operation } = exchange.endpoint;
    const { token, proof } = exchange;
    // A health check over HTTP needs neither a token nor TLS, so it does not count. Every request of a connection does.
    if (exchange.address === undefined || operation.access.role !== "none") {
      this.statistics.insecureRequests.add((token ?? proof) !== undefined, exchange.hasTls);
    }
    if (exchange.address === undefined) return exchange.requester;
    const address = exchange.address.bind(exchange);
    return proof === undefined
      ? this.access?.authenticate(operation, token, address)
      : this.access?.authenticateProof(operation, proof, address);
  }

  private execute(exchange: AnyExchange, input: unknown, trace?: RequestTrace): unknown {
    if (trace !== undefined) return trace.run(this.execute.bind(this, exchange, input, undefined));
    const { handler } = exchange;
    return exchange.execute(input, handler === undefined ? this.run : this.guard(handler));
  }
}

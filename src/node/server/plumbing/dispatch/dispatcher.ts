/**
 * The dispatcher takes every client request from its arrival to its reply, whatever its transport. The transports
 * (HTTP, SQS and the WebSocket, in `routes/`) only translate: each wraps a request in an {@link Exchange}, and calls
 * {@link Dispatcher.dispatch}. For the rest of a request's path, see docs/internals/architecture.md.
 *
 * A request goes through these steps. The first one that refuses it decides the error.
 *
 * 1. `exchange.screen`: the transport's first checks, such as those of `Host` and `Origin`.
 * 2. `authenticate`: the token and its role. The result is the *requester*, which says who sent the request.
 * 3. `admit`: the token's quota of concurrent requests, the transport's other checks, and the node's limits on load.
 *    `admission.ts` lists every check of load that answers 429.
 * 4. `exchange.read` collects the input, and the operation's schema validates it.
 * 5. `hold`: a late write is refused, and a write that may turn out to be late is delayed until the node knows.
 * 6. `execute`: the access gate checks the token's grants and rate, and then the operation's handler runs.
 * 7. `exchange.succeed` or `exchange.fail` builds the reply, and the dispatcher records the metrics and the span.
 *
 * A write is *late* if its client may have timed out and written again, so that applying it would overwrite the newer
 * value (rule Q5). This can happen after a *stall*: a time in which the node was paused or cut off from the cluster.
 *
 * The other files of this folder:
 *
 * - `exchange.ts` is the interface that a transport implements.
 * - `validate.ts` checks an input against its schema.
 * - `stalls.ts` detects stalls, and decides which writes are late.
 * - `run.ts` builds `Run`, the function that finds and calls the handler of an operation.
 * - `socket-budget.ts` keeps clients from using up the node's file descriptors.
 * - `waits.ts` ends the *waits* when the node stops. A wait is an HTTP request that stays open until something happens,
 *   such as a long poll or an acquire with a timeout.
 */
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
  /** Bounds the memory of the requests in progress. The transports call it, because only they know a request's size. */
  readonly intake?: Intake | undefined;
  /** Limits the sockets that clients keep open. Like `intake`, it is used by the transports. */
  readonly sockets?: SocketBudget | undefined;
  /** Enables the refusal of late writes: those whose client may have timed out and written again (rule Q5). */
  readonly stalls?: Stalls | undefined;
  /**
   * The HTTP requests that may wait. The HTTP transport adds and removes them, and a stopping node cancels them. A
   * WebSocket connection ends its own requests, so they are not in this set.
   */
  readonly waits?: ChurnSet<Interrupt>;
  /**
   * Why the node turns requests away, if it does: it was told to stop, or it had a fatal error, such as its removal.
   */
  readonly stopCause?: () => "planned" | "failed" | undefined;
  /** Says which initial members a new cluster still waits for, if any. */
  readonly initialWait?: () => string | undefined;
  /** Enables spans. */
  readonly tracer?: Tracer | undefined;
  /** Receives unexpected errors. The client sees only `internal`. */
  readonly onInternalError?: (error: unknown, route: string, traceId?: string) => void;
  /** Receives the expected errors (`ApiError`) of requests that are part of a trace. */
  readonly onTracedError?: ((code: string, route: string, traceId: string) => void) | undefined;
}

/** The nginx status for a client that disconnected before the reply. It is only counted, never sent. */
const CLIENT_CLOSED_REQUEST = 499;

type AnyExchange = Exchange<{ readonly status: number }>;

/** Serves the requests of all transports. The overview at the top of this file lists the steps. */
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

  /** The number of sockets that clients keep open: one for each waiting HTTP request, and one for each WebSocket. */
  get heldSockets(): number {
    return (this.waits?.size ?? 0) + this.statistics.connections;
  }

  /**
   * The load-limit refusal that a request would get now if it may not use the reserved capacity. A transport exposes it
   * as `RunContext.overload`.
   */
  overloadOf(load: TransportLoad): Refusal | undefined {
    return checkNode(this.statistics.inFlight, load, "ordinary");
  }

  /**
   * Serves one request, and never rejects. It awaits a step only if the step returns a promise. That is faster, and it
   * lets the requests of a connection reach their handlers in the order of their arrival.
   */
  async dispatch<Reply extends { readonly status: number }>(exchange: Exchange<Reply>): Promise<Reply> {
    const { operation, statistics: counters } = exchange.endpoint;
    let trace = this.startSpan(exchange);
    let quota: TokenQuota | undefined;
    let error: ApiError | undefined;
    let input: unknown;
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
      input = exchange.validInput ?? validated(operation.input, fields);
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
      // The ingress reports a write that it no longer proposes as `no_leader`, also when the reason is that it is late.
      if (error.code === "no_leader" && error.details === undefined && exchange.sender?.isLate) error = lateError();
      if (input !== undefined)
        this.statistics.refusals.note(operation, input, error, exchange.startMs, performance.now());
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

  /** Records the metrics of a request that a fast path has answered synchronously, without {@link dispatch}. */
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
    // A stopping node closes its Raft groups before its client port. The groups then report `no_leader`, although the
    // cluster has a leader, so the client is told that this node is stopping instead.
    const isTurnedAway =
      thrown.code === "no_leader" && thrown.details === undefined && this.deps.stopCause?.() !== undefined;
    if (isTurnedAway) return stoppingError();
    const wait = thrown.status === 503 && thrown.code !== "not_ready" ? this.deps.initialWait?.() : undefined;
    if (wait === undefined) return thrown;
    const message = `This node is ${wait}. The request had no effect.`;
    return new ApiError(thrown.code, { message, ...(thrown.details && { details: thrown.details }) });
  }

  /**
   * Runs stages 3 and 4 of admission control (see `admission.ts`), and the transport's own checks. The counts of
   * requests already include this one.
   *
   * @throws {ApiError}
   */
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

  /**
   * Guards against late writes (rule Q5): the client may have timed out and written again, and applying this write
   * would then overwrite the newer value. Such a write gets a `sender`, with which later stages repeat the check.
   *
   * @returns a promise if the request must wait until the node knows whether its client has given up
   * @throws {ApiError} if the write is already late
   */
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
    // Count the requests that lack a token or TLS. An HTTP request that needs no token, such as a health check, is left
    // out, because it needs neither. Every request on a WebSocket (which has no `address`) is counted.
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

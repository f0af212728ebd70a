import { limits } from "./api/limits.ts";
import { type Clock, sleep } from "./clock.ts";
import { abortError, closedError, inRange, messageOf, MufakatError } from "./errors.ts";
import { type RawJson, toRawJson } from "./json.ts";
import { type NodeOptions, Nodes } from "./nodes.ts";
import { type Input, type OperationName, type Output, routes } from "./operations.ts";
import type { RemoteNode } from "./remote-node.ts";
import { RequestIds } from "./request-ids.ts";
import { type Repetition, Retries } from "./retries.ts";
import type { Route } from "./transport.ts";

/** The options of every call. */
export interface RequestOptions {
  readonly signal?: AbortSignal | undefined;
  /** The time for all attempts, on top of any wait that the call asks for. Defaults to the client's. */
  readonly timeoutMs?: number | undefined;
}

export interface CallOptions extends RequestOptions {
  /** Makes a change to locks, sessions or queues execute once, even if another process repeats it. */
  readonly idempotencyKey?: string | undefined;
  /** Executing the call twice does no harm, so it may be retried after an unknown outcome. */
  readonly repeatable?: boolean | undefined;
  /** The time for one attempt, on top of its wait, before the next node is tried. */
  readonly attemptMs?: number | undefined;
  /** Stop retrying after this long, once every reachable node has been tried. */
  readonly retryMs?: number | undefined;
  /** Called just before each attempt. The result belongs to the last attempt. */
  readonly onSend?: (() => void) | undefined;
  /** Called when a `queues.subscribe` has confirmed its acks and waits. Only the connection reports that. */
  readonly onWaiting?: (() => void) | undefined;
}

/** Wraps a call and its retries. It must invoke `call` once, before any `await`, so that requests keep their order. */
export type TraceHook = <Result>(
  operation: OperationName,
  call: (traceparent?: string, tracestate?: string) => Promise<Result>,
) => Promise<Result>;

export interface CallerOptions extends NodeOptions {
  readonly trace?: TraceHook | undefined;
  readonly timeoutMs?: number | undefined;
  readonly parse?: ((text: string) => unknown) | undefined;
  readonly stringify?: ((value: unknown) => string) | undefined;
}

type Fields = Readonly<Record<string, unknown>>;

/** Covers a silent node, a node that waits five seconds for a leader, and a third attempt. */
const DEFAULT_TIMEOUT_MS = 15_000;

/**
 * Runs operations on a cluster for the locks, queues, cache and ledger of the client. {@link Nodes} chooses the node for
 * each attempt, and {@link Retries} decides whether there is another.
 */
export class Caller {
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Set as soon as {@link close} is called. Calls still work until the closers have finished. */
  isClosing = false;
  /** {@link close} awaits each stage in turn: handlers may still publish, and publishes may rely on a lock. */
  readonly closers = {
    workers: new Set<() => Promise<unknown>>(),
    publishers: new Set<() => Promise<unknown>>(),
    leases: new Set<() => Promise<unknown>>(),
  };
  private readonly nodes: Nodes;
  private readonly ids = new RequestIds();
  private closing: Promise<void> | undefined;
  private isClosed = false;

  constructor(private readonly options: CallerOptions) {
    this.clock = options.clock;
    this.timeoutMs = inRange("timeoutMs", options.timeoutMs ?? DEFAULT_TIMEOUT_MS, 1, limits.maxRetryMs);
    this.nodes = new Nodes(options);
  }

  /** A retry of an operation that waits asks only for the rest of the wait. @throws {MufakatError} */
  call<Name extends OperationName>(name: Name, input: Input<Name>, options?: CallOptions): Promise<Output<Name>> {
    const call = (traceparent?: string, tracestate?: string): Promise<Output<Name>> =>
      this.run(name, input, options, traceparent, tracestate);
    return this.options.trace === undefined ? call() : this.options.trace(name, call);
  }

  private async run<Name extends OperationName>(
    name: Name,
    given: Input<Name>,
    options: CallOptions = {},
    traceparent?: string,
    tracestate?: string,
  ): Promise<Output<Name>> {
    const { clock, nodes, ids } = this;
    const { signal, idempotencyKey, onWaiting, attemptMs = Infinity, retryMs = Infinity } = options;
    const route = routeOf(name, options);
    let input: Fields = given ?? {};
    const waitMs = waitOf(route, input);
    const startMs = clock.monotonicMs();
    const budgetMs = waitMs + inRange("timeoutMs", options.timeoutMs ?? this.timeoutMs, 1, limits.maxRetryMs);
    const startWallMs = clock.wallMs();
    const needsId = route.takesId === true && idempotencyKey === undefined && input["request_id"] === undefined;
    const sequence = needsId ? ids.take() : undefined;
    let retries: Retries | undefined;
    try {
      for (let elapsedMs = 0; ; elapsedMs = clock.monotonicMs() - startMs) {
        let node: RemoteNode | undefined;
        try {
          if (this.isClosed) throw closedError();
          if (signal?.aborted === true) throw abortError(signal);
          node = nodes.choose(name, input["queue"]) ?? (await this.connect(budgetMs - elapsedMs, signal));
          elapsedMs = clock.monotonicMs() - startMs;
          if (retries !== undefined) {
            // After a long sleep of this machine, the cluster would have forgotten the request and would execute it again.
            if (clock.wallMs() - startWallMs > waitMs + limits.maxRetryMs || !retries.mayTry(node, elapsedMs)) break;
          }
          const restMs = retries === undefined ? waitMs : Math.max(0, Math.ceil(waitMs - elapsedMs));
          if (restMs < waitMs && route.wait !== undefined) input = { ...input, [route.wait[0]]: restMs / 1000 };
          if (sequence !== undefined) input = { ...input, request_id: ids.print(sequence) };
          options.onSend?.();
          const timeoutMs = Math.min(budgetMs - elapsedMs, restMs + attemptMs);
          const output = await node.send(
            { name, route, input, idempotencyKey, traceparent, tracestate, onWaiting },
            timeoutMs,
            signal,
          );
          return output as Output<Name>;
        } catch (cause) {
          const error =
            cause instanceof MufakatError ? cause : new MufakatError("bad_request", messageOf(cause), { cause });
          if (node !== undefined && error.retryable && error.code !== "limit") nodes.failed(node);
          const failedAtMs = clock.monotonicMs() - startMs;
          retries ??= new Retries(error, repetitionOf(route, options), budgetMs, retryMs);
          retries.record(error, node, failedAtMs - elapsedMs);
          const pauseMs = retries.pauseMs(failedAtMs, clock.random());
          if (pauseMs === undefined) break;
          // The next round reports an abort.
          await sleep(clock, pauseMs, signal).catch(() => {});
        }
      }
      throw retries.failure();
    } finally {
      if (sequence !== undefined) ids.finish(sequence);
    }
  }

  /** Resolves when no request id taken so far can execute after a later one. */
  floorRaised(): Promise<void> {
    return this.ids.floorRaised();
  }

  /** Writes a message or a cached value with the user's `stringify`. */
  stringify(value: unknown): RawJson {
    return toRawJson(value, this.options.stringify);
  }

  /** Reads a message or a cached value with the user's `parse`. */
  parse({ text }: RawJson): unknown {
    try {
      return (this.options.parse ?? JSON.parse)(text);
    } catch (cause) {
      throw new MufakatError("bad_reply", `The value cannot be parsed: ${messageOf(cause)}`, { cause });
    }
  }

  close(): Promise<void> {
    this.isClosing = true;
    return (this.closing ??= this.closeInStages());
  }

  private async closeInStages(): Promise<void> {
    for (const stage of Object.values(this.closers)) await Promise.allSettled([...stage].map((close) => close()));
    this.isClosed = true;
    this.nodes.close();
  }

  private connect(timeoutMs: number, signal: AbortSignal | undefined): Promise<RemoteNode> {
    let cleanUp = (): void => {};
    return new Promise<RemoteNode>((resolve, reject) => {
      const aborted = (): void => signal && reject(abortError(signal));
      const stopTimer = this.clock.after(timeoutMs, () => reject(this.nodes.failure()));
      signal?.addEventListener("abort", aborted);
      cleanUp = () => {
        stopTimer();
        signal?.removeEventListener("abort", aborted);
      };
      this.nodes.connect().then(resolve, reject);
    }).finally(() => cleanUp());
  }
}

function routeOf(name: OperationName, { idempotencyKey: key }: CallOptions): Route {
  if (!Object.hasOwn(routes, name))
    throw new MufakatError("not_found", `There is no operation ${JSON.stringify(name)}.`);
  // Other text does not survive in an HTTP header, and the key must be the same on every transport.
  if (key !== undefined && !/^[!-~]([ -~]*[!-~])?$/.test(key)) {
    throw new MufakatError("bad_request", "idempotencyKey must be printable ASCII, without a space at either end.");
  }
  return routes[name];
}

/** An invalid wait counts as none here; the node refuses it. */
function waitOf({ wait }: Route, input: Fields): number {
  const waitMs = wait === undefined ? 0 : Number(input[wait[0]] ?? wait[1]) * 1000;
  return waitMs > 0 && waitMs <= limits.maxWaitMs ? waitMs : 0;
}

function repetitionOf(route: Route, { idempotencyKey, repeatable }: CallOptions): Repetition {
  if (route.isRead === true) return "read";
  if (route.takesId === true || (idempotencyKey !== undefined && route.takesKey === true)) return "deduplicated";
  return repeatable === true ? "harmless" : "unsafe";
}

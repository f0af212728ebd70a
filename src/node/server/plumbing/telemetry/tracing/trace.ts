// The tracing interface that request handling uses, and that otlp-tracer.ts implements. This file imports no package,
// because the in-memory cluster and the edge gateway bundle it.

export type Attributes = Readonly<Record<string, string | number>>;

export interface Tracer {
  /** @param attributes never from the request's input, which may hold secrets */
  start(operation: string, traceparent: unknown, tracestate: unknown, attributes: Attributes): RequestTrace;
  /** Starts a new trace for a request that this node sends by itself. */
  startCall(name: string): { readonly traceparent: string; end(errorCode: string | undefined): void };
}

/** The span of one request on this node. */
export interface RequestTrace {
  readonly traceId: string;
  /**
   * Runs `work` in this span, so that the spans started by `work` and by everything that it awaits become its children.
   */
  run<Result>(work: () => Result): Result;
  /** @returns undefined if the request is not sampled or has been answered */
  step(name: string, group?: number): Step | undefined;
  end(status: number, errorCode: string | undefined): void;
}

/** A child of a request's span. */
export interface Step {
  event(name: string): void;
  end(errorCode?: string): void;
}

export interface TraceParent {
  readonly traceId: string;
  readonly spanId: string;
  readonly traceFlags: number;
}

const TRACEPARENT = /^(?!ff)([\da-f]{2})-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(-|$)/;

/** Reads a W3C `traceparent`. An invalid one counts as absent, and only versions after 00 may have more fields. */
export function parseTraceparent(value: unknown): TraceParent | undefined {
  const match = typeof value === "string" ? TRACEPARENT.exec(value) : null;
  if (match === null) return undefined;
  const [, version, traceId = "", spanId = "", flags = "", more] = match;
  return version === "00" && more !== "" ? undefined : { traceId, spanId, traceFlags: Number.parseInt(flags, 16) };
}

/** Whether an operation is traced. Health checks and scrapes are not, because they would outnumber all other traces. */
export function hasSpans(operation: string): boolean {
  return !operation.startsWith("node.");
}

let findTrace: (() => RequestTrace | undefined) | undefined;

/** Installs the lookup behind {@link currentTrace}. It is process-wide, like the asynchronous context that it reads. */
export function findTracesWith(find: () => RequestTrace | undefined): void {
  findTrace = find;
}

/**
 * The trace of the request that the caller serves. Call it before handing work to the engine, whose turns serve many
 * requests at once and so have no current trace.
 */
export function currentTrace(): RequestTrace | undefined {
  return findTrace?.();
}

/** Records the time until `work` settles, as a child span of the current request. */
export function asStep<Result>(name: string, work: Promise<Result>, group?: number): Promise<Result> {
  const step = currentTrace()?.step(name, group);
  if (step !== undefined)
    work.then(
      () => step.end(),
      () => step.end("failed"),
    );
  return work;
}

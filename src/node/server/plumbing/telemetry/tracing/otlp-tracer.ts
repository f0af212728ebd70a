import { AsyncLocalStorage } from "node:async_hooks";
import {
  createTraceState,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  trace,
  type Tracer as SpanSource,
} from "@opentelemetry/api";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import { defaultResource, detectResources, envDetector, resourceFromAttributes } from "@opentelemetry/resources";
import { BasicTracerProvider, BatchSpanProcessor, type SpanExporter } from "@opentelemetry/sdk-trace-base";
import type { Logger } from "../../../../../core/kernel/logger.ts";
import { version } from "../../base/version.ts";
import { within } from "../../base/promises.ts";
import {
  type Attributes,
  findTracesWith,
  parseTraceparent,
  type RequestTrace,
  type Step,
  type Tracer,
} from "./trace.ts";
import { tidyOtelVariables } from "./variables.ts";

/** Spans that have ended, and those of them that the collector has accepted. */
export interface SpanCounts {
  ended: number;
  exported: number;
}

/** How long a shutdown waits for the collector. */
const FLUSH_MS = 2_000;
/** The most child spans of one request. Without a cap, listing the queues in Redis would add one for each queue. */
const MAX_STEPS = 32;

const requests = new AsyncLocalStorage<RequestTrace>();

/**
 * Sends spans to a collector. The SDK reads its sampler, headers and batch sizes from the OTEL_* variables, and drops
 * spans while its queue is full. Import this module dynamically, so that nodes without tracing never load the SDK.
 */
export class OtlpTracer implements Tracer {
  readonly counts: SpanCounts = { ended: 0, exported: 0 };
  private readonly provider: BasicTracerProvider;
  private readonly spans: SpanSource;
  private isFailing = false;

  constructor(
    url: string,
    nodeId: string,
    private readonly log: Logger,
  ) {
    tidyOtelVariables();
    const own = { "service.name": "mufakat", "service.version": version, "service.instance.id": nodeId };
    this.provider = new BasicTracerProvider({
      resource: defaultResource()
        .merge(resourceFromAttributes(own))
        .merge(detectResources({ detectors: [envDetector] })),
      spanProcessors: [new BatchSpanProcessor(this.watched(new OTLPTraceExporter({ url })))],
    });
    this.spans = this.provider.getTracer("mufakat", version);
    findTracesWith(() => requests.getStore());
  }

  start(operation: string, traceparent: unknown, tracestate: unknown, attributes: Attributes): RequestTrace {
    const parent = parseTraceparent(traceparent);
    // The SDK drops the invalid members of a `tracestate`, and drops all of it if it has more than 512 characters.
    const state = typeof tracestate === "string" && { traceState: createTraceState(tracestate) };
    const context =
      parent === undefined ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, { ...parent, ...state, isRemote: true });
    const span = this.spans.startSpan(operation, { kind: SpanKind.SERVER, attributes }, context);
    return new RequestSpan(this.spans, span, this.counts);
  }

  startCall(name: string): ReturnType<Tracer["startCall"]> {
    const span = this.spans.startSpan(name, { kind: SpanKind.CLIENT }, ROOT_CONTEXT);
    const { traceId, spanId, traceFlags } = span.spanContext();
    return {
      traceparent: `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`,
      end: (errorCode) => finish(span, this.counts, errorCode, errorCode !== undefined),
    };
  }

  /** Sends the remaining spans. Never rejects. */
  close(): Promise<void> {
    return within(
      FLUSH_MS,
      this.provider.shutdown().catch(() => {}),
    );
  }

  private watched(exporter: SpanExporter): SpanExporter {
    return {
      shutdown: () => exporter.shutdown(),
      export: (spans, done) =>
        exporter.export(spans, (result) => {
          if (result.error === undefined) this.counts.exported += spans.length;
          this.logChange(result.error);
          done(result);
        }),
    };
  }

  private logChange(error: Error | undefined): void {
    if (this.isFailing === (error !== undefined)) return;
    this.isFailing = error !== undefined;
    if (error === undefined) return this.log.info({}, "the trace collector accepts spans again");
    // Prefer the error's code to its message, which may quote the collector's URL and any secret in it.
    const cause = ("code" in error ? error.code : undefined) ?? error.message;
    this.log.warn(
      { error: cause },
      "cannot export spans, so they are dropped: check that the collector accepts OTLP over HTTP",
    );
  }
}

class RequestSpan implements RequestTrace {
  private steps = 0;

  constructor(
    private readonly spans: SpanSource,
    private readonly span: Span,
    private readonly counts: SpanCounts,
  ) {}

  get traceId(): string {
    return this.span.spanContext().traceId;
  }

  run<Result>(work: () => Result): Result {
    return requests.run(this, work);
  }

  step(name: string, group?: number): Step | undefined {
    if (!this.span.isRecording() || ++this.steps > MAX_STEPS) return undefined;
    const child = this.spans.startSpan(name, {}, trace.setSpan(ROOT_CONTEXT, this.span));
    if (group !== undefined) child.setAttribute("mufakat.group", group);
    return {
      event: (event) => void child.addEvent(event),
      end: (errorCode) => finish(child, this.counts, errorCode, errorCode !== undefined && errorCode !== "aborted"),
    };
  }

  /** Ends the span. A refusal such as "the lock is held" is a normal answer, and does not mark the span as failed. */
  end(status: number, errorCode: string | undefined): void {
    this.span.setAttribute("mufakat.status", status);
    finish(this.span, this.counts, errorCode, status >= 500);
  }
}

function finish(span: Span, counts: SpanCounts, errorCode: string | undefined, hasFailed: boolean): void {
  if (!span.isRecording()) return;
  if (errorCode !== undefined) span.setAttribute("mufakat.error", errorCode);
  if (hasFailed) span.setStatus({ code: SpanStatusCode.ERROR });
  span.end();
  counts.ended++;
}

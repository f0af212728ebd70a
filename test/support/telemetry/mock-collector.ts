import { eventually } from "../eventually.ts";

export interface CollectedSpan {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentId: string;
  readonly traceState: string;
  readonly name: string;
  readonly events: readonly string[];
  /** Text attributes, including the resource's. */
  readonly attributes: Readonly<Record<string, string>>;
}

/** Accepts OTLP over HTTP on loopback. */
export class MockCollector implements AsyncDisposable {
  readonly spans: CollectedSpan[] = [];
  /** Every byte received, for tests that search for secrets. */
  received = "";
  headers = new Headers();
  mode: "accept" | "refuse" | "hang" = "accept";
  private readonly closed = Promise.withResolvers<void>();
  private readonly server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    routes: { "/v1/traces": (request) => this.answer(request) },
  });

  get url(): string {
    return this.server.url.origin;
  }

  /** Waits for a span with these fields. */
  span(wanted: Partial<CollectedSpan>): Promise<CollectedSpan> {
    const what = (): string => `the span ${JSON.stringify(wanted)} among ${this.spans.map(({ name }) => name).join()}`;
    return eventually(() => this.spans.find((span) => Bun.deepMatch(wanted, span)), { what });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.closed.resolve();
    await this.server.stop(true);
  }

  private async answer(request: Request): Promise<Response> {
    const sent = await request.bytes();
    const body = Buffer.from(request.headers.get("content-encoding") === "gzip" ? Bun.gunzipSync(sent) : sent);
    if (this.mode === "hang") await this.closed.promise;
    if (this.mode !== "accept") return new Response(null, { status: 400 });
    this.headers = new Headers(request.headers);
    this.received += body.toString("latin1");
    this.spans.push(...fields(body, 1).flatMap(spansOf));
    return new Response(null);
  }
}

/** The field numbers are those of OTLP's `ResourceSpans`. */
function spansOf(resource: Buffer): CollectedSpan[] {
  return fields(resource, 2, 2).map((span) => {
    const id = (field: number): string => fields(span, field)[0]?.toString("hex") ?? "";
    const pairs = [...fields(resource, 1, 1), ...fields(span, 9)];
    return {
      traceId: id(1),
      spanId: id(2),
      parentId: id(4),
      traceState: fields(span, 3).join(),
      name: fields(span, 5).join(),
      events: fields(span, 11, 2).map(String),
      attributes: Object.fromEntries(pairs.map((pair) => [fields(pair, 1).join(), fields(pair, 2, 1).join()])),
    };
  });
}

/** The length-delimited protobuf fields at a path of field numbers. */
function fields(message: Buffer, ...[wanted, ...rest]: number[]): Buffer[] {
  if (wanted === undefined) return [message];
  const found: Buffer[] = [];
  let at = 0;
  const varint = (): number => {
    const byte = message.readUInt8(at++);
    return byte < 128 ? byte : byte - 128 + 128 * varint();
  };
  while (at < message.length) {
    const tag = varint();
    const type = tag & 7;
    const length = type === 1 ? 8 : type === 5 ? 4 : varint();
    if (type === 2 && tag >> 3 === wanted) found.push(...fields(message.subarray(at, at + length), ...rest));
    if (type !== 0) at += length;
  }
  return found;
}

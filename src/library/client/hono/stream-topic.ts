import type { Context } from "./types.ts";
import { onAbort } from "../abort.ts";
import { limits } from "../api/limits.ts";
import { type Clock, listenerClocks, systemClock } from "../clock.ts";
import { inRange, MufakatError } from "../errors.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import { isPermanent } from "../retries.ts";
import type { Topic } from "../topic.ts";
import type { Listener, TopicEvent } from "../topic/listener.ts";
import { readKeys, readPosition } from "../topic/options.ts";
import { readFunction, readNumber, readObject, readText } from "../values.ts";
import { warnOfOutage } from "../warnings.ts";

export interface StreamTopicOptions {
  /** Where a browser without a position begins: after a position, or at `"start"`. By default it gets only new events. */
  readonly after?: number | "start" | undefined;
  /** Keys, or prefixes that end in `*`. Without them, the browser gets every event. */
  readonly keys?: readonly string[] | undefined;
  /** The first event with this key is sent as `end`, and ends the stream. */
  readonly endKey?: string | undefined;
  /** After this long without an event, the stream ends with `idle`. By default it stays open. */
  readonly idleMs?: number | undefined;
  /** The time between heartbeats, which keep proxies from closing a quiet stream. Defaults to 5 seconds. */
  readonly heartbeatMs?: number | undefined;
}

const streamOptions: OptionReaders<StreamTopicOptions> = {
  after: readPosition,
  keys: readKeys,
  endKey: readText,
  idleMs: readNumber,
  heartbeatMs: readNumber,
};

/** `Bun.serve` closes a connection that has been silent for 10 seconds. */
const HEARTBEAT_MS = 5_000;
/** The stream holds this much for a browser before it stops taking events. */
const BUFFER_BYTES = 64 * 1024;
/** A stream is closed if its buffer stays full for this many heartbeats. */
const STALLED_HEARTBEATS = 12;
/** The id of a stream's last event. A browser that sends it back gets 204, which stops an `EventSource`. */
const ENDED = "end";
/** Asks the browser to reconnect after a second. */
const RETRY = "retry: 1000\n\n";
/** `no-transform` and `X-Accel-Buffering` keep compression and nginx from holding events back. */
const HEADERS = {
  "Content-Type": "text/event-stream",
  "Cache-Control": "no-store, no-transform",
  "X-Accel-Buffering": "no",
};

/**
 * Responds with a topic's events as server-sent events. A browser that reconnects continues after its last event,
 * through any server. Its position comes from the header `Last-Event-ID`, or else from the query's `lastEventId`.
 *
 * @example
 * ```ts
 * const app = new Hono().get("/orders", (c) => streamTopic(c, cluster.topic("orders"), { keys: ["paid"] }));
 * await (await app.request("/orders")).body?.cancel();
 * ```
 */
export async function streamTopic<Data>(c: Context, topic: Topic<Data>, given?: StreamTopicOptions): Promise<Response> {
  readFunction(readObject(topic, "The topic")["listen"], "The topic's listen");
  const options = readOptions("streamTopic", given, streamOptions);
  const { after, keys, endKey } = options;
  const lastId = c.req.header("Last-Event-ID") || c.req.query("lastEventId") || undefined;
  const stream = new EventStream(options);
  if (lastId === ENDED) return c.body(null, 204);
  if (lastId !== undefined && !(/^\d+$/.test(lastId) && Number.isSafeInteger(Number(lastId)))) {
    return c.json({ error: { code: "bad_request", message: "Last-Event-ID must be the id of an event." } }, 400);
  }
  // Hono drops the body of a response to HEAD without cancelling it, which would leave the listener running.
  if (c.req.method === "HEAD") return c.body(null, 200, HEADERS);
  const { signal } = c.req.raw;
  const stopListening = onAbort(signal, stream.close);
  if (signal.aborted) stream.close();
  try {
    const listener = await topic.listen((_, event) => stream.sendEvent(event), {
      after: lastId === undefined ? after : Math.max(Number(lastId), typeof after === "number" ? after : 0),
      keys: keys === undefined || endKey === undefined ? keys : [...new Set([...keys, endKey])],
      onGap: () => stream.send("event: gap\ndata: {}\n\n"),
      // An error comes with an event only if the client's `parse` has refused it, and the stream needs just the text.
      onError: (error, event) =>
        event ? stream.sendEvent(event) : warnOfOutage("a topic's stream cannot read", error as MufakatError),
      signal: stream.signal,
    });
    stream.open(listener);
    // If an error has stopped the listener, the browser reconnects, and that request throws it.
    void listener.closed.then(stream.close, stream.close).then(stopListening);
  } catch (error) {
    stream.close();
    stopListening();
    if (!(error instanceof MufakatError) || (isPermanent(error) && !/^(closed|aborted)$/.test(error.code))) throw error;
    // An `EventSource` gives up at any status but 200. It reconnects after a stream that is empty.
    c.error = error;
  }
  return c.body(stream.body, 200, HEADERS);
}

/** The body of one response. A browser that reads slowly holds up only its own listener, and may then get a gap. */
class EventStream {
  readonly body: ReadableStream<Uint8Array>;
  private readonly stop = new AbortController();
  readonly signal = this.stop.signal;
  private readonly encoder = new TextEncoder();
  private readonly heartbeatMs: number;
  private readonly idleMs: number;
  private controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Set while the listener waits for room in the buffer. */
  private onRoom: (() => void) | undefined;
  private stopTimer: (() => void) | undefined;
  private stopIdleTimer: (() => void) | undefined;
  private stalledHeartbeats = 0;
  /** Measures `idleMs`. Heartbeats concern the connection, so they stay on real time when a test advances this clock. */
  private clock: Clock = systemClock;
  private activeAtMs = 0;

  constructor(private readonly options: StreamTopicOptions) {
    this.idleMs = inRange("idleMs", options.idleMs ?? Infinity, 1, Infinity);
    this.heartbeatMs = inRange("heartbeatMs", options.heartbeatMs ?? HEARTBEAT_MS, 1, limits.maxWaitMs);
    this.body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => void (this.controller = controller),
        pull: () => this.resume(),
        cancel: () => {
          this.controller = undefined;
          this.close();
        },
      },
      { highWaterMark: BUFFER_BYTES, size: (chunk) => chunk?.length ?? 0 },
    );
    this.write(RETRY);
  }

  /** Sends the first heartbeat, so that the browser has a position before the first event. */
  open(listener: Listener): void {
    this.clock = listenerClocks.get(listener) ?? systemClock;
    this.activeAtMs = this.clock.monotonicMs();
    this.beat(listener);
    if (this.idleMs < Infinity) this.endIfIdle();
  }

  sendEvent({ position, key, publishedAtMs, raw }: TopicEvent): Promise<void> | undefined {
    const head = JSON.stringify({ position, key, publishedAtMs }).slice(0, -1);
    // A line break would end the field. In JSON it can only be white space.
    const data = `${head},"data":${raw.replaceAll(/[\r\n]/g, " ")}}`;
    this.activeAtMs = this.clock.monotonicMs();
    if (key === undefined || key !== this.options.endKey) return this.send(`id: ${position}\ndata: ${data}\n\n`);
    this.end("end", data);
    return undefined;
  }

  /** @returns a promise if the buffer is full. It resolves once there is room, or the stream has closed */
  send(text: string): Promise<void> | undefined {
    this.write(text);
    if (this.controller === undefined || (this.controller.desiredSize ?? 0) > 0) return undefined;
    return new Promise((resolve) => (this.onRoom = resolve));
  }

  readonly close = (): void => {
    this.controller?.close();
    this.controller = undefined;
    this.stopTimer?.();
    this.stopIdleTimer?.();
    this.stop.abort();
    this.resume();
  };

  /** A heartbeat carries the listener's position, which advances in a quiet topic too. An old one would cause a gap. */
  private beat(listener: Listener): void {
    if (!this.isFull) this.write(`event: heartbeat\nid: ${listener.position}\ndata: {}\n\n`);
    else if (++this.stalledHeartbeats >= STALLED_HEARTBEATS) this.close();
    if (!this.signal.aborted) this.stopTimer = systemClock.after(this.heartbeatMs, () => this.beat(listener));
  }

  /** While the buffer is full, events may be waiting behind it. */
  private endIfIdle(): void {
    const leftMs = this.isFull ? this.heartbeatMs : this.activeAtMs + this.idleMs - this.clock.monotonicMs();
    if (leftMs <= 0) this.end("idle", "{}");
    if (this.signal.aborted) return;
    this.stopIdleTimer = this.clock.after(Math.min(Math.ceil(leftMs), limits.maxWaitMs), () => this.endIfIdle());
  }

  private get isFull(): boolean {
    return (this.controller?.desiredSize ?? 0) <= 0;
  }

  private end(type: "end" | "idle", data: string): void {
    this.write(`event: ${type}\nid: ${ENDED}\ndata: ${data}\n\n`);
    this.close();
  }

  private write(text: string): void {
    this.controller?.enqueue(this.encoder.encode(text));
  }

  private resume(): void {
    this.stalledHeartbeats = 0;
    // The time that the browser has kept the listener waiting does not count as idle.
    if (this.onRoom !== undefined) this.activeAtMs = this.clock.monotonicMs();
    this.onRoom?.();
    this.onRoom = undefined;
  }
}

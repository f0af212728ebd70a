import type { Caller, RequestOptions } from "../caller.ts";
import { listenerClocks } from "../clock.ts";
import { bindContext } from "../context.ts";
import { closedError, MufakatError } from "../errors.ts";
import type { Output } from "../operations.ts";
import { PollingListener } from "../polling-listener.ts";
import type { SharedReads } from "../shared-reads.ts";
import { warn } from "../warnings.ts";

export interface TopicEvent {
  /** Increases from event to event, but not by one. Pass it as `after` to continue with the next event. */
  readonly position: number;
  readonly key: string | undefined;
  readonly publishedAtMs: number;
  /** The data as the publisher wrote it. */
  readonly raw: string;
}

export interface Gap {
  /** The listener has had every event up to this position, and may have missed some after it. */
  readonly after: number;
}

export interface ListenOptions extends RequestOptions {
  /**
   * A position, also as text, or `"start"` for all events that are kept. Without it, the listener gets only new events.
   */
  readonly after?: number | "start" | (string & {}) | undefined;
  /** Keys, or prefixes that end in `*`. Without them, the listener gets every event. */
  readonly keys?: readonly string[] | undefined;
  /** Called and awaited where events may be missing. Without it, the listener stops there with the error `gap`. */
  readonly onGap?: ((gap: Gap) => unknown) | undefined;
  /**
   * Gets the error of the handler with its event, or that of `onGap`, and the listener goes on. Without it, or if it
   * throws, the listener stops before that event. It also gets the cause of an outage, which never stops a listener,
   * and a lasting refusal such as that of a revoked token, which does.
   */
  readonly onError?: ((error: unknown, event?: TopicEvent) => unknown) | undefined;
  /** Closes the listener. */
  readonly signal?: AbortSignal | undefined;
}

export interface Listener extends AsyncDisposable {
  /** Pass this as `after` to let another listener continue from here. It advances when an event's handler has ended. */
  readonly position: number;
  /**
   * Resolves when the listener is closed and its last handler has ended. Rejects if an error or a gap has stopped it,
   * which is an unhandled rejection unless you await or catch it.
   */
  readonly closed: Promise<void>;

  /**
   * Starts no further handler. It does not wait for the running one, so a handler may await it.
   *
   * @example
   * ```ts
   * const listener = await cluster.topic("orders").listen((order) => console.log(order));
   * await listener.close();
   * ```
   */
  close(): Promise<void>;
}

export type EventHandler<Data> = (data: Data, event: TopicEvent) => unknown;

export interface ListenRequest<Data> extends Omit<ListenOptions, "after" | "keys"> {
  readonly topic: string;
  readonly handler: EventHandler<Data>;
  readonly after: number | "start" | undefined;
  /** The filters, separated by commas. */
  readonly key: string | undefined;
}

type Page = Output<"topics.read">;

/** Resolves once the listener has a position, so that it gets every event that is published afterwards (rule E2). */
export async function listen<Data>(
  caller: Caller,
  reads: SharedReads<"topics.read">,
  request: ListenRequest<Data>,
): Promise<Listener> {
  const { topic, key, after, signal, timeoutMs } = request;
  // Bind the callbacks to the caller's async context before the first `await`, which may run in another request's
  // context.
  const handler = bindContext(request.handler);
  const bound = { ...request, handler, onGap: bindContext(request.onGap), onError: bindContext(request.onError) };
  const first = await caller.call("topics.read", { topic, key, after }, { signal, timeoutMs });
  if (caller.isClosing) throw closedError();
  return new TopicListener(caller, reads, bound, first);
}

class TopicListener<Data> extends PollingListener implements Listener {
  position: number;
  readonly closed: Promise<void>;

  constructor(
    caller: Caller,
    private readonly reads: SharedReads<"topics.read">,
    private readonly request: ListenRequest<Data>,
    first: Page,
  ) {
    super(caller, "topic", request.onError);
    listenerClocks.set(this, caller.clock);
    const { after } = request;
    this.position = typeof after === "number" ? after : (first.events[0]?.position ?? first.next + 1) - 1;
    this.closed = this.start(request.signal, () => this.run(first));
  }

  private async run(first: Page): Promise<void> {
    const { signal } = this.stop;
    for (let page: Page | undefined = first; page !== undefined && !signal.aborted;) {
      // Fetch the next page while this one is being handled.
      const next = this.readAfter(page.next);
      if (page.gap && !(await this.passGap())) return;
      for (const { data, position, key, published_at_ms: publishedAtMs } of page.events) {
        if (signal.aborted) return;
        const event = { position, key, publishedAtMs, raw: data.text };
        try {
          const result = this.request.handler(this.caller.parse(data) as Data, event);
          if (result !== undefined) await (result as Promise<unknown>);
        } catch (error) {
          if (!(await this.passError(error, event))) return;
        }
        this.position = position;
      }
      this.position = page.next;
      page = await next;
    }
  }

  private readAfter(after: number): Promise<Page | undefined> {
    const { topic, key } = this.request;
    return this.persist((signal) => this.reads.read({ topic, key, after }, signal));
  }

  /** @returns whether the listener goes on behind the gap */
  private async passGap(): Promise<boolean> {
    const { onGap, topic } = this.request;
    const gap = { after: this.position };
    if (onGap === undefined) {
      const message =
        `The listener of topic ${JSON.stringify(topic)} has stopped, because events after position ${gap.after} may be ` +
        "missing: it fell behind the topic's retention, or the cluster was restored. Pass `onGap` to catch up and go on.";
      throw new MufakatError("gap", message, { details: gap });
    }
    try {
      await onGap(gap);
      return true;
    } catch (error) {
      return this.passError(error);
    }
  }

  /**
   * A closed listener stops without rejecting, because a shutdown often makes its last handler fail.
   *
   * @returns whether the listener goes on behind the event or gap that has failed
   */
  private async passError(error: unknown, event?: TopicEvent): Promise<boolean> {
    const { onError, topic } = this.request;
    const isClosed = this.stop.signal.aborted;
    if (onError !== undefined) await onError(error, event);
    else if (isClosed) warn(`the last handler of a closed listener of topic ${JSON.stringify(topic)} failed:`, error);
    else throw error;
    return !isClosed;
  }
}

// A route returns a streamed response before it has done its work. `withLock` therefore copies such a body to the
// visitor, which tells it when the route has finished.
import { systemClock } from "../clock.ts";
import type { Context } from "./types.ts";

/** A body that is in memory can be read to its end within this time and this many chunks. */
const COMPLETE = { ms: 10, chunks: 16 };
/** How far the route may run ahead of its visitor. */
const MAX_WAITING_BYTES = 1024 * 1024;
/** Without a visitor, the copy pauses this long after that many bytes. An endless body would otherwise starve all timers. */
const DISCARD_PAUSE_MS = 10;

const ignore = (): void => {};

/**
 * Call it before the route runs. It notes the responses of Hono's helpers for JSON and text, and so saves the common
 * case the check of {@link isStreamed}, which adds half to the CPU time of a small request.
 *
 * @returns a function that tells whether the route's response is streamed
 */
export function watchResponse(c: Context): () => boolean | Promise<boolean> {
  let complete: unknown;
  for (const name of ["json", "text", "html"] as const) {
    const make = c[name] as (...args: unknown[]) => unknown;
    const value = (...args: unknown[]): unknown => {
      const response = make.apply(c, args);
      if (name === "json" || typeof args[0] === "string") complete = response;
      return response;
    };
    // In Hono 5 the helpers are getters, to which nothing can be assigned.
    Object.defineProperty(c, name, { value, configurable: true, writable: true });
  }
  return () => c.res !== complete && isStreamed(c.res);
}

/** Reads a copy of the body, because the Fetch API does not tell how a response was made. */
async function isStreamed(response: Response): Promise<boolean> {
  if (response.body === null || response.body.locked || response.bodyUsed) return false;
  const reader = (response.clone().body as ReadableStream).getReader();
  const { promise: isLate, resolve } = Promise.withResolvers<true>();
  const stopTimer = systemClock.after(COMPLETE.ms, () => resolve(true));
  const hasMore = async (): Promise<boolean> => {
    for (let chunks = 0; chunks <= COMPLETE.chunks; chunks++) if ((await reader.read()).done) return false;
    return true;
  };
  const result = await Promise.race([hasMore().catch(() => true), isLate]);
  stopTimer();
  if (result) reader.cancel().catch(ignore);
  return result;
}

/**
 * Copies a body to its visitor. It goes on reading after the visitor has left, so that the route can finish. It cancels
 * the body if the visitor takes nothing for `graceMs`.
 */
export class BodyCopy {
  readonly body: ReadableStream<Uint8Array>;
  private readonly reader: ReadableStreamDefaultReader<Uint8Array>;
  private readonly writer: WritableStreamDefaultWriter<Uint8Array>;
  private waitingBytes = 0;
  private failure: { readonly error: unknown } | undefined;
  private hasEnded = false;
  private hasLeft = false;
  private stopTimer: (() => void) | undefined;
  private wake = ignore;

  constructor(
    source: ReadableStream<Uint8Array>,
    private readonly graceMs: number,
  ) {
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    this.body = readable;
    this.reader = source.getReader();
    this.writer = writable.getWriter();
    this.writer.closed.catch(() => {
      this.hasLeft = true;
      this.awaitVisitor();
      this.wake();
    });
  }

  /** Resolves when the route has ended its body. Rejects if that has failed or was cancelled. */
  async run(): Promise<void> {
    try {
      for (let chunk = await this.reader.read(); !chunk.done; chunk = await this.reader.read()) {
        this.pass(chunk.value);
        while (this.waitingBytes > MAX_WAITING_BYTES && this.failure === undefined) {
          await new Promise<void>((resolve) => {
            if (this.hasLeft) systemClock.after(DISCARD_PAUSE_MS, resolve);
            else this.wake = resolve;
          });
          if (this.hasLeft) this.waitingBytes = 0;
        }
      }
      if (this.failure !== undefined) throw this.failure.error;
    } finally {
      this.hasEnded = true;
      this.stopTimer?.();
    }
  }

  cancel(error: unknown): void {
    this.failure ??= { error };
    this.reader.cancel(error).catch(ignore);
    this.wake();
  }

  /** Ends the visitor's body when `work` has. After a failure, the body breaks off and so does not look complete. */
  endAfter(work: Promise<unknown>): void {
    work
      .then(
        () => this.writer.close(),
        (error: unknown) => this.writer.abort(error),
      )
      .catch(ignore);
  }

  private pass(chunk: Uint8Array): void {
    const bytes = chunk.length;
    this.waitingBytes += bytes;
    this.awaitVisitor();
    this.writer.write(chunk).then(() => {
      this.waitingBytes -= bytes;
      this.stopTimer?.();
      this.stopTimer = undefined;
      if (this.waitingBytes > 0) this.awaitVisitor();
      this.wake();
    }, ignore);
  }

  private awaitVisitor(): void {
    if (this.hasEnded) return;
    this.stopTimer ??= systemClock.after(this.graceMs, () =>
      this.cancel(new Error(`The visitor has taken nothing of the response for ${this.graceMs} ms.`)),
    );
  }
}

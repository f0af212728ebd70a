/** Reads input that may stay open for a long time, such as the output of `tail -f`. */
import type { StopSignals } from "../../context.ts";
import { CliError } from "../cli-error.ts";
import { pause } from "../pause.ts";

export const PAUSE = Symbol("pause");

/** How long the reader waits for more input, in total, before it reports a pause. */
const LINGER_MS = 50;
/** The most that is read after a stop signal. This is what a pipe holds on Linux. */
const DRAINED_BYTES = 64 * 1024;

export function interruption(): CliError {
  return new CliError("interrupted", "a signal has stopped the command.");
}

/**
 * Yields the input's chunks, and `PAUSE` whenever the caller should act on what it has. A stop signal ends the input
 * after what its writer has already written. A second signal ends the process.
 *
 * @throws {CliError} `interrupted`, after a last `PAUSE`
 */
export async function* withPauses(
  input: AsyncIterable<Uint8Array>,
  signals: StopSignals,
): AsyncGenerator<Uint8Array | typeof PAUSE> {
  const stop = new AbortController();
  const unsubscribe = signals.subscribe(() => {
    unsubscribe();
    stop.abort();
  });
  const chunks = new Chunks(input);
  try {
    while (!stop.signal.aborted) {
      const chunk = await chunks.next(stop.signal);
      if (chunk === undefined && !stop.signal.aborted) return;
      if (chunk !== undefined) yield chunk;
    }
    chunks.linger();
    for (let drained = 0; drained < DRAINED_BYTES;) {
      const chunk = await chunks.next();
      if (!(chunk instanceof Uint8Array)) break;
      drained += chunk.length;
      yield chunk;
    }
    yield PAUSE;
    throw interruption();
  } finally {
    unsubscribe();
    chunks.close();
  }
}

class Chunks {
  private readonly iterator: AsyncIterator<Uint8Array>;
  private pending: Promise<IteratorResult<Uint8Array>> | undefined;
  /** Only the time spent waiting counts. Otherwise a slow request would split the next batch of a large file. */
  private leftMs = Infinity;

  constructor(input: AsyncIterable<Uint8Array>) {
    this.iterator = input[Symbol.asyncIterator]();
  }

  linger(): void {
    this.leftMs = Math.min(this.leftMs, LINGER_MS);
  }

  /** @returns undefined at the end of the input */
  async next(signal?: AbortSignal): Promise<Uint8Array | typeof PAUSE | undefined> {
    this.pending ??= this.iterator.next();
    const startMs = performance.now();
    const over = new AbortController();
    const timeout = pause(this.leftMs, signal ? AbortSignal.any([signal, over.signal]) : over.signal);
    const step = await Promise.race([this.pending, timeout]).finally(() => over.abort());
    if (step === undefined) {
      this.leftMs = Infinity;
      return PAUSE;
    }
    this.pending = undefined;
    this.leftMs -= performance.now() - startMs;
    this.linger();
    return step.done === true ? undefined : step.value;
  }

  /** Does not wait, because an iterator ends only after its pending read. */
  close(): void {
    void this.iterator.return?.().catch(() => {});
  }
}

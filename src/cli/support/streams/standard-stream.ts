import { exitCode } from "../exit-code.ts";

/** The subset of Node's writable stream that is used here. */
export interface NodeStream {
  readonly isTTY?: boolean;
  write(chunk: string | Uint8Array, done: (error?: Error | null) => void): unknown;
  on(event: "error", listener: (error: Error) => void): unknown;
}

/**
 * Wraps a standard stream and tracks whether its writes have been flushed. A pipe buffers 64 KiB; the rest waits in
 * this process and is lost if the process exits first.
 *
 * Only the callbacks of non-empty writes are reliable: an empty write calls back immediately, and after an error Bun
 * reports success for every further write.
 */
export class StandardStream {
  private pendingWrites = 0;
  private failure: Error | undefined;
  private waiting: (() => void)[] = [];

  constructor(private readonly stream: NodeStream) {
    stream.on("error", (error) => this.fail(error));
  }

  get isTTY(): boolean {
    return this.stream.isTTY === true;
  }

  /** The write error, if any. A reader that closes the pipe, as `head` does, is not an error. */
  get error(): Error | undefined {
    return (this.failure as NodeJS.ErrnoException | undefined)?.code === "EPIPE" ? undefined : this.failure;
  }

  readonly write = (chunk: string | Uint8Array): void => {
    if (this.failure !== undefined || chunk.length === 0) return;
    this.pendingWrites += 1;
    this.stream.write(chunk, (error) => {
      this.pendingWrites -= 1;
      if (error instanceof Error) this.fail(error);
      else if (this.pendingWrites === 0) this.release();
    });
  };

  /** Resolves to true once all writes are flushed, or to false if the stream fails or the signal aborts first. */
  async taken(signal?: AbortSignal): Promise<boolean> {
    if (this.pendingWrites > 0 && this.failure === undefined && signal?.aborted !== true) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.waiting.push(resolve);
      signal?.addEventListener("abort", () => resolve(), { once: true });
      await promise;
    }
    return this.pendingWrites === 0 && this.failure === undefined;
  }

  private fail(error: Error): void {
    this.failure ??= error;
    this.release();
  }

  private release(): void {
    const waiting = this.waiting;
    this.waiting = [];
    for (const resolve of waiting) resolve();
  }
}

/**
 * Flushes standard output and standard error.
 *
 * @param signal stops waiting for a stalled reader
 * @returns the exit code, changed to a failure if the output could not be written
 */
export async function outputWritten(
  code: number,
  { stdout, stderr }: { readonly stdout: StandardStream; readonly stderr: StandardStream },
  signal?: AbortSignal,
): Promise<number> {
  await stdout.taken(signal);
  const { error } = stdout;
  if (error !== undefined) stderr.write(`mufakat: standard output cannot be written: ${error.message}\n`);
  await stderr.taken(signal);
  return error === undefined || code !== exitCode.ok ? code : exitCode.failure;
}

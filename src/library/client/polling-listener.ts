import { messageOf } from "../../core/kernel/thrown.ts";
import { onAbort } from "./abort.ts";
import type { Caller } from "./caller.ts";
import { sleep } from "./clock.ts";
import { MufakatError } from "./errors.ts";
import { readClosingOptions } from "./options.ts";
import { isPermanent } from "./retries.ts";
import { failureWarning, warn } from "./warnings.ts";

/** The pause after a read has failed with all its retries. */
const PAUSE_MS = 1_000;
const warnOfFailure = failureWarning();

/** What the listeners of topics and of stores share: how they close, and how they wait out an outage. */
export class PollingListener {
  protected readonly stop = new AbortController();

  constructor(
    protected readonly caller: Caller,
    private readonly kind: "topic" | "store",
    private readonly onOutage: ((error: unknown) => unknown) | undefined,
  ) {}

  readonly close = async (given: object = {}): Promise<void> => {
    readClosingOptions("listener.close", given, {});
    this.stop.abort();
  };

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @param signal closes the listener @returns the listener's `closed` */
  protected start(signal: AbortSignal | undefined, run: () => Promise<void>): Promise<void> {
    const { caller, stop } = this;
    const closer = (): Promise<void> => this.close().then(() => closed);
    caller.closers.workers.add(closer);
    const stopListening = onAbort(signal, () => stop.abort());
    if (signal?.aborted) stop.abort();
    // The handler may use the listener, so `listen` must return first. Nothing catches a rejection here, so that the
    // process does not keep running with a dead listener.
    const closed = new Promise<void>((resolve) => caller.clock.defer(resolve)).then(run).finally(() => {
      stop.abort();
      stopListening();
      caller.closers.workers.delete(closer);
    });
    return closed;
  }

  /**
   * Retries through any outage.
   *
   * @returns undefined once the listener is closed
   * @throws {MufakatError} if the read is refused for good, such as after its token was revoked
   */
  protected persist<Result>(read: (signal: AbortSignal) => Promise<Result>): Promise<Result | undefined> {
    const reading = this.retry(read);
    // A listener reads ahead, and awaits the result only after its handlers have ended.
    reading.catch(() => {});
    return reading;
  }

  private async retry<Result>(read: (signal: AbortSignal) => Promise<Result>): Promise<Result | undefined> {
    const { signal } = this.stop;
    while (!signal.aborted) {
      try {
        return await read(signal);
      } catch (error) {
        if (signal.aborted || (error instanceof MufakatError && error.code === "closed")) break;
        const isFinal = error instanceof MufakatError && isPermanent(error);
        if (!isFinal || this.onOutage !== undefined) void this.reportOutage(error);
        if (isFinal) throw error;
        await sleep(this.caller.clock, PAUSE_MS, signal).catch(() => {});
      }
    }
    return undefined;
  }

  private async reportOutage(error: unknown): Promise<void> {
    const { onOutage } = this;
    try {
      if (onOutage === undefined) warnOfFailure(`a listener of a ${this.kind} waits for the cluster`, error);
      else await onOutage(error);
    } catch (failure) {
      warn(`a listener's onError failed: ${messageOf(failure)}`);
    }
  }
}

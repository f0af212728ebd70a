import { onAbort } from "./abort.ts";
import { limits } from "./api/limits.ts";
import type { Caller } from "./caller.ts";
import { abortError, type MufakatError } from "./errors.ts";
import type { Input, Output } from "./operations.ts";

interface SharedRead<Page> {
  readonly page: Promise<Page>;
  readonly withdrawal: AbortController;
  listeners: number;
}

/** A listener's read fails at this many refusals at a limit. Fewer can be a burst of other requests. */
const MAX_REFUSALS = 3;

/**
 * The call options of a listener's read. Its usual retries would hide a node that has no room for more listeners: each
 * asks only for the rest of the wait, and the last succeeds because it does not wait.
 */
export function waitingRead(signal: AbortSignal): { signal: AbortSignal; isFinal: (error: MufakatError) => boolean } {
  let refusals = 0;
  return { signal, isFinal: ({ code }) => code === "limit" && ++refusals >= MAX_REFUSALS };
}

/**
 * Merges the reads of a client's listeners that wait at the same position into one request. Listeners that keep up
 * reach the same position with their next event, and a slow one falls behind without holding up the others.
 */
export class SharedReads<Name extends "topics.read" | "stores.changes"> {
  private readonly reads = new Map<string, SharedRead<Output<Name>>>();

  constructor(
    private readonly caller: Caller,
    private readonly operation: Name,
  ) {}

  /** Waits for the events or changes after a position. @throws {MufakatError} */
  read(input: Input<Name>, signal: AbortSignal): Promise<Output<Name>> {
    if (signal.aborted) return Promise.reject(abortError(signal));
    const id = JSON.stringify(input);
    const read = this.reads.get(id) ?? this.start(id, input);
    read.listeners++;
    return new Promise((resolve, reject) => {
      const stopListening = onAbort(signal, () => {
        reject(abortError(signal));
        if (--read.listeners > 0) return;
        this.forget(id, read.withdrawal);
        read.withdrawal.abort();
      });
      read.page.then(resolve, reject).finally(stopListening);
    });
  }

  private start(id: string, given: Input<Name>): SharedRead<Output<Name>> {
    const withdrawal = new AbortController();
    const input = { ...given, wait: limits.maxListenStepMs / 1000 };
    const page = this.caller.call(this.operation, input, waitingRead(withdrawal.signal));
    const read = { page: page.finally(() => this.forget(id, withdrawal)), withdrawal, listeners: 0 };
    this.reads.set(id, read);
    return read;
  }

  private forget(id: string, withdrawal: AbortController): void {
    if (this.reads.get(id)?.withdrawal === withdrawal) this.reads.delete(id);
  }
}

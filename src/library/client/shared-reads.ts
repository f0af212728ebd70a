import { onAbort } from "./abort.ts";
import { limits } from "./api/limits.ts";
import type { Caller } from "./caller.ts";
import { abortError } from "./errors.ts";
import type { Input, Output } from "./operations.ts";

interface SharedRead<Page> {
  readonly page: Promise<Page>;
  readonly withdrawal: AbortController;
  listeners: number;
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
    const page = this.caller.call(this.operation, input, { signal: withdrawal.signal });
    const read = { page: page.finally(() => this.forget(id, withdrawal)), withdrawal, listeners: 0 };
    this.reads.set(id, read);
    return read;
  }

  private forget(id: string, withdrawal: AbortController): void {
    if (this.reads.get(id)?.withdrawal === withdrawal) this.reads.delete(id);
  }
}

import { onAbort } from "../abort.ts";
import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { abortError } from "../errors.ts";
import type { Output } from "../operations.ts";

export type Page = Output<"topics.read">;

interface SharedRead {
  readonly page: Promise<Page>;
  readonly withdrawal: AbortController;
  listeners: number;
}

/**
 * Merges the reads of a client's listeners that wait at the same position into one request. Listeners that keep up
 * reach the same position with their next event, and a slow one falls behind without holding up the others.
 */
export class SharedReads {
  private readonly reads = new Map<string, SharedRead>();

  constructor(private readonly caller: Caller) {}

  /** Waits for the events after a position. @throws {MufakatError} */
  read(topic: string, key: string | undefined, after: number, signal: AbortSignal): Promise<Page> {
    if (signal.aborted) return Promise.reject(abortError(signal));
    const id = JSON.stringify([topic, key, after]);
    const read = this.reads.get(id) ?? this.start(id, topic, key, after);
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

  private start(id: string, topic: string, key: string | undefined, after: number): SharedRead {
    const withdrawal = new AbortController();
    const input = { topic, key, after, wait: limits.maxListenStepMs / 1000 };
    const page = this.caller.call("topics.read", input, { signal: withdrawal.signal });
    const read = { page: page.finally(() => this.forget(id, withdrawal)), withdrawal, listeners: 0 };
    this.reads.set(id, read);
    return read;
  }

  private forget(id: string, withdrawal: AbortController): void {
    if (this.reads.get(id)?.withdrawal === withdrawal) this.reads.delete(id);
  }
}

import { nodeLimits } from "../../../node/limits.ts";
import { pause } from "../pause.ts";

/**
 * Standard input that can still be read after its consumer has failed. With containerd, `kubectl exec -i` never
 * returns if the program exits while more input than a pipe holds is unread.
 */
export class DrainableInput implements AsyncIterable<Uint8Array> {
  private readonly chunks: AsyncIterator<Uint8Array>;

  constructor(input: AsyncIterable<Uint8Array>) {
    this.chunks = input[Symbol.asyncIterator]();
  }

  /** The iterator has no `return`, so a loop that ends early leaves the input open. */
  [Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    return { next: () => this.chunks.next() };
  }

  /** Reads and discards the rest of the input. Gives up if the input stalls, fails or goes on for too long. */
  async drain(): Promise<void> {
    const deadlineMs = performance.now() + nodeLimits.maxDrainMs;
    while (performance.now() < deadlineMs) {
      const arrived = new AbortController();
      const silence = pause(nodeLimits.maxDrainSilenceMs, arrived.signal);
      const next = await Promise.race([this.chunks.next().catch(() => undefined), silence]);
      arrived.abort();
      if (next === undefined || next.done === true) return;
    }
  }
}

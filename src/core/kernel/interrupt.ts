/** The part of an `AbortController` and its signal that a request uses, without the cost of an `EventTarget`. */
export class Interrupt {
  aborted = false;
  reason: unknown;
  private listeners: (() => void)[] = [];

  abort(reason?: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    for (const listener of this.listeners) listener();
  }

  addEventListener(_type: "abort", listener: () => void, _options?: { readonly once: true }): void {
    this.listeners.push(listener);
  }

  removeEventListener(_type: "abort", listener: () => void): void {
    this.listeners = this.listeners.filter((other) => other !== listener);
  }
}

/** An `AbortSignal` or an {@link Interrupt}. */
export type CancelSignal = Readonly<Omit<Interrupt, "abort">>;

/**
 * The client of a write that could overwrite a newer one. Any code that delays such a write must check `isLate` before
 * it continues.
 */
export interface Sender {
  /** The client may have timed out and written again, so this write must not begin (rule Q5). */
  readonly isLate: boolean;
}

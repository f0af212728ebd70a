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

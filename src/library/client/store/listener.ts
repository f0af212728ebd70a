import type { Caller, RequestOptions } from "../caller.ts";
import { bindContext } from "../context.ts";
import { closedError } from "../errors.ts";
import { PollingListener } from "../polling-listener.ts";
import type { SharedReads } from "../shared-reads.ts";
import { describeValue } from "../values.ts";
import { warn } from "../warnings.ts";
import { reworded } from "./operations.ts";
import { type Range, type Snapshot, takeSnapshot, type WireChange } from "./snapshot.ts";

export interface StoreChange<Value = unknown> {
  readonly key: string;
  /** Undefined if the key was deleted or has expired. */
  readonly value: Value | undefined;
  readonly version: string;
}

export interface StoreListenOptions extends RequestOptions {
  /** Without it, the listener follows every key. */
  readonly prefix?: string | undefined;
  /**
   * Gets the errors of the handler and of `parse`, and the cause of an outage. The listener goes on after all of them.
   * Defaults to a warning.
   */
  readonly onError?: ((error: unknown) => unknown) | undefined;
  /** Closes the listener. */
  readonly signal?: AbortSignal | undefined;
}

export interface StoreListener<Value = unknown> extends AsyncDisposable {
  /**
   * The live copy of the keys. It takes a transaction's changes at once, just before the handler gets them. During an
   * outage it keeps the last values.
   */
  readonly values: ReadonlyMap<string, Value>;
  /**
   * Resolves when the listener is closed and its last handler has ended. Rejects if the cluster refuses it for good, as
   * with a revoked token. That is an unhandled rejection unless you await or catch it.
   */
  readonly closed: Promise<void>;

  /**
   * Starts no further handler, and stops updating `values`. It does not wait for the running handler, so a handler may
   * await it.
   *
   * @example
   * ```ts
   * const listener = await cluster.store("flags").listen((changes) => console.log(changes));
   * await listener.close();
   * ```
   */
  close(): Promise<void>;
}

export type ChangeHandler<Value> = (changes: StoreChange<Value>[]) => unknown;

interface ListenRequest<Value> extends Omit<StoreListenOptions, "prefix"> {
  readonly range: Range;
  readonly handler: ChangeHandler<Value>;
}

/** Resolves once the listener's `values` are complete. */
export async function listen<Value>(
  caller: Caller,
  reads: SharedReads<"stores.changes">,
  request: ListenRequest<Value>,
): Promise<StoreListener<Value>> {
  const { range, signal, timeoutMs } = request;
  // Bind the callbacks to the caller's async context before the first `await`, which may run in another request's
  // context.
  const bound = { ...request, handler: bindContext(request.handler), onError: bindContext(request.onError) };
  const first = await takeSnapshot(caller, range, { signal, timeoutMs });
  if (caller.isClosing) throw closedError();
  return new KeyListener(caller, reads, bound, first);
}

class KeyListener<Value> extends PollingListener implements StoreListener<Value> {
  readonly values = new Map<string, Value>();
  readonly closed: Promise<void>;
  private readonly versions = new Map<string, string>();

  constructor(
    caller: Caller,
    private readonly reads: SharedReads<"stores.changes">,
    private readonly request: ListenRequest<Value>,
    first: Snapshot,
  ) {
    super(caller, "store", request.onError);
    const { position } = first;
    const entries = this.apply(this.differences(first));
    // `splice` empties the list, which the closure would otherwise keep for as long as the listener runs.
    this.closed = this.start(request.signal, () => this.notify(entries.splice(0)).then(() => this.follow(position)));
  }

  private async follow(position: string): Promise<void> {
    const { range, timeoutMs } = this.request;
    const readAfter = (after: string) => this.persist((signal) => this.reads.read({ ...range, after }, signal));
    for (let next = readAfter(position), page = await next; page !== undefined; page = await next) {
      if (page.gap) {
        const snapshot = await this.persist((signal) => takeSnapshot(this.caller, range, { signal, timeoutMs }));
        if (snapshot === undefined) return;
        next = readAfter(snapshot.position);
        await this.handle(this.differences(snapshot));
        continue;
      }
      // Fetch the next page while this one is being handled.
      next = readAfter(page.next);
      for (const changes of Map.groupBy(page.changes, ({ version }) => version).values()) await this.handle(changes);
    }
  }

  /** The net changes from the copy to a snapshot. Versions never repeat, so equal ones mean equal values. */
  private differences({ entries, position }: Snapshot): WireChange[] {
    const changes = [...entries.values()].filter(({ key, version }) => this.versions.get(key) !== version);
    for (const key of this.versions.keys()) if (!entries.has(key)) changes.push({ key, version: position });
    return changes;
  }

  private async handle(given: readonly WireChange[]): Promise<void> {
    if (this.stop.signal.aborted) return;
    const changes = this.apply(given);
    if (changes.length > 0) await this.notify(changes);
  }

  /** @returns the changes, except the deletions of keys that the copy never had */
  private apply(given: readonly WireChange[]): StoreChange<Value>[] {
    const { values, versions } = this;
    const changes: StoreChange<Value>[] = [];
    for (const change of given) {
      const { key, version } = change;
      const value = this.parsed(change);
      if (value === undefined) {
        if (!versions.delete(key)) continue;
        values.delete(key);
      } else {
        versions.set(key, version);
        values.set(key, value);
      }
      changes.push({ key, value, version });
    }
    return changes;
  }

  /** A value that the client's `parse` rejects counts as absent, so that the copy never keeps an outdated one. */
  private parsed({ key, value }: WireChange): Value | undefined {
    try {
      return value && (this.caller.parse(value) as Value);
    } catch (error) {
      void this.report(reworded(error, (message) => `Key ${describeValue(key)}: ${message}`, { key }));
      return undefined;
    }
  }

  private async notify(changes: StoreChange<Value>[]): Promise<void> {
    const { handler } = this.request;
    try {
      if (!this.stop.signal.aborted) await handler(changes);
    } catch (error) {
      await this.report(error);
    }
  }

  private async report(error: unknown): Promise<void> {
    const { range, onError } = this.request;
    const log = (thrown: unknown): void => warn("a listener of store %s goes on after an error:", range.store, thrown);
    await new Promise((resolve) => resolve((onError ?? log)(error))).catch(log);
  }
}

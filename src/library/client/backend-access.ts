import { type Clock, systemClock } from "./clock.ts";
import type { MufakatError } from "./errors.ts";

/** Called after each failed attempt at a job request, even if a retry follows. It must not throw. */
export type JobFailureListener = (error: MufakatError, prefix: string) => void;

/** What another process or thread needs to reach the same cluster. It can be serialized as JSON. */
export interface ClientSettings {
  readonly urls: readonly string[];
  readonly token?: string | undefined;
  readonly ca?: string | undefined;
  readonly timeoutMs?: number | undefined;
  readonly transport?: "http" | "connection" | undefined;
  readonly discover?: boolean | undefined;
  readonly followLeaders?: boolean | undefined;
}

/** What code outside the client needs to follow the `advance` and `idle` of an in-memory cluster. */
export interface MemoryAccess {
  readonly clock: Clock;
  /** How far `advance` has moved the cluster's time ahead of `Date.now()`. */
  readonly skippedMs: number;
  /** Makes `idle` and `advance` wait for a handler of the queue. @returns a function to call when it has ended */
  begin(queue: string): () => void;
}

/** What the adapters, such as `mufakat/bullmq`, need of a client besides its public methods. */
export interface BackendAccess {
  /** Only the clients of `memoryCluster` have it. */
  readonly memory?: MemoryAccess;
  /** @returns undefined if only this process can reach the cluster, as with one in memory */
  settings(): ClientSettings | undefined;
  /** Counts one of BullMQ's objects as a user of the client. @returns a function to call when it has closed */
  retain(onFailure: JobFailureListener): () => void;
  /** Makes `close()` wait for the work. */
  closeAfter<Result>(work: Promise<Result>): Promise<Result>;
  /** Calls the listener when `close()` begins, while it can still publish. @returns a function that removes it */
  onClosing(listener: () => void): () => void;
  /** The `defer` of the client's clock. */
  defer(run: () => void): void;
  /** Sends buffered requests at once, instead of at the end of the event loop turn. */
  flush(): void;
}

/** The symbol is global, because the backend and the client may come from two copies of the library. */
const ACCESS = Symbol.for("mufakat.backendAccess");

export function withBackendAccess<Client extends object>(client: Client, access: BackendAccess): Client {
  return Object.assign(client, { [ACCESS]: access });
}

export function backendAccessOf(client: object): BackendAccess | undefined {
  return (client as { [ACCESS]?: BackendAccess })[ACCESS];
}

/**
 * Calls `run` at the end of the event loop turn, as the client's clock defines it. An in-memory cluster has its own
 * turns, and fake timers wait for those. With a real `setImmediate`, the fake timers would jump ahead while a request
 * is still unsent.
 */
export function deferFor(client: object, run: () => void): void {
  (backendAccessOf(client) ?? systemClock).defer(run);
}

import { EventEmitter } from "node:events";
import { messageOf } from "../../core/kernel/thrown.ts";
import { backendAccessOf } from "../client/backend-access.ts";
import type { Cluster } from "../client/cluster.ts";
import { deferCallback } from "../client/context.ts";
import { MufakatError } from "../client/errors.ts";
import type { CacheNamespace, NamespaceReadOptions } from "../client/namespace.ts";
import { PendingChanges } from "../client/namespace/pending-changes.ts";
import { isWorkerd } from "../client/runtime.ts";
import { failureWarning, warn } from "../client/warnings.ts";
import { limits } from "../../core/kernel/limits.ts";
import { libraryLimits } from "../limits.ts";
import { OldValues } from "./old-values.ts";
import type { KeyvStoreOptions } from "./options.ts";
import { Turns } from "./turns.ts";

interface Item {
  readonly key: string;
  readonly value: unknown;
  /** The expiry time in ms since 1970, which Keyv 6 passes. */
  readonly expires?: number | undefined;
  /** The TTL in ms, which Keyv 5 passes. */
  readonly ttl?: number | undefined;
}

/** One of Keyv's namespaces, and the writes and removals that are under way in it. */
interface Opened {
  readonly name: string;
  readonly handle: CacheNamespace<unknown>;
  readonly turns: Turns;
  readonly pending: PendingChanges;
  readonly oldValues: OldValues | undefined;
}

/**
 * Keyv 6 passes an expiry time where Keyv 5 passes a TTL, and a store is not told which version calls it. A number is
 * read as an expiry time unless that would lie more than this far in the past. A real TTL is never mistaken for a time,
 * because it would have to exceed 50 years.
 */
const MAX_PAST_MS = 86_400_000;
/** A call for many keys is queued in chunks of this size, so that other calls can run in between. */
const CHUNK = libraryLimits.maxRunningKeyvCalls;
/**
 * A write counts as this many reads against the concurrency limit. Writes are slower, and if as many ran at once, one
 * slow moment would fail so many that `OldValues` would clear the namespace.
 */
const WRITE_TURNS = 4;
const SHARED_STORE =
  "This store has a second error listener. If that is your own, use the option onError instead. " +
  "If it is another Keyv's, their keys would mix: call keyvStore() once for each Keyv.";

/** A Keyv store on the cache namespace that has the name of Keyv's own namespace. */
export class KeyvStore extends EventEmitter {
  /** Keyv sets it. */
  namespace: string | undefined;
  /** Makes Keyv 6 use this store directly. Its bridge for older stores could not clear one namespace. */
  readonly capabilities = { expires: true };
  /** Keyv 5 and NestJS expect this member. */
  readonly opts = {};
  private readonly failOpen: boolean;
  private readonly onError: ((error: unknown) => void) | undefined;
  private readonly warnOfFailure = failureWarning();
  private opened: Opened | undefined;

  constructor(
    private readonly cluster: Cluster,
    private readonly options: KeyvStoreOptions,
  ) {
    super();
    this.failOpen = options.failOpen ?? true;
    this.onError = options.onError && deferCallback(options.onError);
    // Detects a store that two Keyvs share. A call does not say which Keyv makes it, but each adds an error listener.
    this.on("newListener", (event) => {
      if (event === "error" && this.listenerCount(event) > 0) throw new MufakatError("bad_request", SHARED_STORE);
    });
  }

  get(key: string): Promise<unknown> {
    const opened = this.open();
    return opened.turns.run(() => this.read(opened, key));
  }

  async has(key: string): Promise<boolean> {
    return (await this.get(key)) !== undefined;
  }

  /** @param end the time of the expiry or a TTL, in ms */
  set(key: string, value: unknown, end?: number): Promise<boolean> {
    const opened = this.open();
    const nowMs = Date.now();
    const leftMs = end !== undefined && end >= nowMs - MAX_PAST_MS ? end - nowMs : end || Infinity;
    if (leftMs <= 0) return this.delete(key).then(() => true);
    return opened.turns.run(() => this.write(opened, key, value, nowMs + leftMs), WRITE_TURNS);
  }

  delete(key: string): Promise<boolean> {
    const { handle, turns, pending } = this.open();
    return this.finishRemoval(turns.inOrder(() => pending.remove(key, () => handle.delete(key))));
  }

  async clear(): Promise<void> {
    const { handle, turns, pending } = this.open();
    await this.finishRemoval(turns.inOrder(() => pending.allSettled()).then(() => handle.clear()));
  }

  getMany(keys: readonly string[]): Promise<unknown[]> {
    return inChunks(keys, (key) => this.get(key));
  }

  hasMany(keys: readonly string[]): Promise<boolean[]> {
    return inChunks(keys, (key) => this.has(key));
  }

  setMany(items: readonly Item[]): Promise<boolean[]> {
    return inChunks(items, ({ key, value, expires, ttl }) => this.set(key, value, expires ?? ttl));
  }

  deleteMany(keys: readonly string[]): Promise<boolean[]> {
    return this.closeAfter(inChunks(keys, (key) => this.delete(key)));
  }

  /** Leaves the client open, because it belongs to the application and may hold its locks. */
  disconnect(): Promise<void> {
    const { turns, pending } = this.open();
    return turns.inOrder(() => pending.allSettled());
  }

  private async read({ handle, pending, oldValues }: Opened, key: string): Promise<unknown> {
    const mayBeOld = !(await pending.settled(key)) || oldValues?.has(key);
    // Without `failOpen`, send the read anyway, so that an outage is reported as an error.
    if (mayBeOld && this.failOpen) return undefined;
    return handle.get(key, this.request()).catch((error: unknown) => this.survive(error));
  }

  private async write(
    { handle, pending, oldValues }: Opened,
    key: string,
    value: unknown,
    expiresAtMs: number,
  ): Promise<boolean> {
    // `clear` leaves its entries in Redis, so even a value without a TTL must expire at some time.
    const leftMs = expiresAtMs === Infinity ? limits.maxCacheTtlMs : Math.ceil(expiresAtMs - Date.now());
    const ttlMs = Math.max(leftMs, limits.minCacheTtlMs);
    const isFree = pending.settled(key);
    const written = pending.write(key, () => handle.set(key, value, { ...this.request(), ttlMs }));
    // The write stays queued even if this call stops waiting for it, so its rejection must be handled here.
    written.catch(() => {});
    try {
      if (!(await isFree) && this.failOpen) {
        const facts = { outcome: "unknown", retryable: true } as const;
        throw new MufakatError("no_connection", "The cache has not answered an earlier change of this key.", facts);
      }
      const isStored = await written;
      if (!isStored) oldValues?.drop(key);
      return isStored;
    } catch (error) {
      // After a lasting refusal, such as that of a large value, the cache is up and can delete the old value at once.
      if ((error as MufakatError).retryable) oldValues?.drop(key);
      else await handle.delete(key).catch(() => {});
      return this.survive(error) ?? false;
    }
  }

  /**
   * Returns the state for the current namespace. On workerd it is never reused, because work in flight ends with its
   * request, so other requests must not wait for it.
   */
  private open(): Opened {
    const name = this.namespace || "keyv";
    if (this.opened?.name === name && !isWorkerd) return this.opened;
    const handle = this.cluster.cacheNamespace(name);
    const onFailure = (error: unknown): void =>
      this.report("Keyv could not delete a value after a failed write, so it may be served", error);
    const oldValues = isWorkerd ? undefined : new OldValues(handle, onFailure);
    return (this.opened = { name, handle, turns: new Turns(), pending: new PendingChanges(), oldValues });
  }

  private request(): NamespaceReadOptions {
    const { failOpen, options } = this;
    return { failOpen, timeoutMs: options.timeoutMs, onFailOpen: (error) => this.survive(error) };
  }

  private report(what: string, error: unknown): void {
    if (this.onError !== undefined) this.onError(error);
    else this.warnOfFailure(what, error);
  }

  private survive(error: unknown): undefined {
    this.report("a read or write of Keyv has failed", error);
    if (!this.failOpen) throw error;
  }

  /** Makes the client's `close()` wait for the removal. While it is queued here, the client does not know of it. */
  private closeAfter<Result>(removal: Promise<Result>): Promise<Result> {
    return backendAccessOf(this.cluster)?.closeAfter(removal) ?? removal;
  }

  private finishRemoval<Result>(removal: Promise<Result>): Promise<Result> {
    return this.closeAfter(removal).catch((error: unknown) => this.failToInvalidate(error));
  }

  private failToInvalidate(error: unknown): never {
    if (this.onError !== undefined) this.onError(error);
    else warn(`a delete of Keyv has failed, so an old value may be served: ${messageOf(error)}`);
    throw error;
  }
}

async function inChunks<Given, Result>(
  all: readonly Given[],
  run: (each: Given) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let from = 0; from < all.length; from += CHUNK) {
    results.push(...(await Promise.all(all.slice(from, from + CHUNK).map(run))));
  }
  return results;
}

/**
 * The storage of `@hono/session`. That library does not await its storage's `set` and `delete`, so a plain storage
 * would confirm a login or logout that is not stored yet, and its failure would be an unhandled rejection. This one is
 * a middleware: it collects each request's changes, and stores them before the response leaves.
 */
import type { Context, MiddlewareHandler } from "./types.ts";
import { limits } from "../api/limits.ts";
import { systemClock } from "../clock.ts";
import type { Cluster } from "../cluster.ts";
import { inRange, MufakatError } from "../errors.ts";
import { type OptionReaders, readOptions } from "../options.ts";
import type { Store } from "../store.ts";
import { readNumber, readObject, readText } from "../values.ts";
import { warnOfOutage } from "../warnings.ts";
import { discardResponse } from "./discard-response.ts";
import { outlastVisitor } from "./outlast.ts";

export interface SessionStoreOptions {
  /** A session ends this long after it was last updated or refreshed. */
  readonly ttlMs: number;
  /** The store whose keys are the session ids. Defaults to "sessions". */
  readonly store?: string | undefined;
  /** How long a request waits for each call to the cluster. Defaults to the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
}

interface StoredSession {
  readonly data: unknown;
  /** By the wall clock. The key's TTL alone would extend a session by the length of each outage. */
  readonly expiresAtMs: number;
}

/** The part of the library's `c.var.session` that is used here. */
interface Session {
  readonly id: string | null;
  get(): Promise<unknown>;
}

const known: OptionReaders<SessionStoreOptions> = { ttlMs: readNumber, store: readText, timeoutMs: readNumber };
const MIN_SESSION_MS = 1_000;

/**
 * Keeps the sessions of `@hono/session` in a store. Use it before `useSession`, in place of `useSessionStorage`.
 *
 * @example
 * ```ts
 * const app = new Hono().use(sessionStore(cluster, { ttlMs: 86_400_000 })); // and then useSession()
 * await app.request("/");
 * ```
 */
export function sessionStore(cluster: Cluster, given: SessionStoreOptions): MiddlewareHandler {
  readObject(cluster, "The cluster");
  const options = readOptions("sessionStore", given, known);
  const store = cluster.store<StoredSession>(options.store ?? "sessions");
  const ttlMs = inRange("ttlMs", options.ttlMs, MIN_SESSION_MS, limits.maxStoreTtlMs);
  const { timeoutMs } = options;
  if (timeoutMs !== undefined) inRange("timeoutMs", timeoutMs, 1, limits.maxRetryMs);
  return async (c, next) => {
    // The library would silently keep the sessions in their cookies.
    if (c.get("session") !== undefined)
      throw new MufakatError("bad_request", "sessionStore() must come before useSession().");
    const before = new Headers(c.newResponse(null).headers);
    const storage = new RequestStorage(store, ttlMs, timeoutMs, () => isDeleted(c));
    c.set("sessionStorage", storage);
    await next();
    const saved = storage.save(isDeletedUnread(c, storage) ? (c.get("session") as Session) : undefined);
    outlastVisitor(c, saved);
    try {
      await saved;
    } catch (error) {
      if (!(error instanceof MufakatError)) throw error;
      // The cookie must stay as it is, so that the visitor can repeat a logout that has failed.
      discardResponse(c, before, error.code, "The session could not be saved. The request may have taken effect.");
      if (!error.retryable) throw error;
      c.error = error;
      warnOfOutage("sessionStore() cannot save sessions", error);
    }
  };
}

/**
 * If a route calls `session.delete()` without `get()`, version 0.2.1 of the library only clears the cookie, and a copy
 * of that cookie would stay valid.
 */
function isDeletedUnread(c: Context, storage: RequestStorage): boolean {
  return !storage.hasRead && c.res.headers.has("set-cookie") && isDeleted(c);
}

/** Whether the route has called `session.delete()`. The library shows that only by the error of `id`, which a test checks. */
function isDeleted(c: Context): boolean {
  try {
    void (c.get("session") as Session | undefined)?.id;
    return false;
  } catch (error) {
    return /destroyed/.test(String(error));
  }
}

/** Drops a request's updates if a session that it has read has ended since, so that it cannot undo a logout. */
class RequestStorage {
  hasRead = false;
  private readonly found = new Set<string>();
  private readonly deleted = new Set<string>();
  private readonly updated = new Map<string, unknown>();
  private hasEnded = false;

  constructor(
    private readonly store: Store<StoredSession>,
    private readonly ttlMs: number,
    private readonly timeoutMs: number | undefined,
    private readonly isDeleted: () => boolean,
  ) {}

  async get(id: string): Promise<unknown> {
    this.hasRead = true;
    // A `get()` or `update()` after `delete()` makes the library forget the deletion, and go on with the old id and data.
    if (this.isDeleted()) this.delete(id);
    if (this.deleted.has(id)) return null;
    const session = await this.store.get(id, { timeoutMs: this.timeoutMs });
    if (session !== undefined && systemClock.wallMs() < session.expiresAtMs) {
      this.found.add(id);
      return session.data;
    }
    // The library now picks a new id, under which the route could save the data that it has read earlier.
    this.hasEnded ||= this.found.has(id);
    return null;
  }

  set(id: string, data: unknown): void {
    this.updated.set(id, data);
  }

  delete(id: string): void {
    this.deleted.add(id);
  }

  /** @param unread a deleted session whose id the library has not passed to `delete` */
  async save(unread: Session | undefined): Promise<void> {
    const { store, ttlMs, timeoutMs, found, deleted } = this;
    await unread?.get();
    // After `get()` with an expired cookie, the library deletes a new id, and the old one could still be refreshed.
    for (const id of deleted.size > 0 ? deleted.union(found) : []) {
      const existed = await store.delete(id, { timeoutMs });
      this.hasEnded ||= found.has(id) && !existed;
    }
    if (this.hasEnded) return;
    for (const [id, data] of this.updated) {
      const session = { data, expiresAtMs: systemClock.wallMs() + ttlMs };
      if (found.has(id)) await store.update(id, (stored) => stored && session, { ttlMs, timeoutMs });
      else await store.set(id, session, { ttlMs, timeoutMs });
    }
  }
}

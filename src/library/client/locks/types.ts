import type { RequestOptions } from "../caller.ts";

/**
 * `signal` aborts the wait for the lock, but never releases a lock that is held. `timeoutMs` also limits the wait for
 * the release, and so does `signal` in a call with a handler. The release then continues in the background.
 */
export interface HoldOptions extends RequestOptions {
  /** How long to wait for other holders, from 0 to `Infinity`. Defaults to 10,000. */
  readonly waitMs?: number | undefined;
  /** How long the hold outlives its last renewal. At least 1,000; defaults to 30,000. */
  readonly ttlMs?: number | undefined;
  /** The lock that this call is nested in. You can then lock its names again, and the cluster can detect deadlocks. */
  readonly within?: Held | undefined;
}

export interface LockOptions extends HoldOptions {
  /** Takes the lock in shared mode, so that other shared holders can have it at the same time. */
  readonly shared?: boolean | undefined;
  /** Text that an exclusive holder publishes, up to 4,096 bytes. */
  readonly value?: string | undefined;
}

export interface PermitOptions extends HoldOptions {
  /** Defaults to 1. */
  readonly permits?: number | undefined;
}

export interface ClaimOptions extends RequestOptions {
  /** How long other calls with the name get false, from 100 ms to a day. */
  readonly keepMs: number;
}

/** The extra option of the calls that run a handler, such as `withLock`. */
export interface HandlerOptions {
  /**
   * Returns as soon as the handler has, without waiting for the release. `close()` still waits for it. A loss that only
   * the release reveals is then printed as a warning. A call with `within` ignores this option.
   */
  readonly backgroundRelease?: boolean | undefined;
}

/** Locks or permits. They renew themselves until they are released or lost. After a loss, `await using` throws. */
export interface Held extends AsyncDisposable {
  /** The holder in `mufakat lock ls`: the client's name, `~` and a unique id. */
  readonly owner: string;
  /** Aborts on release and before the lease can expire, unless the event loop is blocked or the machine sleeps. */
  readonly signal: AbortSignal;

  /**
   * Throws `lock_lost` if the lease may have expired. It reads the clocks and sends no request.
   *
   * @example
   * ```ts
   * await cluster.withLock("report", (lock) => lock.assertHeld());
   * ```
   */
  readonly assertHeld: () => void;

  /**
   * Resolves to false if the lease had been lost. It never rejects: without a cluster, the hold expires by itself.
   *
   * @example
   * ```ts
   * const lock = await cluster.lock("report");
   * if (!(await lock.release())) console.log("Another holder may have run meanwhile.");
   * ```
   */
  readonly release: () => Promise<boolean>;
}

export interface Lock extends Held {
  readonly name: string;
  /** Larger than the token of any earlier conflicting holder. */
  readonly fencingToken: number;
}

export interface LockSet extends Held {
  /** By the name of the lock. */
  readonly fencingTokens: Readonly<Record<string, number>>;
}

export interface Permits extends Lock {
  /** The slot of each permit: a number below the semaphore's limit. Fencing tokens increase within each slot. */
  readonly slots: readonly number[];
}

export interface Semaphore {
  /**
   * Waits for permits, as `lock` waits for a lock.
   *
   * @example
   * ```ts
   * const permits = await cluster.semaphore("gpu", 4).acquire({ permits: 2 });
   * await permits.release();
   * ```
   */
  acquire(options?: PermitOptions): Promise<Permits>;

  /**
   * Runs the handler with permits, as `withLock` does with a lock.
   *
   * @example
   * ```ts
   * await cluster.semaphore("gpu", 4).with(({ slots }) => console.log(slots));
   * ```
   */
  with<Result>(
    handler: (permits: Permits) => Result,
    options?: PermitOptions & HandlerOptions,
  ): Promise<Awaited<Result>>;
}

export interface Leader {
  readonly value: string;
  /** The leader's term. */
  readonly fencingToken: number;
}

export interface Election {
  /**
   * Waits, by default indefinitely, to become the leader, and publishes the value. Lead until the lock's signal aborts.
   *
   * @example
   * ```ts
   * const term = await cluster.election("primary").campaign("10.0.0.1:80");
   * await term.release();
   * ```
   */
  campaign(value: string, options?: HoldOptions): Promise<Lock>;

  /**
   * Gives up the leadership won through this object. Its waiting campaigns fail with `aborted`.
   *
   * @example
   * ```ts
   * const election = cluster.election("primary");
   * await election.campaign("10.0.0.1:80");
   * await election.resign();
   * ```
   */
  resign(): Promise<void>;

  /**
   * Returns the current leader, if there is one.
   *
   * @example
   * ```ts
   * console.log((await cluster.election("primary").leader())?.value);
   * ```
   */
  leader(options?: RequestOptions): Promise<Leader | undefined>;

  /**
   * Yields the current leader and then each change, with undefined for none. It may skip a short term. It outlasts
   * outages, and ends when the signal aborts or the client closes.
   *
   * @example
   * ```ts
   * for await (const leader of cluster.election("primary").leaders()) {
   *   if (leader === undefined) break;
   * }
   * ```
   */
  leaders(options?: Pick<RequestOptions, "signal">): AsyncGenerator<Leader | undefined>;
}

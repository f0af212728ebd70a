import type { Caller, RequestOptions } from "./caller.ts";
import { MufakatError } from "./errors.ts";
import { type LockRequest, permitClaim } from "./locks/claims.ts";
import { election } from "./locks/election.ts";
import type { Hold } from "./locks/hold.ts";
import { Holds } from "./locks/holds.ts";
import { holdOptions, lockOptions, permitOptions, withLockOptions, withPermitOptions } from "./locks/options.ts";
import type {
  Election,
  HandlerOptions,
  HoldOptions,
  Lock,
  LockOptions,
  LockSet,
  PermitOptions,
  Semaphore,
} from "./locks/types.ts";
import { checkOptions, requestOptions } from "./options.ts";

export interface LockMethods {
  /**
   * Waits for a lock, or throws `lock_held` after `waitMs`. Each call is a separate holder, even in one process.
   *
   * @example
   * ```ts
   * const lock = await cluster.lock("invoice-42", { waitMs: 5_000 });
   * console.log(lock.fencingToken);
   * await lock.release();
   * ```
   */
  lock(name: string, options?: LockOptions): Promise<Lock>;

  /**
   * Returns undefined if the lock is taken. `waitMs` defaults to 0.
   *
   * @example
   * ```ts
   * const lock = await cluster.tryLock("nightly");
   * await lock?.release();
   * ```
   */
  tryLock(name: string, options?: LockOptions): Promise<Lock | undefined>;

  /**
   * Runs the handler under a lock and returns its result. Throws `lock_lost` if the lock did not last to the end.
   *
   * @example
   * ```ts
   * const token = await cluster.withLock("invoice-42", (lock) => lock.fencingToken);
   * console.log(token);
   * ```
   */
  withLock<Result>(
    name: string,
    handler: (lock: Lock) => Result,
    options?: LockOptions & HandlerOptions,
  ): Promise<Awaited<Result>>;

  /**
   * Acquires up to 64 locks atomically, so their order does not matter.
   *
   * @example
   * ```ts
   * const locks = await cluster.lockAll(["account-7", { name: "rates", shared: true }]);
   * console.log(locks.fencingTokens["account-7"]);
   * await locks.release();
   * ```
   */
  lockAll(locks: readonly (string | LockRequest)[], options?: HoldOptions): Promise<LockSet>;

  /**
   * Names a semaphore. All of its users must give the same limit, from 1 to 1,024.
   *
   * @example
   * ```ts
   * await cluster.semaphore("exports", 3).with(() => console.log("one of at most three"));
   * ```
   */
  semaphore(name: string, limit: number): Semaphore;

  /**
   * Names an election. Its leader is the holder of the lock with that name.
   *
   * @example
   * ```ts
   * console.log(await cluster.election("primary").leader());
   * ```
   */
  election(name: string): Election;

  /**
   * Records the token, or throws `stale_token` if the resource has seen a larger one.
   *
   * @example
   * ```ts
   * await cluster.withLock("printer", (lock) => cluster.checkFence("printer", lock.fencingToken));
   * ```
   */
  checkFence(resource: string, token: number, options?: RequestOptions): Promise<void>;
}

export function lockMethods(caller: Caller): LockMethods {
  const holds = new Holds(caller);
  const lock = (method: string, name: string, options: LockOptions | undefined, known = lockOptions): Promise<Hold> => {
    checkOptions(method, options, known);
    return holds.lock([{ name, shared: options?.shared }], options);
  };
  return {
    lock: (name, options) => lock("lock", name, options),
    tryLock: (name, options) =>
      lock("tryLock", name, { ...options, waitMs: options?.waitMs ?? 0 }).catch((error: MufakatError) => {
        if (error.code !== "lock_held") throw error;
        return undefined;
      }),
    withLock: (name, handler, options) =>
      holds.run(() => lock("withLock", name, options, withLockOptions), handler, options),
    async lockAll(locks, options) {
      if (!Array.isArray(locks)) throw new MufakatError("bad_request", "lockAll takes a list of names.");
      checkOptions("lockAll", options, holdOptions);
      const requests = locks.map((name: string | LockRequest) => (typeof name === "string" ? { name } : { ...name }));
      for (const request of requests) checkOptions<LockRequest>("A lock of lockAll", request, { name: 1, shared: 1 });
      return holds.lock(requests, options);
    },
    semaphore(name, limit) {
      const acquire = (method: string, options: PermitOptions | undefined, known = permitOptions): Promise<Hold> => {
        checkOptions(method, options, known);
        return holds.acquire(permitClaim(caller, name, limit, options?.permits), [], options);
      };
      return {
        acquire: (options) => acquire("semaphore.acquire", options),
        with: (handler, options) =>
          holds.run(() => acquire("semaphore.with", options, withPermitOptions), handler, options),
      };
    },
    election: (name) => election(caller, holds, name),
    async checkFence(resource, token, options) {
      checkOptions("checkFence", options, requestOptions);
      await caller.call("fences.check", { resource, token }, { ...options, repeatable: true });
    },
  };
}

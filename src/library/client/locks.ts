import type { Caller, RequestOptions } from "./caller.ts";
import type { MufakatError } from "./errors.ts";
import { type LockRequest, permitTarget } from "./locks/lease-target.ts";
import { election } from "./locks/election.ts";
import type { Hold } from "./locks/hold.ts";
import { Holds } from "./locks/holds.ts";
import {
  claimOptions,
  holdOptions,
  lockOptions,
  permitOptions,
  withLockOptions,
  withPermitOptions,
} from "./locks/options.ts";
import type {
  ClaimOptions,
  Election,
  HandlerOptions,
  HoldOptions,
  Lock,
  LockOptions,
  LockSet,
  PermitOptions,
  Semaphore,
} from "./locks/types.ts";
import { readOptions, requestOptions, refuseOptions } from "./options.ts";
import { keepAsGiven, readFlag, readForHandle, readList, readNumber, readText } from "./values.ts";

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

  /**
   * Resolves to true for the first call with this name, and to false for all others until `keepMs` has passed. A claim
   * is a lock that is left to expire, so work that has finished early cannot run again on a late replica.
   *
   * @example
   * ```ts
   * if (await cluster.claim("nightly:2026-12-26", { keepMs: 3_600_000 })) console.log("sending the report");
   * ```
   */
  claim(name: string, options: ClaimOptions): Promise<boolean>;
}

export function lockMethods(caller: Caller): LockMethods {
  const holds = new Holds(caller);
  const lock = (name: unknown, options: LockOptions): Promise<Hold> =>
    holds.lock([{ name: readText(name, "The lock's name"), shared: options.shared }], options);
  return {
    lock: async (name, options, next?: unknown) => lock(name, readOptions("lock", options, lockOptions, next)),
    async tryLock(name, given, next?: unknown) {
      const options = readOptions("tryLock", given, lockOptions, next);
      try {
        return await lock(name, { ...options, waitMs: options.waitMs ?? 0 });
      } catch (error) {
        if ((error as MufakatError).code !== "lock_held") throw error;
        return undefined;
      }
    },
    withLock: (name, handler, options) =>
      holds.run("withLock", (read) => lock(name, read), handler, options, withLockOptions),
    lockAll: async (locks, options, next?: unknown) =>
      holds.lock(readList(locks, "The locks").map(readLockRequest), readOptions("lockAll", options, holdOptions, next)),
    semaphore(givenName, givenLimit, extra?: unknown) {
      refuseOptions("semaphore", extra);
      const name = readForHandle(readText, givenName, "The semaphore's name");
      const limit = readForHandle(readNumber, givenLimit, "The semaphore's limit");
      const acquire = (options: PermitOptions): Promise<Hold> =>
        holds.acquire(permitTarget(caller, name(), limit(), options.permits), [], options);
      return {
        acquire: async (options) => acquire(readOptions("semaphore.acquire", options, permitOptions)),
        with: (handler, options) => holds.run("semaphore.with", acquire, handler, options, withPermitOptions),
      };
    },
    election(name, extra?: unknown) {
      refuseOptions("election", extra);
      return election(caller, holds, readForHandle(readText, name, "The election's name"));
    },
    async checkFence(resource, token, given) {
      const options = readOptions("checkFence", given, requestOptions);
      const input = { resource: readText(resource, "The resource"), token: readNumber(token, "The token") };
      await caller.call("fences.check", input, { ...options, repeatable: true });
    },
    claim: async (name, options) =>
      holds.claim(readText(name, "The claim's name"), readOptions("claim", options, claimOptions)),
  };
}

function readLockRequest(given: unknown): LockRequest {
  const isRequest = typeof given === "object" && given !== null && "name" in given;
  const request = (isRequest ? given : { name: given }) as LockRequest;
  const { name, shared } = readOptions("A lock of lockAll", request, { name: keepAsGiven, shared: readFlag });
  return { name: readText(name, "The lock's name"), shared };
}

import type { Caller, CallOptions } from "../caller.ts";

/** One granted lock, or one slot of a semaphore. Two grants conflict if they have the same key and different tokens. */
export interface Grant {
  readonly key: string;
  readonly token: number;
  /** The owner as the cluster lists it, which may start with the label of the client's token. */
  readonly owner: string;
  readonly slot?: number;
}

/** The API's fields that all acquires share. Durations are seconds. */
interface Terms {
  readonly owner: string;
  readonly ttl: number;
  readonly timeout: number;
}

/** What a lease covers: a lock, a set of locks, or permits. Acquiring it again as the same owner renews the lease. */
export interface LeaseTarget {
  readonly names: readonly string[];
  acquire(terms: Terms, options: CallOptions): Promise<readonly Grant[]>;
  release(name: string, owner: string, options: CallOptions): Promise<{ readonly fencing_token?: number }>;
}

export interface LockRequest {
  readonly name: string;
  readonly shared?: boolean | undefined;
}

export function lockTarget(caller: Caller, requests: readonly LockRequest[], value: string | undefined): LeaseTarget {
  const locks = requests.map(({ name, shared }) => ({ name, lock_type: shared ? ("shared" as const) : undefined }));
  const only = locks.length === 1 ? locks[0] : undefined;
  return {
    names: locks.map(({ name }) => name),
    async acquire({ owner, ttl, timeout }, options) {
      const input = only && { lock_name: only.name, lock_type: only.lock_type, value, owner, ttl, timeout };
      const granted = input
        ? await caller.call("locks.acquire", input, options)
        : await caller.call("locks.acquireAll", { locks, owner, ttl, timeout }, options);
      const all = "locks" in granted ? granted.locks : [granted];
      return all.map((lock) => ({ key: `:${lock.lock_name}`, token: lock.fencing_token, owner: granted.owner }));
    },
    release: (lock_name, owner, options) => caller.call("locks.release", { lock_name, owner }, options),
  };
}

export function permitTarget(
  caller: Caller,
  semaphore: string,
  limit: number,
  permits: number | undefined,
): LeaseTarget {
  return {
    names: [semaphore],
    async acquire(terms, options) {
      const granted = await caller.call("semaphores.acquire", { semaphore, limit, permits, ...terms }, options);
      const { slots, fencing_token: token, owner } = granted;
      return slots.map((slot) => ({ key: `${slot}:${semaphore}`, token, owner, slot }));
    },
    release: (_name, owner, options) => caller.call("semaphores.release", { semaphore, owner }, options),
  };
}

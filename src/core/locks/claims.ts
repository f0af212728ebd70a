import type { LockState } from "./state.ts";

/** Locks and semaphores have separate fields here, because a lock and a semaphore may have the same name. */
export interface ClaimTarget {
  readonly locks: readonly string[];
  readonly semaphore: string | undefined;
}

/** Whether the owner holds or waits for the semaphore, or for any of the locks. */
export function isClaimedBy(state: LockState, owner: string, { locks, semaphore }: ClaimTarget): boolean {
  const claimant = state.claimants.find("owner", owner);
  if (claimant === undefined) return false;
  if (locks.some((lock) => claimant.hold(lock) !== undefined)) return true;
  if (semaphore !== undefined && claimant.permitHold(semaphore) !== undefined) return true;
  for (const position of claimant.positions()) {
    if (position.kind === "permitWaiter" ? position.semaphore.name === semaphore : locks.includes(position.lock.name))
      return true;
  }
  return false;
}

import { assert } from "../kernel/assert.ts";
import { detachAll, leaveQueues, linkGrant, unlinkGrant } from "./operations.ts";
import type { Claimant } from "./records.ts";
import { PermitHold, type Semaphore } from "./semaphores.ts";
import type { LockState } from "./state.ts";
import { changes } from "./transitions.ts";
import type { LockError, PermitGrant } from "./results.ts";
import { endOf } from "./views.ts";

/**
 * Creates a hold on the lowest free slots (numbered permits). The slots share one new token, so tokens increase per
 * slot (rule L2).
 */
export function addPermitHold(
  state: LockState,
  semaphore: Semaphore,
  holder: Claimant,
  permits: number,
  ttlMs: number,
): PermitHold {
  // Ending a session removes its waiters in the same step (rule L8).
  assert(
    holder.kind !== "session" || state.sessions.find(holder.id) !== undefined,
    "permits must not be granted to an ended session",
  );
  const slots = semaphore.take(permits);
  const hold = new PermitHold(semaphore, holder, slots, state.nextToken(), state.nextSerial(), state.nowMs);
  state.transitions.note(changes.permitsHeld, semaphore.hash, holder.hash, hold.serial);
  noteSlots(state, hold);
  semaphore.holders.push(hold);
  holder.others.addPermitHold(hold);
  state.holds += 1;
  if (holder.kind !== "session") state.deadlines.schedule(hold, state.nowMs + ttlMs);
  return hold;
}

function noteSlots(state: LockState, { slots, token }: PermitHold): void {
  for (const slot of slots) state.transitions.note(changes.slot, slot, token);
}

/** Replaces a token from before the last restore, as `renewLockToken` does for locks. */
export function renewToken(state: LockState, hold: PermitHold): void {
  if (!state.predatesRestore(hold.token)) return;
  hold.token = state.nextToken();
  noteSlots(state, hold);
}

/** Ends a hold. The caller must then serve the waiters: see {@link grantPermits}. */
export function removePermitHold(state: LockState, hold: PermitHold): void {
  const { semaphore, holder, slots } = hold;
  state.transitions.note(changes.permitsUnheld, semaphore.hash, slots.length, hold.serial);
  semaphore.holders.remove(hold);
  semaphore.giveBack(slots);
  holder.others.removePermitHold(hold);
  state.holds -= 1;
  state.deadlines.cancel(hold);
  unlinkGrant(state, hold);
  state.claimants.dropIfIdle(holder);
}

export function permitGrantOf(state: LockState, hold: PermitHold): PermitGrant {
  const { semaphore, holder, slots, token } = hold;
  return {
    type: "permitsGranted",
    semaphore: semaphore.name,
    limit: semaphore.limit,
    owner: holder.publicName,
    fencingToken: token,
    principalId: holder.kind === "owner" ? `owner:${holder.id}` : holder.id,
    expiresInMs: Math.max(0, endOf(state, hold) - state.nowMs),
    slots,
    permits: slots.length,
  };
}

export function permitsConflict({ slots }: PermitHold): LockError {
  return { type: "error", code: "permits_conflict", permits: slots.length };
}

/**
 * Grants from the head of the queue while enough permits are free; a smaller request never overtakes. Drops the
 * semaphore if it is idle.
 *
 * @returns the public names of the new holders, at most `maxShownHolders`
 */
export function grantPermits(state: LockState, semaphore: Semaphore): string[] {
  const names: string[] = [];
  for (let head = semaphore.queue.first; head !== undefined; head = semaphore.queue.first) {
    const { claimant, permits, ttlMs } = head;
    if (permits > semaphore.available) break;
    leaveQueues(state, head);
    const hold = addPermitHold(state, semaphore, claimant, permits, ttlMs);
    const only = detachAll(state, head, permitGrantOf(state, hold));
    if (only !== undefined) linkGrant(state, hold, only);
    if (names.length < state.limits.maxShownHolders) names.push(claimant.publicName);
    // Refuse the claimant's other waits for this semaphore. Those waits ask for a different number of permits than the
    // claimant now holds.
    for (const other of [...claimant.others.permitWaiters(semaphore)]) {
      leaveQueues(state, other);
      detachAll(state, other, permitsConflict(hold));
    }
  }
  state.semaphores.dropIfIdle(semaphore);
  return names;
}

import { assert } from "../kernel/assert.ts";
import { CANCELLED, type OperationId } from "../machine/types.ts";
import { grantFreed } from "./holds.ts";
import { detach, isLinkedTo, removeWait } from "./operations.ts";
import type { LockIngress, Wait } from "./records.ts";
import { cancelFirst, cancelRetry, giveBack } from "./retries.ts";
import type { LockState } from "./state.ts";

// Cleans up after a client that disconnected or a node that restarted (rule L7).

/** Cancels a waiting operation. Its place in the queue is given up, unless other operations share that place. */
export function cancelWait(state: LockState, wait: Wait, { ingress, sequence }: OperationId): void {
  detachCancelled(state, wait, ingress, sequence);
  if (wait.operations.length === 0) removeWait(state, wait, CANCELLED);
  grantFreed(state);
}

/**
 * Undoes a cancelled acquire: releases the holds that were granted to this operation and reported to no other
 * operation. A grant with an idempotency key is kept briefly for a retry: see retries.ts.
 */
export function revokeGrant(state: LockState, { id, granted }: LockIngress, sequence: number): void {
  const grant = granted.get(sequence);
  if (grant === undefined) {
    const retried = state.keys.findRetry(id, sequence);
    assert(retried !== undefined, "an operation without its own grant must be a retry");
    return cancelRetry(state, retried, id, sequence);
  }
  granted.delete(sequence);
  // Skip stale holds. `granted` is not updated while its ingress (the node process that proposed the operation) is
  // retired, so it can list holds that have since ended or that a cancel may no longer release.
  const holds = (grant instanceof Set ? [...grant] : [grant]).filter((hold) => isLinkedTo(hold, id, sequence));
  const key = holds[0]?.soleOperation?.key;
  if (state.rules.tracksRetries && key !== undefined && state.keys.find(key.key) === key) cancelFirst(state, key);
  else {
    for (const hold of holds) {
      if (key !== undefined) state.forgetKey(key);
      giveBack(state, hold);
    }
  }
  grantFreed(state);
}

/**
 * Cancels the waiting operations that a node's process (the ingress) proposed before the node restarted. A session
 * keeps its queue positions, so that its client can resume them through another node.
 */
export function retire(state: LockState, ingress: LockIngress): void {
  for (const [sequence, wait] of [...ingress.waiting]) {
    detachCancelled(state, wait, ingress.id, sequence);
    if (wait.operations.length === 0 && wait.claimant.kind !== "session") removeWait(state, wait, CANCELLED);
  }
  grantFreed(state);
}

function detachCancelled(state: LockState, wait: Wait, id: number, sequence: number): void {
  const operation = wait.operations.find((other) => other.ingress === id && other.sequence === sequence);
  if (operation !== undefined) detach(state, wait, operation, CANCELLED);
}

import type { StateMachine } from "../../src/node/engine/consensus/state-machine.ts";
import { decodeCommand } from "../../src/core/control/commands.ts";
import { addHold, grantOf } from "../../src/core/locks/holds.ts";
import type { ControlMachine } from "../../src/core/control/control-machine.ts";
import { detachAll, leaveQueues } from "../../src/core/locks/operations.ts";
import type { Lock } from "../../src/core/locks/records.ts";
import type { LockState } from "../../src/core/locks/state.ts";
import type { ControlCommand, ControlResult } from "../../src/core/control/types.ts";
import { discard } from "../../src/core/machine/state.ts";
import { withApply } from "./machines.ts";

/**
 * Wraps a lock machine to corrupt its state after each entry or before each command. All nodes do the same, so
 * comparing replicas cannot detect the fault.
 */
export function meddling(
  machine: ControlMachine,
  meddle: (state: LockState) => void,
  before?: (state: LockState, command: ControlCommand) => void,
): StateMachine<ControlResult> {
  return withApply(machine, (entry, emit) => {
    // Read the private state each time, because a restore replaces it.
    const state = machine["state"];
    if (entry.kind === "command") before?.(state, decodeCommand(entry.payload).command);
    machine.apply(entry, emit);
    state.emit = emit;
    meddle(state);
    state.emit = discard;
  });
}

/** A waiting multi-lock takes each lock as it becomes available. */
export function grantsNameByName(state: LockState): void {
  for (const lock of contested(state)) {
    for (let position = lock.queue.first; position !== undefined; position = position.next) {
      if (position.kind === "waiter" || !lock.admits(position.mode) || !lock.canGrant(position)) continue;
      addHold(state, lock, position.claimant, position.mode, position.multiLock.ttlMs, undefined);
      break;
    }
  }
}

/** A waiter for a free lock overtakes a multi-lock. */
export function overtakesMultiLocks(state: LockState): void {
  for (const lock of contested(state)) {
    if (lock.mode !== undefined) continue;
    let position = lock.queue.first;
    while (position !== undefined && position.kind === "position") position = position.next;
    if (position === undefined) continue;
    leaveQueues(state, position);
    const hold = addHold(state, lock, position.claimant, position.mode, position.ttlMs, position.value);
    detachAll(state, position, grantOf(state, hold));
  }
}

/** The first waiter of a semaphore moves to the end of the queue. */
export function forgetsPlaces({ semaphores }: LockState): void {
  for (let semaphore = semaphores.contested.first; semaphore !== undefined; semaphore = semaphore.next) {
    const { queue } = semaphore;
    const { first, last } = queue;
    if (first === undefined || first === last) continue;
    queue.remove(first);
    queue.push(first);
  }
}

/** Every acquire of permits that need not wait gets the same token. Locks keep their own counter. */
export function reusesPermitTokens(machine: ControlMachine): StateMachine<ControlResult> {
  let highest = 0;
  const restore = (state: LockState): void => {
    state.tokenCounter = Math.max(state.tokenCounter, highest);
    highest = 0;
  };
  return meddling(machine, restore, (state, command) => {
    highest = state.tokenCounter;
    if (command.type === "acquirePermits") state.tokenCounter = 0;
  });
}

function contested({ locks }: LockState): Lock[] {
  const found: Lock[] = [];
  for (let lock = locks.contested.first; lock !== undefined; lock = lock.next) found.push(lock);
  return found;
}

/** A reader upgrades although there are other readers. */
export function upgradesOneOfSeveral(state: LockState, command: ControlCommand): void {
  if (command.type !== "acquire" || command.mode !== "exclusive") return;
  const hold = state.claimants.findPrincipal(command.principal)?.hold(command.lock);
  if (hold === undefined || hold.lock.mode !== "shared" || hold.lock.holders.size < 2) return;
  hold.lock.mode = "exclusive";
  hold.lock.token = state.nextToken();
}

/** A re-entry is not recognized while the lock has waiters. */
export function reentersBehindWaiters(machine: ControlMachine): StateMachine<ControlResult> {
  return withApply(machine, (entry, emit) => {
    const state = machine["state"];
    const command = entry.kind === "command" ? decodeCommand(entry.payload).command : undefined;
    if (command?.type !== "acquire") return machine.apply(entry, emit);
    const claimant = state.claimants.findPrincipal(command.principal);
    const hold = claimant?.hold(command.lock);
    if (claimant === undefined || hold === undefined || hold.lock.queue.size === 0) return machine.apply(entry, emit);
    claimant.hold = () => undefined;
    machine.apply(entry, emit);
    // Restore the prototype's method.
    Reflect.deleteProperty(claimant, "hold");
  });
}

import { unreachable } from "../kernel/assert.ts";
import { multiLockHeld } from "./acquire-all.ts";
import { lockHeld } from "./acquire.ts";
import { removeWait } from "./operations.ts";
import { permitsHeld } from "./permit-commands.ts";
import { giveBack, releaseKept } from "./retries.ts";
import { endSession } from "./session-commands.ts";
import type { Due, LockState } from "./state.ts";

/** Ends a hold, wait, session or key whose deadline has passed. @returns the number of expiries */
export function expire(state: LockState, due: Due): number {
  switch (due.kind) {
    case "hold":
    case "permits":
      giveBack(state, due);
      break;
    case "waiter":
      removeWait(state, due, lockHeld(state, due.lock));
      break;
    case "multiLock":
      removeWait(state, due, multiLockHeld(state, due));
      break;
    case "permitWaiter":
      removeWait(state, due, permitsHeld(state, due.semaphore));
      break;
    case "session":
      endSession(state, due);
      break;
    case "key":
      if (due.isKept) releaseKept(state, due);
      else state.keys.remove(due);
      break;
    default:
      unreachable(due);
  }
  return 1;
}

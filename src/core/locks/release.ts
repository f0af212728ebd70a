import type { Release } from "./commands.ts";
import { grantFreed, grantWaiting, removeHold } from "./holds.ts";
import { SESSION_EXPIRED } from "./operations.ts";
import type { Hold, Lock } from "./records.ts";
import { findSession } from "./session-commands.ts";
import type { LockState } from "./state.ts";
import type { ResultOf } from "./results.ts";
import type { Holder } from "./types.ts";
import { refusingHolders } from "./views.ts";

export function release(state: LockState, { lock: name, holder, fencingToken }: Release): ResultOf<"released"> {
  const session = holder.kind === "session" ? findSession(state, holder.id) : undefined;
  if (holder.kind === "session" && session === undefined) return SESSION_EXPIRED;
  const lock = state.locks.find(name);
  if (lock === undefined || lock.mode === undefined) return { type: "error", code: "not_held" };
  const isStale = fencingToken !== undefined && fencingToken !== lock.token && !isSamePhase(state, lock, fencingToken);
  const isByToken = state.rules.releasesByToken && holder.kind === "anonymous" && fencingToken !== undefined;
  const known = findHold(state, lock, session === undefined ? holder : { kind: "session", id: session.id });
  const hold = known ?? (isByToken ? onlyHold(lock) : undefined);
  if (hold === undefined && !(isByToken && isStale)) {
    return { type: "error", code: "not_owner", holders: refusingHolders(state, lock) };
  }
  if (hold === undefined || isStale) return { type: "error", code: "stale_token", highest: lock.token };
  const token = state.rules.releasesByToken ? lock.token : undefined;
  removeHold(state, hold);
  const grantedTo = grantTo(state, lock);
  return { type: "released", fencingToken: token, lock: name, releasedBy: hold.holder.publicName, grantedTo };
}

/** All readers share one token, so the token identifies a hold only if there is a single holder. */
function onlyHold({ holders }: Lock): Hold | undefined {
  return holders.size === 1 ? holders.first : undefined;
}

/**
 * Whether an outdated token still identifies this shared hold. A reader from before the last restore keeps using its
 * old token, even after another reader's request has given the lock a new one.
 */
function isSamePhase(state: LockState, { mode, token }: Lock, fencingToken: number): boolean {
  return mode === "shared" && state.predatesRestore(fencingToken) && !state.predatesRestore(token);
}

function grantTo(state: LockState, lock: Lock): readonly string[] | undefined {
  // Fast path: no waiters.
  if (lock.queue.size === 0) {
    state.locks.dropIfIdle(lock);
    return undefined;
  }
  const names = grantWaiting(state, lock);
  grantFreed(state);
  return names.length > 0 ? names : undefined;
}

function findHold(state: LockState, lock: Lock, holder: Holder): Hold | undefined {
  if (holder.kind === "onceId") return state.claimants.find("once", holder.id)?.hold(lock.name);
  if (holder.kind !== "anonymous") return state.claimants.findPrincipal(holder)?.hold(lock.name);
  for (let hold = lock.holders.first; hold !== undefined; hold = hold.next) {
    if (hold.holder.kind === "once" && hold.holder.publicName === holder.node) return hold;
  }
  return undefined;
}

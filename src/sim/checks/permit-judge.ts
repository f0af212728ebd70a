import type { ControlMachine } from "../../core/control/control-machine.ts";
import type { PermitGrant } from "../../core/locks/results.ts";
import type { SemaphoreView } from "../../core/locks/types.ts";
import { check } from "./violation.ts";
import { answeredToo, type JudgedLease, type JudgedSession, takeOrphans } from "./judged.ts";
import type { JudgedResource } from "./wait-queue-judge.ts";

interface JudgedPermits extends JudgedLease {
  readonly slots: readonly number[];
  readonly token: number;
}

interface JudgedSemaphore {
  limit: number;
  holds: JudgedPermits[];
  /** The highest token ever granted for each slot, even under earlier limits. */
  readonly highestTokens: number[];
}

/** Checks that held permits stay within the limit, and each slot has one holder and rising tokens (rule L2). */
export class PermitJudge {
  private readonly semaphores = new Map<string, JudgedSemaphore>();

  /** Checks and records a grant. @returns whether the grant began a new hold */
  granted(grant: PermitGrant, lease: JudgedLease): boolean {
    const { semaphore: name, slots, permits, limit, fencingToken: token } = grant;
    const semaphore = this.semaphore(name);
    const text = (): string =>
      `${lease.holder} gets ${JSON.stringify(grant)}; the semaphore is ${JSON.stringify(semaphore)}`;
    const own = semaphore.holds.find((hold) => hold.holder === lease.holder && hold.token === token);
    if (own !== undefined) {
      check(String(own.slots) === String(slots), "L5 a re-entry has the same slots", text);
      Object.assign(own, lease, answeredToo(own, lease));
      return false;
    }
    const distinct = new Set(slots).size === permits && slots.every((slot) => slot >= 0 && slot < limit);
    check(distinct && slots.length === permits, "a grant has as many slots as permits", text);
    const taken = semaphore.holds.flatMap((hold) => hold.slots);
    check(!slots.some((slot) => taken.includes(slot)), "permit safety: a slot is held once", text);
    check(taken.length + permits <= limit, "permit safety: at most the limit is held", text);
    check(semaphore.holds.length === 0 || semaphore.limit === limit, "a semaphore keeps its limit", text);
    for (const slot of slots) {
      check(token > (semaphore.highestTokens[slot] ?? 0), "L2 tokens rise for each slot", text);
      semaphore.highestTokens[slot] = token;
    }
    semaphore.limit = limit;
    semaphore.holds.push({ ...lease, slots, token });
    return true;
  }

  /**
   * @param isHolder selects the hold to release
   * @param isByToken whether the token alone identifies the hold
   */
  released(name: string, isHolder: (holder: string) => boolean, token: number | undefined, isByToken: boolean): void {
    const { holds } = this.semaphore(name);
    const named = isByToken ? holds.findIndex((other) => other.token === token) : -1;
    const index = named >= 0 ? named : holds.findIndex(({ holder }) => isHolder(holder));
    const hold = holds[index];
    check(
      hold !== undefined && (token === undefined || hold.token === token),
      "a release matches the holder's grant",
      () => {
        return `${name}, token ${token}; the holds are ${JSON.stringify(holds)}`;
      },
    );
    holds.splice(index, 1);
  }

  holds(): JudgedLease[] {
    return [...this.semaphores.values()].flatMap((semaphore) => semaphore.holds);
  }

  find(name: string, holder: string, token: number): JudgedLease | undefined {
    return this.semaphore(name).holds.find((hold) => hold.holder === holder && hold.token === token);
  }

  /** Removes the holds that `isOver` selects. */
  end(isOver: (hold: JudgedLease) => boolean): void {
    for (const semaphore of this.semaphores.values()) semaphore.holds = semaphore.holds.filter((hold) => !isOver(hold));
  }

  /** The semaphore's current holds and limit. */
  resource(name: string): JudgedResource {
    const { holds, limit } = this.semaphore(name);
    const claims = holds.map(({ holder, slots }) => ({ holder, mode: "semaphore" as const, permits: slots.length }));
    return { holds: claims, limit };
  }

  /** Compares the machine's semaphores with the state that the log implies. */
  compare(machine: ControlMachine, sessions: ReadonlyMap<string, JudgedSession>, nowMs: number): void {
    for (const [name, semaphore] of this.semaphores) {
      const view = machine.locks.semaphore(name);
      if (view.holders.length > semaphore.holds.length) adoptOrphans(name, semaphore, view, sessions, nowMs);
      const shown = view.holders.map(({ slots, fencingToken }) => `${String(slots)} with ${fencingToken}`);
      const due = semaphore.holds.map(({ slots, token }) => `${String(slots)} with ${token}`);
      check(shown.join("; ") === due.join("; "), "the lock table matches the log", () => {
        return `${name} is ${JSON.stringify(view)}, but the log implies ${JSON.stringify(semaphore.holds)}`;
      });
      const held = view.holders.flatMap(({ slots }) => slots).length;
      check(held + (view.available ?? 0) === (view.limit ?? held), "permits are held or available", () => {
        return JSON.stringify(view);
      });
    }
  }

  private semaphore(name: string): JudgedSemaphore {
    let semaphore = this.semaphores.get(name);
    if (semaphore === undefined) {
      semaphore = { limit: 0, holds: [], highestTokens: [] };
      this.semaphores.set(name, semaphore);
    }
    return semaphore;
  }
}

/** Copies from the machine the grants to waiters whose node process has ended. Such grants produce no outcome. */
function adoptOrphans(
  name: string,
  semaphore: JudgedSemaphore,
  view: SemaphoreView,
  sessions: ReadonlyMap<string, JudgedSession>,
  nowMs: number,
): void {
  for (const [id, session] of sessions) {
    const shown = view.holders.find(({ owner }) => owner === session.name);
    const holder = `session:${id}`;
    if (shown === undefined || semaphore.holds.some((hold) => hold.holder === holder)) continue;
    if (!takeOrphans(session, `semaphore ${name}`, "exclusive")) continue;
    const { slots, fencingToken: token } = shown;
    for (const slot of slots) {
      const rises = token > (semaphore.highestTokens[slot] ?? 0);
      check(rises, "L2 tokens rise for each slot", () => `${holder} has ${name} with ${token}`);
      semaphore.highestTokens[slot] = token;
    }
    semaphore.limit = view.limit ?? 0;
    const lease = { lengthMs: 0, deadlineMs: 0, sinceMs: nowMs, operation: 0 };
    const hold = { holder, session: id, slots, token, ...lease };
    // Insert the hold where the machine has it, because other grants of the same entry may come after it.
    semaphore.holds.splice(view.holders.indexOf(shown), 0, hold);
  }
}

import type { ControlCommand } from "../../core/control/types.ts";
import type { Principal, ShownMode } from "../../core/locks/types.ts";
import { type AnyAcquire, isAcquire } from "../workloads/lock-client.ts";
import { check } from "./violation.ts";

/** What a command asks for: locks, or permits of one semaphore. */
interface Wanted {
  readonly name: string;
  readonly mode: ShownMode;
}

/** A waiter's position in the wait queue of every resource that it wants. */
export interface WaiterPosition {
  readonly claimant: string;
  readonly wanted: readonly Wanted[];
  /** The number of permits wanted, or 0 for locks. */
  readonly permits: number;
  /** Equal for requests that share a position. */
  readonly key: string;
  /** The operations that share this position. */
  readonly operations: Set<number>;
  /** The process that received the request has ended, so the waiter may have ended without an outcome. */
  uncertain: boolean;
}

type ResourceOf = (name: string, mode: ShownMode) => JudgedResource;

/** Checks the wait queues of locks and semaphores: no grant overtakes a conflicting waiter (rules L5, L6). */
export class WaitQueueJudge {
  /** In the order of arrival. */
  private positions: WaiterPosition[] = [];
  private readonly positionOf = new Map<number, WaiterPosition>();
  /** Whether positions have been added since {@link checkWaits} last ran. */
  private grew = false;

  /** Queues the operation and returns its position. */
  waits(operation: number, command: ControlCommand): WaiterPosition | undefined {
    if (!isAcquire(command)) return undefined;
    const asked = positionOf(command);
    let position = this.positions.find((other) => other.claimant === asked.claimant && other.key === asked.key);
    if (position === undefined) {
      position = asked;
      this.positions.push(position);
      this.grew = true;
    }
    this.joins(operation, position);
    return position;
  }

  /** Checks that no waiter is deadlocked (rule L4). @param upgraded an upgrade may have added wait edges */
  checkWaits(resource: ResourceOf, upgraded: boolean): void {
    if (!this.grew && !upgraded) return;
    this.grew = false;
    const stuck = stuckWaiters(
      this.positions.filter(({ uncertain }) => !uncertain),
      resource,
    );
    check(stuck.size === 0, "L4 a wait cycle is refused", () => {
      return `${[...stuck].join(", ")} wait for each other: ${this.describe(stuck)}`;
    });
  }

  /**
   * Checks that a reported deadlock is real.
   *
   * @param resource the current holds
   * @param granted the holds if the command were granted
   */
  checkDeadlock(command: AnyAcquire, resource: ResourceOf, granted: ResourceOf): void {
    // A waiter whose node process has ended may or may not still be queued, so the deadlock cannot be checked.
    if (this.positions.some(({ uncertain }) => uncertain)) return;
    const asked = positionOf(command);
    const isOne =
      stuckWaiters([...this.positions, asked], resource).has(asked.claimant) ||
      stuckWaiters(this.positions, granted).has(asked.claimant);
    check(isOne, "L4 a reported deadlock is real", () => `${asked.claimant} is refused ${asked.key}`);
  }

  /** Adds a retry to the position of the first request with the same idempotency key. */
  joins(operation: number, position: WaiterPosition): void {
    position.operations.add(operation);
    this.positionOf.set(operation, position);
  }

  /** @param orphaned the ingress process has ended, but the session's waiter stays queued */
  ends(operation: number, orphaned: boolean): void {
    const position = this.positionOf.get(operation);
    if (position === undefined) return;
    this.positionOf.delete(operation);
    position.operations.delete(operation);
    if (position.operations.size > 0) return;
    if (orphaned) position.uncertain = true;
    else this.positions = this.positions.filter((other) => other !== position);
  }

  /** Checks a grant that is not a re-entry. */
  granted(operation: number, principal: Principal, wanted: Wanted): void {
    const own = this.positionOf.get(operation);
    if (own?.uncertain === true) return;
    const claimant = own?.claimant ?? claimantOf(principal);
    for (const position of this.positions) {
      if (position === own) return;
      if (position.claimant === claimant || position.uncertain) continue;
      const conflict = position.wanted.find(({ name, mode }) => name === wanted.name && conflicts(mode, wanted.mode));
      check(conflict === undefined, "L6 no waiter is overtaken", () => {
        return `${claimant} gets ${wanted.name} ${wanted.mode} before ${position.claimant}, which queued earlier for ${position.key}`;
      });
    }
  }

  private describe(stuck: ReadonlySet<string>): string {
    return this.positions
      .filter(({ claimant }) => stuck.has(claimant))
      .map(({ claimant, key }) => `${claimant} for ${key}`)
      .join("; ");
  }
}

function positionOf(command: AnyAcquire): WaiterPosition {
  const wanted = wantedBy(command);
  const permits = command.type === "acquirePermits" ? command.permits : 0;
  const names = JSON.stringify([...wanted.map(({ name, mode }) => `${name} ${mode}`)].sort());
  const key = `${command.type} ${names} ${permits}`;
  return { claimant: claimantOf(command.principal), wanted, permits, key, operations: new Set(), uncertain: false };
}

function wantedBy(command: AnyAcquire): Wanted[] {
  switch (command.type) {
    case "acquire":
      return [{ name: command.lock, mode: command.mode }];
    case "acquireAll":
      return command.locks.map(({ lock, mode }) => ({ name: lock, mode }));
    case "acquirePermits":
      return [{ name: command.semaphore, mode: "semaphore" }];
  }
}

export function claimantOf(principal: Principal): string {
  return principal.kind === "owner" ? `owner:${principal.name}` : `${principal.kind}:${principal.id}`;
}

/** A hold on a lock or semaphore. */
export interface JudgedClaim {
  readonly holder: string;
  readonly mode: ShownMode;
  readonly permits: number;
}

/** The holds on a resource and its permit limit. */
export interface JudgedResource {
  readonly holds: readonly JudgedClaim[];
  readonly limit: number;
}

/**
 * The deadlocked principals (rule L4), by fixed point: assume that every waiter is stuck, then repeatedly clear those
 * that no stuck principal blocks.
 *
 * @param positions in order of arrival
 */
function stuckWaiters(
  positions: readonly WaiterPosition[],
  resource: (name: string, mode: ShownMode) => JudgedResource,
): ReadonlySet<string> {
  const stuck = new Set(positions.map(({ claimant }) => claimant));
  const isFree = (claimant: string, self: string): boolean => claimant === self || !stuck.has(claimant);

  const comes = (position: WaiterPosition, at: number): boolean => {
    for (const { name, mode } of position.wanted) {
      const { holds, limit } = resource(name, mode);
      const ahead = positions.slice(0, at).filter((other) => wants(other, name, mode));
      if (!ahead.every(({ claimant }) => isFree(claimant, position.claimant))) return false;
      const inTheWay = holds.filter((hold) => !isFree(hold.holder, position.claimant));
      if (mode !== "semaphore" && inTheWay.some((hold) => conflicts(hold.mode, mode))) return false;
      const kept = inTheWay.reduce((sum, { permits }) => sum + permits, 0);
      if (mode === "semaphore" && limit - kept < position.permits) return false;
    }
    return true;
  };

  for (let before = -1; before !== stuck.size;) {
    before = stuck.size;
    for (const claimant of [...stuck]) {
      if (positions.every((position, at) => position.claimant !== claimant || comes(position, at)))
        stuck.delete(claimant);
    }
  }
  return stuck;
}

function wants(position: WaiterPosition, name: string, mode: ShownMode): boolean {
  return position.wanted.some((other) => other.name === name && conflicts(other.mode, mode));
}

/** Assumes that locks and semaphores have distinct names, as they do in a simulation. */
function conflicts(a: ShownMode, b: ShownMode): boolean {
  return a !== "shared" || b !== "shared";
}

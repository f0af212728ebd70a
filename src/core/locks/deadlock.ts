import { type Claimant, conflicts, type Hold, type Lock, type QueuePosition } from "./records.ts";
import type { PermitHold, PermitWaiter, Semaphore } from "./semaphores.ts";
import type { LockMode, ShownMode, WaitEdge } from "./types.ts";

/**
 * Returns the cycle that a request would close by waiting, or undefined. The cycle starts at the requester, `claimant`.
 *
 * A waiter waits for every incompatible holder and every incompatible earlier position in its queue (rule L4). A grant
 * only turns an edge to a waiter into an edge to a holder, so new edges come from new waiters and from upgrades (see
 * {@link findUpgradeDeadlock}). Checking at those two points is enough: there was no deadlock before, so any new one
 * includes this request.
 *
 * @param positions the positions that the request would take
 */
export function findDeadlock(claimant: Claimant, positions: readonly WaitPosition[]): WaitEdge[] | undefined {
  // Fast path: if no one waits for this claimant, it cannot be on a cycle.
  return isAwaited(claimant) ? search(claimant, positions, positions) : undefined;
}

/**
 * Returns the cycle that the sole reader of the locks would close by upgrading, or undefined. A shared position at the
 * front of a queue belongs to a multi-lock that is blocked elsewhere. That position does not wait for a reader, but
 * would wait for a writer. For example, c holds k and waits for {l shared, m}, and d holds l shared and waits for k. If
 * d upgraded l, each would wait for the other.
 */
export function findUpgradeDeadlock(claimant: Claimant, locks: readonly Lock[]): WaitEdge[] | undefined {
  if (claimant.waiterCount === 0 || locks.every(({ queue }) => queue.first?.mode !== "shared")) return undefined;
  for (const lock of locks) lock.mode = "exclusive";
  const cycle = search(claimant, [...claimant.positions()], []);
  for (const lock of locks) lock.mode = "shared";
  return cycle;
}

function isAwaited(claimant: Claimant): boolean {
  for (const { lock } of claimant.holds()) if (lock.queue.size > 0) return true;
  for (const { semaphore } of claimant.permitHolds()) if (semaphore.queue.size > 0) return true;
  for (const position of claimant.positions()) if (position.next !== undefined) return true;
  return false;
}

/** @param added those of `positions` that are not in their queues yet */
function search(
  claimant: Claimant,
  positions: readonly WaitPosition[],
  added: readonly WaitPosition[],
): WaitEdge[] | undefined {
  const cycle = new CycleSearch(claimant).from(positions);
  // A cycle of locks is a deadlock. A cycle through a semaphore need not be: other holders may release enough permits.
  if (cycle === undefined || cycle.every(({ mode }) => mode !== "semaphore")) return cycle;
  const stuck = stuckClaimants(claimant, added);
  return stuck.has(claimant) ? new CycleSearch(claimant, stuck).from(positions) : undefined;
}

/** A position in a queue, or the position that a new request would take at the end of the queue. */
export type WaitPosition = LockPosition | PermitPosition;

interface LockPosition {
  readonly claimant: Claimant;
  readonly lock: Lock;
  readonly mode: LockMode;
  /** Positions with a smaller serial are ahead. */
  readonly serial: number;
}

interface PermitPosition {
  readonly claimant: Claimant;
  readonly semaphore: Semaphore;
  readonly mode: "semaphore";
  readonly permits: number;
  readonly serial: number;
}

type Queued = QueuePosition | PermitWaiter;

/** How much of one lock's queue and holders a cycle search has visited. */
interface Progress {
  /**
   * The first position not yet visited: among all positions, and among the exclusive ones (which block shared
   * requests).
   */
  all: Queued | undefined;
  exclusive: Queued | undefined;
  holders: boolean;
}

/**
 * A breadth-first search of the wait-for graph for a cycle through one claimant.
 *
 * A position has edges to every incompatible holder and every incompatible earlier position; for a semaphore, to every
 * holder and every earlier position. Each queue is walked at most once per mode, plus once for each position of the
 * start claimant.
 */
export class CycleSearch {
  private readonly reachedFrom = new Map<Claimant, WaitPosition>();
  private readonly progress = new Map<Lock | Semaphore, Progress>();
  private readonly frontier: Claimant[] = [];
  /** The position that closes the cycle by waiting for the start claimant. */
  private closing: WaitPosition | undefined = undefined;

  /** @param among restricts the search to these claimants */
  constructor(
    private readonly start: Claimant,
    private readonly among?: ReadonlySet<Claimant>,
  ) {}

  /**
   * @param positions the start claimant's positions
   * @returns a shortest cycle that begins and ends at the start claimant
   */
  from(positions: Iterable<WaitPosition>): WaitEdge[] | undefined {
    this.visitAll(positions);
    for (let next = 0; next < this.frontier.length && this.closing === undefined; next++) {
      this.visitAll(this.frontier[next]?.positions() ?? []);
    }
    return this.closing === undefined ? undefined : this.path(this.closing);
  }

  private visitAll(positions: Iterable<WaitPosition>): void {
    for (const position of positions) {
      this.visitBlockers(position);
      if (this.closing !== undefined) return;
    }
  }

  private visitBlockers(position: WaitPosition): void {
    const { mode } = position;
    const resource = resourceOf(position);
    let progress = this.progress.get(resource);
    if (progress === undefined) {
      progress = { all: resource.queue.first, exclusive: resource.queue.first, holders: false };
      this.progress.set(resource, progress);
    }
    this.visitHolders(position, progress);
    // Skip the positions already visited on behalf of a later position.
    let queued = mode === "shared" ? later(progress.all, progress.exclusive) : progress.all;
    for (; queued !== undefined && queued.serial < position.serial; queued = queued.next) {
      if (mode !== "shared" || queued.mode === "exclusive") this.visit(queued.claimant, position);
    }
    // Record no progress for the start claimant: it ignores its own earlier positions, but waiters in between must
    // still visit those positions.
    if (position.claimant === this.start) return;
    if (mode === "shared") progress.exclusive = later(progress.exclusive, queued);
    else progress.all = later(progress.all, queued);
  }

  private visitHolders(position: WaitPosition, progress: Progress): void {
    const resource = resourceOf(position);
    if (resource.mode === undefined || !conflicts(position.mode, resource.mode) || progress.holders) return;
    // The start claimant ignores its own hold, but the waiters ahead of that claimant must still visit that hold.
    progress.holders = position.claimant !== this.start;
    let hold: Hold | PermitHold | undefined = resource.holders.first;
    for (; hold !== undefined; hold = hold.next) this.visit(hold.holder, position);
  }

  private visit(blocker: Claimant, position: WaitPosition): void {
    if (blocker === this.start) {
      // A claimant does not wait for itself.
      if (position.claimant !== this.start) this.closing ??= position;
      return;
    }
    if (this.reachedFrom.has(blocker) || this.among?.has(blocker) === false) return;
    this.reachedFrom.set(blocker, position);
    this.frontier.push(blocker);
  }

  private path(closing: WaitPosition): WaitEdge[] {
    const edges: WaitEdge[] = [];
    let blockedBy = this.start;
    for (
      let position: WaitPosition | undefined = closing;
      position !== undefined;
      position = this.reachedFrom.get(blockedBy)
    ) {
      edges.push(edge(position, blockedBy));
      if (position.claimant === this.start) break;
      blockedBy = position.claimant;
    }
    return edges.reverse();
  }
}

/** The later of two positions; undefined means the end of the queue. */
function later(a: Queued | undefined, b: Queued | undefined): Queued | undefined {
  if (a === undefined || b === undefined) return undefined;
  return a.serial > b.serial ? a : b;
}

function resourceOf(position: WaitPosition): Lock | Semaphore {
  return position.mode === "semaphore" ? position.semaphore : position.lock;
}

export function edge(position: WaitPosition, blockedBy: Claimant): WaitEdge {
  const { claimant, mode }: { claimant: Claimant; mode: ShownMode } = position;
  return { owner: claimant.publicName, lock: resourceOf(position).name, mode, blockedBy: blockedBy.publicName };
}

/** A vertex of the wait-for graph: a claimant that waits for a lock or for permits. */
interface Vertex {
  readonly claimant: Claimant;
  /** The number of unmet conditions: another claimant must proceed, or a semaphore must have enough permits. */
  needs: number;
  /** The vertices that wait for this vertex to proceed. A vertex is listed once for each such condition. */
  readonly neededBy: Vertex[];
}

/** The state of one semaphore's permits during graph reduction. */
interface Supply {
  readonly semaphore: Semaphore;
  /** Permits held by claimants that are still presumed stuck. */
  stuck: number;
  /** In queue order. The first `served` demands are satisfied. */
  readonly demands: { readonly vertex: Vertex; readonly permits: number; readonly serial: number }[];
  served: number;
}

/**
 * Returns the claimants that can never proceed, among `claimant` and those it transitively waits for.
 *
 * This is graph reduction (Holt, "Some deadlock properties of computer systems", 1972), computed as a greatest
 * fixpoint: every waiter is presumed stuck until all its requests can be satisfied, and then releases everything it
 * holds.
 *
 * Checking only what waits for the claimant is not enough. Suppose that a and b each hold one of two permits, c waits
 * for a permit, and a waits for a lock that c holds. If b requests that lock too, none of the three waits for b alone,
 * yet all are stuck.
 *
 * The cost is linear in positions and holders: a position depends only on the incompatible positions back to the
 * nearest exclusive position, which in turn depends on everything ahead of it.
 *
 * @param added positions that the claimant would take
 */
function stuckClaimants(claimant: Claimant, added: readonly (WaitPosition | Queued)[]): ReadonlySet<Claimant> {
  return new Reduction(claimant, added).stuck();
}

class Reduction {
  private readonly vertices = new Map<Claimant, Vertex>();
  /** In discovery order. */
  private readonly found: Vertex[] = [];
  private readonly supplies = new Map<Semaphore, Supply>();
  private readonly exclusiveAhead = new Map<QueuePosition, QueuePosition | undefined>();
  /** The work list of vertices that can proceed. */
  private readonly free: Vertex[] = [];

  constructor(
    private readonly start: Claimant,
    added: readonly (WaitPosition | Queued)[],
  ) {
    const first = this.vertexOf(start);
    if (first !== undefined) for (const position of added) this.addNeeds(first, position);
    for (let i = 0; i < this.found.length; i++) {
      const vertex = this.found[i];
      if (vertex !== undefined) for (const position of vertex.claimant.positions()) this.addNeeds(vertex, position);
    }
  }

  stuck(): ReadonlySet<Claimant> {
    for (const vertex of this.found) if (vertex.needs === 0) this.free.push(vertex);
    for (const supply of this.supplies.values()) {
      supply.demands.sort((a, b) => a.serial - b.serial);
      this.serve(supply);
    }
    for (let vertex = this.free.pop(); vertex !== undefined; vertex = this.free.pop()) {
      for (const other of vertex.neededBy) this.meet(other);
      for (const { semaphore, slots } of vertex.claimant.permitHolds()) {
        const supply = this.supplies.get(semaphore);
        if (supply === undefined) continue;
        supply.stuck -= slots.length;
        this.serve(supply);
      }
    }
    return new Set(this.found.filter(({ needs }) => needs > 0).map(({ claimant }) => claimant));
  }

  private meet(vertex: Vertex): void {
    vertex.needs -= 1;
    if (vertex.needs === 0) this.free.push(vertex);
  }

  /** Satisfies demands in queue order, since a later waiter depends on the earlier ones anyway. */
  private serve(supply: Supply): void {
    const { semaphore, demands } = supply;
    for (let next = demands[supply.served]; next !== undefined; next = demands[supply.served]) {
      if (next.permits > semaphore.limit - supply.stuck) return;
      supply.served += 1;
      this.meet(next.vertex);
    }
  }

  /** Returns undefined for a claimant that waits for nothing and so can proceed. */
  private vertexOf(claimant: Claimant): Vertex | undefined {
    if (claimant.waiterCount === 0 && claimant !== this.start) return undefined;
    let vertex = this.vertices.get(claimant);
    if (vertex === undefined) {
      vertex = { claimant, needs: 0, neededBy: [] };
      this.vertices.set(claimant, vertex);
      this.found.push(vertex);
    }
    return vertex;
  }

  private need(vertex: Vertex, claimant: Claimant): void {
    // The claimant's own earlier position already depends on everything ahead of it.
    if (claimant === vertex.claimant) return;
    const other = this.vertexOf(claimant);
    if (other === undefined) return;
    other.neededBy.push(vertex);
    vertex.needs += 1;
  }

  private addNeeds(vertex: Vertex, position: WaitPosition | Queued): void {
    if (position.mode === "semaphore") {
      const { semaphore, permits, serial } = position;
      this.supplyOf(semaphore).demands.push({ vertex, permits, serial });
      vertex.needs += 1;
      const ahead = "kind" in position ? position.previous : semaphore.queue.last;
      if (ahead !== undefined) this.need(vertex, ahead.claimant);
      return;
    }
    const { lock, mode } = position;
    let ahead = "kind" in position ? position.previous : lock.queue.last;
    if (mode === "shared") ahead = "kind" in position ? this.exclusiveBefore(position) : lastExclusive(lock);
    for (; ahead !== undefined && ahead.mode === "shared"; ahead = ahead.previous) this.need(vertex, ahead.claimant);
    if (ahead !== undefined) this.need(vertex, ahead.claimant);
    else if (mode === "exclusive" || lock.mode === "exclusive") this.needHolders(vertex, lock);
  }

  private needHolders(vertex: Vertex, lock: Lock): void {
    for (let hold = lock.holders.first; hold !== undefined; hold = hold.next) this.need(vertex, hold.holder);
  }

  private supplyOf(semaphore: Semaphore): Supply {
    let supply = this.supplies.get(semaphore);
    if (supply !== undefined) return supply;
    supply = { semaphore, stuck: 0, demands: [], served: 0 };
    this.supplies.set(semaphore, supply);
    for (let hold = semaphore.holders.first; hold !== undefined; hold = hold.next) {
      if (this.vertexOf(hold.holder) !== undefined) supply.stuck += hold.slots.length;
    }
    return supply;
  }

  /** Memoized, so that each run of shared positions is walked once. */
  private exclusiveBefore(queued: QueuePosition): QueuePosition | undefined {
    const passed = [queued];
    let ahead = queued.previous;
    for (; ahead !== undefined && ahead.mode === "shared" && !this.exclusiveAhead.has(ahead); ahead = ahead.previous) {
      passed.push(ahead);
    }
    if (ahead?.mode === "shared") ahead = this.exclusiveAhead.get(ahead);
    for (const shared of passed) this.exclusiveAhead.set(shared, ahead);
    return ahead;
  }
}

function lastExclusive(lock: Lock): QueuePosition | undefined {
  let queued = lock.queue.last;
  while (queued !== undefined && queued.mode === "shared") queued = queued.previous;
  return queued;
}

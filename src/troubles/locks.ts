import { limits } from "../core/kernel/limits.ts";
import { clientOf, duration, plural } from "../api/text/figures.ts";
import { type Obstacles, refusalsOf } from "./obstacles.ts";
import { sentences, type Trouble } from "./trouble.ts";

/** The holders and waiters of a lock or a semaphore. */
export interface Claims {
  readonly name: string;
  readonly election?: true | undefined;
  readonly holders: readonly { readonly owner: string; readonly held_for_ms: number }[];
  readonly queue: readonly { readonly owner: string; readonly waiting_for_ms: number }[];
}

/** One client waits for a lock that another holds. */
export interface Wait {
  readonly waiter: string;
  readonly lock: string;
  readonly holder: string;
}

/** Two clients may wait for each other for a shorter time by chance. */
const MUTUAL_WAIT_MS = 5_000;

/** @param cycles the result of {@link findCycles} */
export function lockTroubles(all: readonly Claims[], obstacles: Obstacles, cycles: readonly Wait[][]): Trouble[] {
  const cycleOf = new Map(cycles.flatMap((cycle) => cycle.map(({ lock }) => [lock, cycle])));
  // Skip locks that are used for leader election: their waiters are standbys, and are meant to wait.
  return all.flatMap((claims): Trouble[] => {
    const { name, election, queue } = claims;
    if (election) return [];
    const longestMs = queue.reduce((most, each) => Math.max(most, each.waiting_for_ms), 0);
    const found = { subsystem: "locks", name } as const;
    const cycle = cycleOf.get(name);
    if (cycle !== undefined) return [{ ...found, kind: "deadlock", weight: longestMs, detail: describeCycle(cycle) }];
    const timeouts = timeoutsOf(claims, obstacles);
    const weight = Math.max(longestMs, timeouts?.sinceMs ?? 0);
    if (weight < limits.stuckMs) return [];
    const holder = oldestHolder(claims);
    const detail = sentences(
      longestMs >= limits.stuckMs && `${plural(queue.length, "waiter")}, the longest for ${duration(longestMs)}.`,
      timeouts && `${plural(timeouts.count, "wait")} timed out in ${duration(timeouts.sinceMs)}.`,
      holder && `Held by ${clientOf(holder.owner)} for ${duration(holder.held_for_ms)}.`,
    );
    return [{ ...found, kind: "lock_wait", weight, detail }];
  });
}

function oldestHolder({ holders }: Claims): Claims["holders"][number] | undefined {
  return holders.toSorted((a, b) => b.held_for_ms - a.held_for_ms)[0];
}

/**
 * The waits that have timed out behind the present holder. Clients that give up and try again never wait long, so only
 * this shows that their lock hangs. A busy lock also has timeouts, but its holders change.
 */
function timeoutsOf(claims: Claims, obstacles: Obstacles): { count: number; sinceMs: number } | undefined {
  const [refusal] = refusalsOf(obstacles, "locks", claims.name);
  if (refusal === undefined) return undefined;
  const heldMs = oldestHolder(claims)?.held_for_ms ?? 0;
  const isRepeated = refusal.count > 1 || claims.queue.length > 0;
  if (!isRepeated || refusal.last_ms > heldMs) return undefined;
  return { count: refusal.count, sinceMs: Math.min(refusal.first_ms, heldMs) };
}

export function describeCycle(cycle: readonly Wait[]): string {
  return cycle.map(({ waiter, lock, holder }) => `${waiter} waits for ${lock}, which ${holder} holds.`).join(" ");
}

/**
 * Finds clients that wait for each other in a circle. The cluster refuses a wait that would close a cycle of owners.
 * But the client library takes each lock under a separate owner, so a cycle of clients can still form. That is a real
 * deadlock only if, in each client, the code that holds one lock waits for the code that wants the other. The cluster
 * cannot know that.
 */
export function findCycles(all: readonly Claims[], obstacles: Obstacles): Wait[][] {
  const waits = all.flatMap((claims) => lastingWaits(claims, obstacles));
  const byWaiter = Map.groupBy(waits, ({ waiter }) => waiter);
  const cycles: Wait[][] = [];
  const covered = new Set<string>();
  for (const wait of waits) {
    const back = covered.has(wait.lock) ? undefined : shortestPath(byWaiter, wait.holder, wait.waiter);
    if (back === undefined) continue;
    cycles.push([wait, ...back]);
    for (const { lock } of [wait, ...back]) covered.add(lock);
  }
  return cycles;
}

function lastingWaits(claims: Claims, obstacles: Obstacles): Wait[] {
  const { name: lock, election, holders, queue } = claims;
  if (election || queue.length === 0) return [];
  // Any holder of a semaphore can free a permit, whereas a lock's waiter needs all its readers to leave.
  if ("semaphore" in claims && new Set(holders.map(({ owner }) => clientOf(owner))).size > 1) return [];
  const earlierMs = timeoutsOf(claims, obstacles)?.sinceMs ?? 0;
  const lasting = queue.filter((each) => Math.max(each.waiting_for_ms, earlierMs) >= MUTUAL_WAIT_MS);
  const clients = (owners: readonly { owner: string }[]): string[] => [
    ...new Set(owners.map(({ owner }) => clientOf(owner))),
  ];
  return clients(lasting).flatMap((waiter) =>
    clients(holders).flatMap((holder) => (holder === waiter ? [] : { waiter, lock, holder })),
  );
}

/** A breadth-first search along the waits. */
function shortestPath(byWaiter: ReadonlyMap<string, readonly Wait[]>, from: string, to: string): Wait[] | undefined {
  const paths = new Map<string, Wait[]>([[from, []]]);
  // Iterating over a map also visits the entries that the loop adds.
  for (const [client, path] of paths) {
    if (client === to) return path;
    for (const wait of byWaiter.get(client) ?? []) if (!paths.has(wait.holder)) paths.set(wait.holder, [...path, wait]);
  }
  return undefined;
}

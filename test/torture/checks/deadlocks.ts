import type { Fields } from "../history.ts";
import { type Check, violation } from "./violation.ts";

/** One lock in a list of all locks. */
interface ShownLock {
  readonly type?: string;
  readonly owners: readonly string[];
  readonly waiters: readonly (readonly [owner: string, type: string])[];
}

/**
 * No list of locks shows a wait cycle, since a request that would close one is refused immediately. A waiter waits for
 * every incompatible holder and every incompatible earlier waiter (rule L4).
 */
export const checkDeadlocks: Check = ({ records, holds }) => {
  // Ignore anonymous requests: they share their node's name, and none waits while it holds a lock.
  // Nodes join during a run, so its first record does not name them all.
  const nodes = new Set(
    records.flatMap((each) => (each.type === "run" ? each.nodes : each.type === "operation" ? [each.node] : [])),
  );
  return holds.requests.flatMap((read) => {
    if (read.operation !== "locks.list" || read.outcome !== "ok") return [];
    const cycle = cycleIn(waitsOf(read.output["locks"] as Readonly<Record<string, ShownLock & Fields>>, nodes));
    if (cycle === undefined) return [];
    return [violation("a wait cycle is refused", `${cycle.join(" waits for ")}`, read)];
  });
};

/** The wait-for graph. */
function waitsOf(locks: Readonly<Record<string, ShownLock>>, nameless: ReadonlySet<string>): Map<string, Set<string>> {
  const waits = new Map<string, Set<string>>();
  for (const { type = "shared", owners, waiters } of Object.values(locks)) {
    const before = owners.map((owner) => [owner, type] as const);
    for (const [owner, wanted] of waiters) {
      const known = waits.get(owner) ?? new Set<string>();
      for (const [other, has] of before) {
        const together = wanted === "shared" && has === "shared";
        if (!together && other !== owner && !nameless.has(other)) known.add(other);
      }
      if (!nameless.has(owner)) waits.set(owner, known);
      before.push([owner, wanted]);
    }
  }
  return waits;
}

function cycleIn(waits: ReadonlyMap<string, ReadonlySet<string>>): string[] | undefined {
  const finished = new Set<string>();
  const search = (path: readonly string[]): string[] | undefined => {
    const last = path.at(-1) ?? "";
    for (const next of waits.get(last) ?? []) {
      if (path.includes(next)) return [...path.slice(path.indexOf(next)), next];
      const found = finished.has(next) ? undefined : search([...path, next]);
      if (found !== undefined) return found;
    }
    finished.add(last);
    return undefined;
  };
  for (const start of waits.keys()) {
    const found = finished.has(start) ? undefined : search([start]);
    if (found !== undefined) return found;
  }
  return undefined;
}

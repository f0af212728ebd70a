// This file does not import Zod, because the client uses it too.

/** An element of `ErrorGroups` in search.ts. */
interface ErrorGroup {
  error: string;
  count: number;
  example: string;
  first_at_ms?: number | undefined;
  last_at_ms?: number | undefined;
}

/** Adds up the groups of several steps or replies. */
export class ErrorGroupTotals {
  private readonly groups = new Map<string, ErrorGroup>();

  get size(): number {
    return this.groups.size;
  }

  add(group: ErrorGroup): void {
    const known = this.groups.get(group.error) ?? { ...group, count: 0 };
    this.groups.set(group.error, {
      ...known,
      count: known.count + group.count,
      first_at_ms: pick(Math.min, known.first_at_ms, group.first_at_ms),
      last_at_ms: pick(Math.max, known.last_at_ms, group.last_at_ms),
    });
  }

  /** The most frequent first. */
  sorted(): ErrorGroup[] {
    return [...this.groups.values()].sort((a, b) => b.count - a.count);
  }
}

function pick(choose: typeof Math.min, a: number | undefined, b: number | undefined): number | undefined {
  return a === undefined || b === undefined ? (a ?? b) : choose(a, b);
}

/** Tracks how old the data on the page is, so that the page can say when it is not current. */
import { useEffect, useRef } from "preact/hooks";

/** Polls keep a page younger than this, unless it is held still or the nodes are slow. */
export const OLD_AFTER_MS = 10_000;

export interface Freshness {
  /** When the value was last known to be current. Undefined while no value is shown. */
  atMs: number | undefined;
}

const shown = new Set<Freshness>();

/** The caller's reading counts towards the page's age while its component is mounted. */
export function useFreshness(): Freshness {
  const { current } = useRef<Freshness>({ atMs: undefined });
  useEffect(() => {
    shown.add(current);
    return () => void shown.delete(current);
  }, []);
  return current;
}

/** Call when figures from this time show that a reading's value has not changed. */
export function confirm(freshness: Freshness, atMs: number): void {
  if (freshness.atMs !== undefined) freshness.atMs = Math.max(freshness.atMs, atMs);
}

/** When the oldest value on the page was last known to be current. */
export function oldestShownAtMs(): number {
  return Math.min(...[...shown].map(({ atMs = Infinity }) => atMs));
}

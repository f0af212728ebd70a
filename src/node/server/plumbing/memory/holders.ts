import { nodeLimits } from "../../../limits.ts";

const MIB = 2 ** 20;

/** What a node keeps in memory, as far as it can count it. */
export interface MemoryUse {
  readonly nodeId: string;
  readonly budgetBytes: number;
  readonly residentBytes: number;
  /** Estimated bytes of the shards' messages, jobs, and results that are kept for retries. */
  readonly queueBytes: number;
  /** Estimated bytes of the control group's state, which is mostly locks and sessions. */
  readonly lockBytes: number;
  readonly cacheBytes: number;
  readonly requestBytes: number;
  readonly connectionBytes: number;
  /** The room that is kept for the next snapshot. It is not resident. */
  readonly snapshotBytes: number;
}

/** Tells a refused client and the operator what holds the memory, largest first, and what frees it. */
export function describeUse(use: MemoryUse): string {
  const { nodeId, budgetBytes, residentBytes, snapshotBytes } = use;
  const freeable = [
    { name: "messages and jobs", bytes: use.queueBytes, advice: "Consume or purge messages and jobs" },
    { name: "locks and sessions", bytes: use.lockBytes, advice: "Release locks and close sessions" },
    { name: "connections", bytes: use.connectionBytes, advice: "Send large requests over fewer connections" },
    { name: "requests under way", bytes: use.requestBytes, advice: "Send fewer requests at once" },
    { name: "the cache", bytes: use.cacheBytes, advice: "Lower --cache-mib" },
  ].sort(largestFirst);
  const rest = { name: "the process itself", bytes: freeable.reduce((left, { bytes }) => left - bytes, residentBytes) };
  const shown = [...freeable, rest]
    .filter(({ bytes }) => bytes >= MIB)
    .sort(largestFirst)
    .map(({ name, bytes }) => `${mib(bytes)} for ${name}`);
  const kept = snapshotBytes >= MIB ? ` It keeps ${mib(snapshotBytes)} free for a snapshot.` : "";
  const remedy = tooSmallBudget(budgetBytes) ?? `${freeable[0]?.advice}, or give the node more memory.`;
  return `Of its ${mib(budgetBytes)}, ${nodeId} uses about ${shown.join(", ")}.${kept} ${remedy}`;
}

/** @returns a warning if the budget cannot work */
export function tooSmallBudget(budgetBytes: number): string | undefined {
  if (budgetBytes >= nodeLimits.minMemoryBytes) return undefined;
  return (
    `A memory budget of ${Math.floor(budgetBytes / MIB)} MiB is too small, so the node can exceed it and stop ` +
    `publishes and new jobs: raise --memory-mib or the container's limit to at least ${mib(nodeLimits.minMemoryBytes)}.`
  );
}

function largestFirst(a: { readonly bytes: number }, b: { readonly bytes: number }): number {
  return b.bytes - a.bytes;
}

function mib(bytes: number): string {
  return `${Math.round(bytes / MIB)} MiB`;
}

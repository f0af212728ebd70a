import { cacheModel } from "./cache-model.ts";
import type { Model } from "./explore.ts";
import { nearModel, type NearModelOptions, STEP_MS } from "./near-model.ts";

/** A system small enough to explore exhaustively. Most bugs of a large system also occur in a small one. */
export interface Configuration extends NearModelOptions {
  readonly about: string;
  /** Small enough to explore fully in every test run. */
  readonly isQuick?: boolean;
}

export function modelOf(options: NearModelOptions): Model<unknown> {
  return options.clients === undefined ? cacheModel(options) : nearModel(options);
}

const three = { nodes: 3, keys: ["a"] } as const;
/** The key moves to the third node when it joins. */
const joining = { nodes: 3, members: 2, keys: ["c"], joins: 1 } as const;
const alone = { nodes: 1, keys: ["a"], clients: [[1]] } as const;
/** Node 1 owns the value at first, and node 2 is its home. */
const two = { nodes: 2, keys: ["a"], clients: [[1]] } as const;

export const configurations: readonly Configuration[] = [
  { about: "two writers and two readers", ...three, writes: 2, reads: 2, isQuick: true },
  { about: "a writer, a reader and a removal", ...three, writes: 1, reads: 1, removals: 1, isQuick: true },
  { about: "evictions of modified values", ...three, writes: 2, reads: 1, evictions: 2 },
  { about: "two compare-and-sets on one version", ...three, writes: 1, swaps: 2, isQuick: true },
  { about: "a cancelled request", ...three, writes: 2, reads: 1, cancels: 1 },
  {
    about: "a cancelled request while others are queued at the home",
    ...three,
    nodes: 4,
    writes: 3,
    reads: 1,
    cancels: 1,
  },
  { about: "a key that moves to a joining node", ...joining, writes: 2, isQuick: true },
  { about: "a key that moves with gradual registration", ...joining, writes: 1, evictions: 1, isGradual: true },
  { about: "an eviction while the key moves", ...joining, writes: 1, reads: 1, evictions: 1 },
  { about: "a crash of the home or the owner", ...three, writes: 1, reads: 1, crashes: 1 },
  { about: "a crash during an eviction", ...three, writes: 1, evictions: 1, crashes: 1 },
  { about: "a lease expiry followed by renewal or exclusion", ...three, writes: 2, lapses: 1 },
  { about: "an excluded node that rejoins", ...three, writes: 1, reads: 1, lapses: 1, joins: 1 },
  { about: "two keys with different homes", ...three, keys: ["a", "b"], writes: 2, reads: 1 },
  {
    about: "a near cache and writes at its node",
    ...alone,
    writes: 2,
    polls: 2,
    trackedFetches: 1,
    waits: 1,
    isQuick: true,
  },
  {
    about: "a near cache that rests and resumes",
    ...alone,
    writes: 1,
    polls: 2,
    rests: 1,
    trackedFetches: 1,
    waits: 1,
  },
  {
    about: "a near cache whose request for a loan times out",
    ...alone,
    writes: 2,
    polls: 3,
    trackedFetches: 2,
    timeouts: 1,
  },
  { about: "a near cache that is slow", ...alone, writes: 1, polls: 3, waits: 2, leaseSteps: 2 },
  { about: "a near cache that leaves", ...two, writes: 1, polls: 2, goodbyes: 1, trackedFetches: 1 },
  { about: "a near cache and writes through another node", ...two, writes: 2, reads: 1, polls: 2, waits: 1 },
  {
    about: "a near cache, a removal and a compare-and-set",
    ...two,
    clients: [[2]],
    removals: 1,
    swaps: 1,
    reads: 1,
    polls: 2,
    trackedFetches: 1,
  },
  { about: "a near cache and a cancelled write", ...two, clients: [[2]], writes: 2, reads: 1, cancels: 1, polls: 2 },
  { about: "a near cache and an eviction", ...two, writes: 1, reads: 1, evictions: 2, polls: 2, trackedFetches: 1 },
  {
    about: "a near cache and an expiry",
    ...two,
    ttlMs: STEP_MS,
    leaseSteps: 2,
    writes: 1,
    reads: 1,
    polls: 2,
    waits: 1,
  },
  {
    about: "a near cache and the recall before an expiry",
    ...alone,
    ttlMs: 7 * STEP_MS,
    leaseSteps: 2,
    writes: 1,
    polls: 2,
    trackedFetches: 1,
    waits: 1,
  },
  { about: "a near cache whose node loses its lease", ...two, writes: 1, lapses: 1, joins: 1, polls: 1, waits: 2 },
  { about: "a near cache whose node restarts", ...two, writes: 1, crashes: 1, joins: 1, polls: 1, waits: 2 },
  { about: "a near cache whose node shuts down", ...two, writes: 1, shutdowns: 1, polls: 2, trackedFetches: 1 },
  {
    about: "a near cache in front of a store",
    ...two,
    isStored: true,
    writes: 1,
    reads: 1,
    evictions: 1,
    polls: 2,
    trackedFetches: 1,
  },
  { about: "a near cache while the key moves", ...joining, clients: [[1]], writes: 1, polls: 2 },
  {
    about: "a near cache that borrows from two nodes",
    ...two,
    clients: [[1, 2]],
    writes: 1,
    reads: 1,
    polls: 2,
    trackedFetches: 2,
  },
  { about: "a near cache that is refreshed", ...alone, writes: 2, hits: 1, polls: 3, waits: 1, leaseSteps: 2 },
  {
    about: "a refresh beside a request for a loan",
    ...alone,
    writes: 2,
    hits: 1,
    polls: 3,
    trackedFetches: 1,
    waits: 1,
  },
  {
    about: "a refresh and a write through another node",
    ...two,
    writes: 2,
    hits: 1,
    polls: 2,
    waits: 1,
    leaseSteps: 2,
  },
  {
    about: "a refresh of a value that expires",
    ...alone,
    ttlMs: 8 * STEP_MS,
    leaseSteps: 2,
    writes: 1,
    hits: 1,
    polls: 3,
    waits: 2,
  },
  { about: "two near caches at one node", ...alone, clients: [[1], [1]], writes: 1, polls: 3, waits: 1 },
  { about: "two near caches at two nodes", ...two, clients: [[1], [2]], writes: 2, polls: 3 },
];

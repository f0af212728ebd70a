import type { Prng } from "../../src/core/kernel/prng.ts";

export const processFaults = ["kill", "pause", "restart-all", "rolling", "transfer"] as const;
export const networkFaults = ["partition", "one-way"] as const;
export const clockFaults = ["clock-step", "clock-drift"] as const;
export const memberFaults = ["grow", "shrink", "wipe", "replicas"] as const;
/** These damage one node's files at a time. */
export const dataFaults = ["bit-flip", "truncate-file", "lose-file", "amnesia"] as const;
/** Faults that cost a node its data. None may start while another node is still missing data. */
export const losses: readonly string[] = ["shrink", "wipe", ...dataFaults];
export const faultKinds = [...processFaults, ...networkFaults, ...clockFaults, ...memberFaults, ...dataFaults];
/** Needs root and writes heavily, so it is not a default. */
export const diskFaults = ["disk-full"] as const;
/** Discards confirmed changes, which only the checks of the pipelines expect, so it is not a default. */
export const clusterFaults = ["restore"] as const;
/** Only a simulated run has these, because real clients share the process of the test. */
export const clientFaults = ["client-kill", "client-pause", "client-cut"] as const;
/** The faults of a simulated run. The others need real files, or a node that joins. */
export const simulatedFaults = [...processFaults, ...networkFaults, ...clockFaults, ...clientFaults];
export const everyFault = [...faultKinds, ...diskFaults, ...clusterFaults, ...clientFaults];
export type FaultKind = (typeof everyFault)[number];
/** Faults within a lane run one after another. The lanes run concurrently. */
export const lanes: readonly (readonly FaultKind[])[] = [
  [...processFaults, ...memberFaults, ...dataFaults, ...diskFaults, ...clusterFaults],
  networkFaults,
  clockFaults,
  clientFaults,
];

export interface PlannedFault {
  readonly kind: FaultKind;
  /** The delay after the previous fault has ended. */
  readonly afterMs: number;
  readonly lastsMs: number;
  /** Determines the fault's targets and details. */
  readonly seed: number;
}

const MIN_GAP_MS = 300;
const GAP_MS = 1_500;
const MIN_LENGTH_MS = 200;
const LENGTH_MS = 4_000;
/** Occasional long gaps expose bugs that only appear in a calm cluster. */
const CALM_CHANCE = 0.08;
const CALM_MS = 8_000;

/** An endless fault plan, determined by the seed: each kind once, then random kinds. */
export function* planFaults(kinds: readonly FaultKind[], prng: Prng): Generator<PlannedFault, void> {
  const first = shuffled(kinds, prng);
  for (let i = 0; kinds.length > 0; i++) {
    const kind = first[i] ?? prng.pick(kinds);
    const calm = i >= first.length && prng.chance(CALM_CHANCE);
    const afterMs = MIN_GAP_MS + prng.int(calm ? CALM_MS : GAP_MS);
    yield { kind, afterMs, lastsMs: MIN_LENGTH_MS + prng.int(LENGTH_MS), seed: prng.uint32() };
  }
}

export function shuffled<Item>(items: readonly Item[], prng: Prng): Item[] {
  const lots = items.map((item) => ({ item, lot: prng.uint32() }));
  return lots.sort((a, b) => a.lot - b.lot).map(({ item }) => item);
}

import type { Prng } from "../../core/kernel/prng.ts";
import type { ClientBounds } from "../../core/ledger/clients.ts";
import type { Bounds, Timing } from "../../core/pbft/options.ts";
import { byzantineFaults } from "../../core/pbft/quorum.ts";
import type { MakeAdversary } from "../../core/pbft/adversary.ts";
import { adversaries } from "./adversary/library.ts";
import { drawProfile, type Profile } from "../profile.ts";

export interface NamedAdversary {
  readonly name: string;
  readonly make: MakeAdversary;
}

/** The parameters of a ledger run, drawn from the seed. */
export interface LedgerProfile {
  /** Network, disk, clock and fault parameters. */
  readonly base: Profile;
  /** The size of the first validator set. */
  readonly replicas: number;
  /** The number of machines: those of the first validator set and, if validators change, spare ones. */
  readonly machines: number;
  readonly hasChanges: boolean;
  /** Each machine's Byzantine behaviour, or undefined for an honest machine. At most f are Byzantine. */
  readonly adversaries: readonly (NamedAdversary | undefined)[];
  readonly bounds: Bounds;
  readonly timing: Timing;
  readonly clientBounds: ClientBounds;
  readonly clients: number;
  /** No machine or network faults, so any disruption comes from an adversary or the protocol itself. */
  readonly isCalm: boolean;
}

export interface LedgerOverrides {
  readonly nodes?: number | undefined;
  /** Use f adversaries of this kind instead of random ones. */
  readonly adversary?: string | undefined;
  /** Disables machine and network faults. */
  readonly isCalm?: boolean | undefined;
  /** Rotates, adds and removes validators throughout the run. */
  readonly changes?: boolean | undefined;
}

/** A request takes five writes and five message delays to be certified. */
const ROUNDS = 5;
const SPARES = 2;

export function drawLedgerProfile(random: Prng, overrides: LedgerOverrides): LedgerProfile {
  const { nodes, adversary, changes = false } = overrides;
  const replicas = nodes ?? random.pick([4, 4, 4, 5, 6, 7]);
  const drawnCalm = random.chance(0.1);
  const isCalm = overrides.isCalm ?? drawnCalm;
  const drawn = drawProfile(random, replicas);
  const calm = { network: "connections", slowFrames: 0 } as const;
  const base = {
    ...drawn,
    latencyMs: { ...drawn.latencyMs, max: Math.min(drawn.latencyMs.max, 20) },
    ...(isCalm ? calm : {}),
  };
  const roundMs = ROUNDS * (base.diskMs.max + base.latencyMs.max + 1);
  const isUndisturbed = isCalm && adversary === undefined;
  // The timeout allows for one round per node, because a batch may have room for only one bundle of requests, so each
  // node may have to wait for all others. Each write may also wait for the write in progress, which causes an
  // occasional view change. A run without faults or adversaries forbids view changes, so it doubles the timeout.
  const requestTimeoutMs = Math.max(300, (isUndisturbed ? 2 : 1) * (replicas + 1) * roundMs);
  const checkpointEvery = random.pick([1, 2, 4, 8]);
  return {
    base,
    replicas,
    machines: changes ? replicas + SPARES : replicas,
    hasChanges: changes,
    isCalm,
    adversaries: isUndisturbed ? [] : drawAdversaries(random, replicas, requestTimeoutMs, adversary),
    bounds: {
      checkpointEvery,
      maxBatchesAhead: checkpointEvery * random.pick([2, 4, 8]),
      maxBatchesInFlight: random.pick([1, 2, 8]),
      maxBatchBytes: random.pick([1, 1_000, 100_000]),
      maxPendingBundles: random.pick([1, 2, 8]),
    },
    timing: { requestTimeoutMs, toleratedWaitMs: requestTimeoutMs / 2, statusIntervalMs: Math.max(40, roundMs) },
    clientBounds: {
      maxClientTimestamps: random.pick([16, 4_096]),
      maxNodeTimestamps: 100_000,
      maxNodeClients: 100_000,
    },
    clients: 2 + random.int(8),
  };
}

function drawAdversaries(
  random: Prng,
  replicas: number,
  requestTimeoutMs: number,
  wanted: string | undefined,
): (NamedAdversary | undefined)[] {
  const library = Object.entries(adversaries(requestTimeoutMs)).map(([name, make]) => ({ name, make }));
  const most = byzantineFaults(replicas);
  const count = wanted === undefined ? Math.max(0, most - random.pick([0, 0, 0, 1])) : most;
  const drawn = Array.from({ length: replicas }, (): NamedAdversary | undefined => undefined);
  // Use consecutive replicas, so that successive primaries are Byzantine.
  const start = random.int(replicas);
  for (let i = 0; i < count; i++) {
    const one = random.pick(library);
    drawn[(start + i) % replicas] = library.find(({ name }) => name === wanted) ?? one;
  }
  return drawn;
}

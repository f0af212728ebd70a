import type { SnapshotPace } from "../node/engine/snapshots/snapshot-points.ts";
import { limits } from "../core/kernel/limits.ts";
import type { SnapshotLimits } from "../core/raft/options.ts";
import type { Prng } from "../core/kernel/prng.ts";

/** The group id of the only queue shard. */
export const SIM_SHARD = 1;
/** The shard's replication factor, given enough nodes. */
export const SIM_REPLICAS = 3;

/** The parameters of a run. All are drawn from the seed, so that different seeds stress different things. */
export interface Profile {
  readonly nodes: number;
  /**
   * `connections`: as with TCP, frames arrive in order or are lost with their connection. `datagrams`: each frame may
   * be lost, duplicated or reordered, which is harsher than the real transport.
   */
  readonly network: "connections" | "datagrams";
  readonly latencyMs: { readonly min: number; readonly max: number };
  /** The fraction of frames that take ten times as long. */
  readonly slowFrames: number;
  /** Per-frame probabilities, for datagrams only. */
  readonly loss: number;
  readonly duplication: number;
  /** The fraction of datagrams that arrive up to seconds late. */
  readonly stragglers: number;
  readonly diskDelayed: boolean;
  readonly diskMs: { readonly min: number; readonly max: number };
  readonly segmentBytes: number;
  /** Small values split consecutive entries across messages. */
  readonly maxAppendBytes: number;
  /** The maximum number of appends in flight to each follower. */
  readonly maxInflightAppends: number;
  readonly maxUncommittedBytes: number;
  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  /** Each clock runs at a rate between `1 - clockSkew` and `1 + clockSkew`. */
  readonly clockSkew: number;
  readonly clients: number;
  /** The fraction of client requests that are reads. */
  readonly reads: number;
  readonly locks: number;
  readonly thinkMs: number;
  /** Mean interval between two faults of each kind. Infinity disables the kind. */
  readonly everyMs: Readonly<Record<FaultKind, number>>;
  /** Maximum length of a partition. Beyond 5 s, requests fail for lack of a leader. */
  readonly partitionMs: number;
  /** The fraction of crashes that are power cuts. */
  readonly powerLossFraction: number;
  /** The limits are tiny, so that lagging followers need snapshots. */
  readonly snapshotLimits: SnapshotLimits & SnapshotPace;
  /** A rolling upgrade restarts the leader first instead of last. */
  readonly upgradesLeaderFirst: boolean;
  /** Overwrites need free space too, as on btrfs or ZFS. */
  readonly copiesOnWrite: boolean;
}

/** The fault kind for disk corruption. Its name must not change, because `sim --json` and `sim --history` print it. */
export const DISK_CORRUPTION = "rot";

/** The order determines the random draws. Changing it changes the run of every seed. */
export const faultKinds = [
  "crash",
  "rackPower",
  "pause",
  "partition",
  "disconnect",
  "clog",
  "clockJump",
  "diskStall",
  "diskError",
  "diskFull",
  "transfer",
  "join",
  "leave",
  "replace",
  DISK_CORRUPTION,
  "duel",
  "misread",
] as const;
export const membershipFaults: readonly FaultKind[] = ["join", "leave", "replace"];
export type FaultKind = (typeof faultKinds)[number];

const MEAN_MS: Readonly<Record<FaultKind, number>> = {
  crash: 700,
  rackPower: 4000,
  pause: 900,
  partition: 900,
  disconnect: 400,
  clog: 900,
  clockJump: 1500,
  diskStall: 1200,
  diskError: 3000,
  diskFull: 1500,
  transfer: 500,
  join: 1200,
  leave: 1500,
  replace: 3000,
  [DISK_CORRUPTION]: 1500,
  duel: 1000,
  misread: 1500,
};

export function drawProfile(random: Prng, nodes: number | undefined): Profile {
  const everyMs = { ...MEAN_MS };
  for (const kind of faultKinds) {
    // Disabling some kinds of fault lets a run explore the others more deeply.
    everyMs[kind] = random.chance(0.35) ? Number.POSITIVE_INFINITY : MEAN_MS[kind] * (0.4 + 1.6 * random.next());
  }
  // Runs with fixed membership are shorter and explore the other faults more deeply.
  if (random.chance(0.5)) for (const kind of membershipFaults) everyMs[kind] = Number.POSITIVE_INFINITY;
  const drawnNodes = random.pick([3, 3, 3, 5, 5]);
  const datagrams = random.chance(0.3);
  const minLatencyMs = random.pick([0.05, 0.2, 1]);
  const minDiskMs = random.pick([0.1, 0.5, 3, 20]);
  return {
    nodes: nodes ?? drawnNodes,
    network: datagrams ? "datagrams" : "connections",
    latencyMs: { min: minLatencyMs, max: minLatencyMs * random.pick([2, 5, 30]) },
    slowFrames: random.pick([0, 0.01, 0.1]),
    loss: random.pick([0, 0.02, 0.15]),
    duplication: random.pick([0, 0.02, 0.1, 0.3]),
    stragglers: random.pick([0, 0.005, 0.03]),
    diskDelayed: random.chance(0.85),
    // If a write took as long as an election timeout, elections would succeed only by luck (Raft §5.6).
    diskMs: { min: minDiskMs, max: Math.min(minDiskMs * random.pick([2, 10]), 50) },
    segmentBytes: random.pick([2048, 4096, 16_384]),
    maxAppendBytes: random.pick([limits.maxAppendBytes, 200, 1]),
    maxInflightAppends: random.pick([limits.maxInflightAppends, 4, 1]),
    maxUncommittedBytes: random.pick([limits.maxUncommittedBytes, 2000, 400]),
    heartbeatIntervalMs: random.pick([15, 40]),
    electionTimeoutMs: random.pick([120, 200]),
    clockSkew: random.pick([0, 0.01, 0.05]),
    clients: 3 + random.int(14),
    reads: random.pick([0.1, 0.2, 0.6]),
    locks: 1 + random.int(4),
    thinkMs: random.pick([5, 20, 60, 500]),
    everyMs,
    partitionMs: random.pick([300, 1500, 1500, 9000]),
    powerLossFraction: random.pick([0, 0.3, 0.7, 1]),
    snapshotLimits: drawSnapshotLimits(random),
    upgradesLeaderFirst: random.chance(0.5),
    // Draw new parameters last, so that existing seeds keep their other values.
    copiesOnWrite: random.chance(0.25),
  };
}

/**
 * An effect takes several round trips, and an ack must arrive before its delivery times out. In most runs of the usual
 * profiles too few requests succeed for that, so a run with stores has fewer faults and more throughput.
 */
export function profileWithStores(profile: Profile): Profile {
  const everyMs = { ...profile.everyMs };
  for (const kind of faultKinds) everyMs[kind] *= 3;
  return {
    ...profile,
    everyMs,
    clients: 2,
    thinkMs: Math.min(profile.thinkMs, 20),
    partitionMs: Math.min(profile.partitionMs, 1_500),
    maxAppendBytes: limits.maxAppendBytes,
    maxInflightAppends: limits.maxInflightAppends,
    maxUncommittedBytes: Math.max(profile.maxUncommittedBytes, 2_000),
  };
}

function drawSnapshotLimits(random: Prng): Profile["snapshotLimits"] {
  const maxSnapshotChunkBytes = random.pick([200, 350, 600]);
  const drawn = {
    maxSnapshotChunkBytes,
    maxSnapshotWindowBytes: maxSnapshotChunkBytes * random.pick([1, 2, 4]),
    maxTrailingEntries: random.pick([0, 0, 6]),
    maxHeldEntries: random.pick([0, 4, 1_000]),
    snapshotEveryEntries: random.pick([3, 4, 8, 1_000_000]),
    snapshotEveryBytes: random.pick([2_000, 1_000_000]),
    largeStateRecords: random.pick([10, 1_000, 1_000]),
    maxCaptureRecords: random.pick([0, 20, 1_000]),
    maxSnapshotSlotMs: random.pick([20, 3_000]),
  };
  // Derive `maxReplayWork` from an earlier draw. A random draw of its own would change the runs of the recorded seeds.
  return drawn.snapshotEveryEntries === 8 ? { ...drawn, maxReplayWork: 40 } : drawn;
}

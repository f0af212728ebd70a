/**
 * The rule that decides whether a node is healthy (rule R10). One verdict, the node's *standing*, holds for all its
 * groups.
 *
 * A node judges itself by its disk, its links and its readiness. Its standing is its worst *problem* at this moment.
 * Once a problem has lasted for `COUNTS_AFTER_MS`, the node is *unhealthy*, and hands each group that it leads to a
 * replica with a better standing. Afterwards it is `recovering` for a while, and load balancing returns a shard's
 * leadership only to a node that is `healthy`. Elections and an operator's transfers ignore all of this.
 */
import type { DiskReport } from "../disk-report.ts";
import type { LinkFaults } from "./link-faults.ts";

/** From the best to the worst. The positions are also the codes on the wire. */
export const standings = [
  "healthy",
  "recovering",
  "slow_disk",
  "cut_link",
  "flapping",
  "not_ready",
  "full_disk",
] as const;
export type Standing = (typeof standings)[number];
export type Problem = Exclude<Standing, "healthy" | "recovering">;

/**
 * How long a problem must last before the node is unhealthy. A full disk counts at once, because its leader accepts no
 * write.
 */
export const COUNTS_AFTER_MS: Readonly<Record<Problem, number>> = {
  full_disk: 0,
  not_ready: 3_000,
  // Detecting the cut link takes another 2 s of silence. Together that stays below the 5 s for which a request waits
  // for a leader.
  cut_link: 2_000,
  flapping: 3_000,
  slow_disk: 3_000,
};

export interface HealthFacts extends LinkFaults {
  readonly disk: DiskReport;
  /** The peers' fdatasync time, with which this node compares its own. See {@link typicalSyncUs}. */
  readonly othersSyncUs: number;
  readonly isReady: boolean;
}

/** A disk is slow if its median fdatasync time exceeds the peers' by this factor. */
const SLOW_FACTOR = 5;
/** A slow disk must also exceed the peers' time by this much: 0.5 ms against 0.1 ms is not worth an election. */
const SLOW_LEAST_US = 5_000;

/** The node's problems at this moment, the worst first. */
export function problemsOf({ disk, othersSyncUs, cutOff, flapping, isReady }: HealthFacts): Problem[] {
  const problems: Problem[] = [];
  if (disk.state !== "ok") problems.push("full_disk");
  if (!isReady) problems.push("not_ready");
  if (flapping.length > 0) problems.push("flapping");
  if (cutOff.length > 0) problems.push("cut_link");
  const leastSlowUs = Math.max(SLOW_FACTOR * othersSyncUs + 1, othersSyncUs + SLOW_LEAST_US);
  if (othersSyncUs > 0 && disk.medianSyncUs >= leastSlowUs) problems.push("slow_disk");
  return problems;
}

/**
 * The fdatasync time with which a node compares its own, in µs: the median of the second slowest peer, or 0 if no peer
 * has enough samples. Large writes take longer on any disk, so the fair comparison is with the two other replicas of
 * this node's busiest shard, which are likely to be the two slowest peers.
 */
export function typicalSyncUs(others: readonly DiskReport[]): number {
  const known = others.map(({ medianSyncUs }) => medianSyncUs).filter((medianUs) => medianUs > 0);
  const [slowest = 0, second = slowest] = known.toSorted((a, b) => b - a);
  return second;
}

export function isProblem(standing: Standing): standing is Problem {
  return standing !== "healthy" && standing !== "recovering";
}

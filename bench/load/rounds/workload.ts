import type { PeerProgram } from "../peers/installed.ts";
import type { Detail } from "../report/details.ts";
import type { Stage } from "./stage.ts";

/** A rate and a share of the entries are better when they are higher, and the other units when they are lower. */
export type Unit = "/s" | "ms" | "CPU µs" | "MiB" | "% of a core" | "% of the entries";

/** One kind of load, and the systems that can take it. `compare` runs all contenders, and `versions` only ours. */
export interface Workload {
  /** The name for `--only`. */
  readonly name: string;
  readonly title: string;
  readonly unit: Unit;
  /** Each turn starts its own servers and takes as long as its work, so there is no warm-up. */
  readonly startsCold?: boolean;
  /** The least operations of a warm-up, which then lasts until the cost is steady. Without a count, it is one turn. */
  readonly warmOperations?: number;
  /** The further figures that its rows show beside other systems. */
  readonly details?: readonly Detail[];
  /** Each peer is compared with the first contender, unless it sets `against`. */
  readonly contenders: readonly Contender[];
  readonly targets?: readonly Target[];
}

/** The wanted ratio of a contender's figure to that of the best rival: the least for a rate, and otherwise the most. */
export interface Target {
  readonly contender: string;
  /** The names of the rivals. */
  readonly against: readonly string[];
  readonly ratio: number;
}

/** The result of one turn. */
export interface Sample {
  /** The measured figure, in the workload's unit. */
  readonly value: number;
  readonly operations?: number;
  readonly p50Ms?: number;
  readonly p99Ms?: number;
  readonly longestMs?: number;
  /** The smallest and the largest part of a contended lock's grants that one process got, from 0 to 1. */
  readonly leastShare?: number;
  readonly mostShare?: number;
  /** The mean size of a handler's batches, as a fraction of the size that it has asked for. */
  readonly batchFill?: number;
  /** The CPU time of all client processes together. */
  readonly clientCpuSeconds?: number;
  /** Reads that started after a write had returned, and saw an older value. */
  readonly staleReads?: number;
  /** A node has found a near cache too slow, in this turn or an earlier one, and lent it nothing for a minute. */
  readonly hasRested?: boolean;
  /** The processor time of all nodes together. Only a turn with servers of its own has to measure it. */
  readonly cpuSeconds?: number;
  /** The median node's memory after such a turn. */
  readonly residentMiB?: number;
  /** The most memory that any node has had. */
  readonly peakMiB?: number;
  /** How far the searching node's memory rose above what it had before this search, and before its first one. */
  readonly riseMiB?: number;
  readonly totalRiseMiB?: number;
  /** The jobs that a search beside the load has examined in a second. */
  readonly searchRate?: number;
}

/** Runs the load for one turn. It gets its servers from the stage, which starts them on first use. */
export type Load = (stage: Stage, seconds: number) => Promise<Sample>;

export interface Contender {
  readonly name: string;
  readonly load: Load;
  readonly isOurs: boolean;
  /** The contender is skipped unless these programs are installed. */
  readonly needs: readonly PeerProgram[];
  /** The version of mufakat that the load needs. Set it only if the last release cannot take the load. */
  readonly since?: string;
  /** A faster load on the same servers and processes, if its own would take minutes to reach `warmOperations`. */
  readonly warmLoad?: Load | undefined;
  /** The name of our contender that this one is compared with. */
  readonly against?: string;
}

export function ours(
  variant: string,
  load: Load,
  options: Partial<Pick<Contender, "since" | "needs" | "against" | "warmLoad">> = {},
): Contender {
  return { name: variant === "" ? "mufakat" : `mufakat, ${variant}`, load, isOurs: true, needs: [], ...options };
}

export function peer(name: string, load: Load, options: Pick<Contender, "needs" | "against">): Contender {
  return { name, load, isOurs: false, ...options };
}

/** Warms each contender up with the load of its namesake. */
export function warmedBy(faster: readonly Contender[], contenders: readonly Contender[]): Contender[] {
  return contenders.map((each) => ({ ...each, warmLoad: faster.find(({ name }) => name === each.name)?.load }));
}

/** Triples the turns of a contender whose operations can wait for a large part of a usual turn. */
export function lengthened(contender: Contender): Contender {
  const { load, warmLoad = load } = contender;
  return { ...contender, warmLoad, load: (stage, seconds) => load(stage, 3 * seconds) };
}

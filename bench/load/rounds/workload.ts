import type { PeerProgram } from "../peers/installed.ts";
import type { Stage } from "./stage.ts";

/** A rate and a share of the entries are better when they are higher, and the other units when they are lower. */
export type Unit = "/s" | "ms" | "% of a core" | "% of the entries";

/** One kind of load, and the systems that can take it. `compare` runs all contenders, and `versions` only ours. */
export interface Workload {
  /** The name for `--only`. */
  readonly name: string;
  readonly title: string;
  readonly unit: Unit;
  /** Each turn starts its own servers and takes as long as its work, so there is no warm-up. */
  readonly startsCold?: boolean;
  /** Each peer is compared with the first contender, unless it sets `against`. */
  readonly contenders: readonly Contender[];
}

/** The result of one turn. */
export interface Sample {
  /** The measured figure, in the workload's unit. */
  readonly value: number;
  readonly operations?: number;
  readonly p50Ms?: number;
  readonly p99Ms?: number;
  /** Reads that started after a write had returned, and saw an older value. */
  readonly staleReads?: number;
  /** A node has found a near cache too slow, in this turn or an earlier one, and lent it nothing for a minute. */
  readonly hasRested?: boolean;
  /** The processor time of all nodes together. Only a turn with servers of its own has to measure it. */
  readonly cpuSeconds?: number;
  /** The median node's memory after such a turn. */
  readonly residentMiB?: number;
}

/** Runs the load for one turn. It gets its servers from the stage, which starts them on first use. */
export type Load = (stage: Stage, seconds: number) => Promise<Sample>;

export interface Contender {
  readonly name: string;
  readonly load: Load;
  readonly isOurs: boolean;
  /** The contender is skipped unless these programs are installed. */
  readonly needs: readonly PeerProgram[];
  /** The first release of mufakat that can take the load. */
  readonly since?: string;
  /** The length of its first warm-up, if the usual one is too short. */
  readonly warmSeconds?: number;
  /** The name of our contender that this one is compared with. */
  readonly against?: string;
}

export function ours(
  variant: string,
  load: Load,
  options: Partial<Pick<Contender, "since" | "needs" | "against">> = {},
): Contender {
  return { name: variant === "" ? "mufakat" : `mufakat, ${variant}`, load, isOurs: true, needs: [], ...options };
}

export function peer(name: string, load: Load, options: Pick<Contender, "needs" | "against">): Contender {
  return { name, load, isOurs: false, ...options };
}

/** Takes half a turn, which is enough for a steady rate. */
export function halved(contender: Contender): Contender {
  return { ...contender, load: (stage, seconds) => contender.load(stage, seconds / 2) };
}

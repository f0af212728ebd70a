import { loadavg } from "node:os";
import { machineFacts } from "../machine.ts";
import { measureScale, type Scale } from "../scale.ts";
import type { Contenders } from "./contenders.ts";
import { type Fault, measureFailovers } from "./failovers.ts";
import { measureRates, type RateEffort } from "./rates.ts";
import type { Row } from "./rows.ts";

const RATE_PARTS = ["locks", "open-loop", "messages"] as const;
export const DEFAULT_PARTS = [...RATE_PARTS, "failover"] as const;
export const PARTS = [...DEFAULT_PARTS, "pause", "partition", "scale"] as const;
export type Part = (typeof PARTS)[number];

const FAULTS: Partial<Record<Part, Fault>> = { failover: "kill -9", pause: "SIGSTOP", partition: "dropped packets" };

/** The time, machine and software versions of a measurement. */
export interface Circumstances {
  readonly at: string;
  readonly seconds: number;
  /** The one-minute load average before the run, which shows how busy the machine was with other work. */
  readonly loadBefore: number;
  readonly versions: Readonly<Record<string, string>>;
  readonly machine: Readonly<Record<string, string | number>>;
}

/** The results of one run, in which the systems took turns. */
export interface Comparison extends Circumstances {
  readonly rows: readonly Row[];
  readonly scale?: Scale;
  /** The delay that was added to each sync. */
  readonly diskMs: number;
  /** The systems and faults that were skipped, with reasons. */
  readonly skipped: readonly string[];
}

/** The size and duration of the measurements. */
export interface Effort extends RateEffort {
  readonly samples: number;
  readonly holds: number;
  readonly waiters: number;
  readonly scaleSeconds: number;
}

export const WHOLE: Effort = {
  warmSeconds: 6,
  rounds: 5,
  seconds: 2,
  outstanding: [64, 1],
  samples: 5,
  holds: 200_000,
  waiters: 100_000,
  scaleSeconds: 6,
};

/** A smoke test; its figures are not meaningful. */
export const QUICK: Effort = {
  warmSeconds: 0.05,
  rounds: 1,
  seconds: 0.2,
  outstanding: [64, 1],
  samples: 1,
  holds: 2_000,
  waiters: 1_000,
  scaleSeconds: 0.5,
};

export async function compare(
  contenders: Contenders,
  chosen: readonly Part[],
  effort: Effort,
): Promise<Pick<Comparison, "rows" | "scale" | "skipped">> {
  const skipped = [...contenders.skipped];
  const rows = RATE_PARTS.some((part) => chosen.includes(part)) ? await measureRates(contenders, chosen, effort) : [];
  for (const fault of chosen.flatMap((part) => FAULTS[part] ?? [])) {
    const measured = await measureFailovers(contenders, fault, effort.samples);
    if (measured.length === 0) skipped.push(`${fault}: network namespaces are not available`);
    rows.push(...measured);
  }
  if (!chosen.includes("scale")) return { rows, skipped };
  const program = [...contenders.disk, ...contenders.program];
  return { rows, skipped, scale: await measureScale({ program, ...effort, seconds: effort.scaleSeconds }) };
}

export async function circumstances<Results>(
  contenders: { versions(): Record<string, string> },
  measure: () => Promise<Results>,
): Promise<Circumstances & Results> {
  const [loadBefore = 0] = loadavg();
  const at = new Date().toISOString();
  const start = performance.now();
  const results = await measure();
  const seconds = Math.round((performance.now() - start) / 1000);
  return { at, seconds, loadBefore, versions: contenders.versions(), machine: machineFacts(), ...results };
}

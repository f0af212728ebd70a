/** How a process tells the soak what only it can measure. This runs under Bun and Node. */
import type * as jsc from "bun:jsc";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export const REPORT_SIGNAL = "SIGUSR2";
/** Names the folder in which each process writes `PID.json`. */
export const REPORTS_VARIABLE = "SOAK_REPORTS";

/** What a client has done since its last report. */
export interface Work {
  /** The duration of each finished round, by scenario. */
  readonly roundsMs: Record<string, number[]>;
  readonly errors: string[];
}

export interface Report extends Partial<Work> {
  /** What a full collection leaves. */
  readonly liveBytes: number;
  /** Shows a small leak that the sizes of buffers would hide. Node does not count its objects. */
  readonly objects?: number;
}

export function reportOnSignal(takeWork?: () => Work): void {
  const path = join(process.env[REPORTS_VARIABLE]!, `${process.pid}.json`);
  process.on(REPORT_SIGNAL, () => {
    const work = takeWork?.();
    writeFileSync(`${path}.part`, JSON.stringify({ ...collect(), ...work } satisfies Report));
    renameSync(`${path}.part`, path);
  });
}

function collect(): Report {
  if ("Bun" in globalThis) {
    Bun.gc(true);
    const { heapStats } = process.getBuiltinModule("bun:jsc") as typeof jsc;
    return { liveBytes: process.memoryUsage().heapUsed, objects: heapStats().objectCount };
  }
  // The first collection only marks the buffers as unused.
  gc!();
  gc!();
  const { heapUsed, external } = process.memoryUsage();
  return { liveBytes: heapUsed + external };
}

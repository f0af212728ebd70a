/** Runs simulated seeds, each in a process of its own, because modules keep state that would change the next run. */
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { Prng } from "../../src/core/kernel/prng.ts";
import { SHORT_LIVED } from "../runner/plan.ts";
import { shuffled } from "./faults.ts";

const GLOBALS = join(import.meta.dir, "../support/simulated/globals.ts");
const MAIN = join(import.meta.dir, "main.ts");

/** Set in the process that runs one seed. */
export const IN_WORLD = "MUFAKAT_TORTURE_IN_WORLD";

/** A seed with all loads would cost minutes of processor time, and each load would meet only the same few faults. */
const LOADS_PER_SEED = 3;

/** The loads of a seed that names none. The first one rotates, so that consecutive seeds reach every load. */
export function loadsOf<Load>(seed: number, all: readonly Load[]): Load[] {
  const first = all[seed % all.length] as Load;
  return [...new Set([first, ...shuffled(all, new Prng(seed))])].slice(0, LOADS_PER_SEED);
}

export interface SeedResult {
  readonly code: number;
  readonly output: string;
  readonly cpuSeconds: number;
}

export interface SeedOptions {
  /** The flags of `npm run torture`, apart from the seed. */
  readonly flags: readonly string[];
  readonly signal?: AbortSignal;
  /** Shows the output as it appears, instead of returning it. */
  readonly isLive?: boolean;
}

export async function runSeed(seed: number, { flags, signal, isLive = false }: SeedOptions): Promise<SeedResult> {
  const output = isLive ? "inherit" : "pipe";
  const child = Bun.spawn([process.execPath, "--preload", GLOBALS, MAIN, ...flags, "--simulated", `--seed=${seed}`], {
    stdio: ["ignore", output, output],
    env: { ...SHORT_LIVED, ...process.env, [IN_WORLD]: "1" },
    ...(signal && { signal }),
  });
  const [code, ...texts] = await Promise.all([
    child.exited,
    ...[child.stdout, child.stderr].map((stream) => new Response(stream).text()),
  ]);
  return { code, output: texts.join(""), cpuSeconds: Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1e6 };
}

/** Prints one line for each seed, and the output of those that fail. @returns the seeds that failed */
export async function runSeeds(
  first: number,
  count: number,
  flags: readonly string[],
  signal: AbortSignal,
): Promise<number[]> {
  const failed: number[] = [];
  let next = first;
  let cpuSeconds = 0;
  const work = async (): Promise<void> => {
    while (next < first + count && !signal.aborted) {
      const seed = next++;
      const result = await runSeed(seed, { flags, signal, isLive: count === 1 });
      if (signal.aborted) return;
      cpuSeconds += result.cpuSeconds;
      if (result.code !== 0) failed.push(seed);
      if (result.code !== 0 && count > 1) console.log(result.output.trimEnd());
      console.log(
        `seed ${seed} ${result.code === 0 ? "passed" : "FAILED"}, in ${result.cpuSeconds.toFixed(1)} s of processor time`,
      );
    }
  };
  await Promise.all(Array.from({ length: availableParallelism() }, work));
  if (count > 1 && !signal.aborted) {
    const which = failed.length === 0 ? "" : ` (${failed.toSorted((a, b) => a - b).join(", ")})`;
    const each = (cpuSeconds / count).toFixed(1);
    console.log(
      `${count - failed.length} seeds passed, ${failed.length} failed${which}; ${each} s of processor time each`,
    );
  }
  return failed;
}

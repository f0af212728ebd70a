import { cpus, release, totalmem } from "node:os";

/** Describes the machine that runs the benchmark. */
export function machineFacts(): Record<string, string | number> {
  const processors = cpus();
  return {
    processors: processors.length,
    model: processors[0]?.model.trim() ?? "unknown",
    memory_gib: Math.round(totalmem() / 2 ** 30),
    kernel: release(),
    bun: Bun.version,
    setting: "nodes and client on one machine: loopback, shared cores, one disk",
  };
}

/** A process's CPU seconds (user and system) and resident bytes; undefined without /proc. */
export async function processUsage(pid: number): Promise<{ cpuSeconds: number; rssBytes: number } | undefined> {
  try {
    const stat = await Bun.file(`/proc/${pid}/stat`).text();
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const ticks = Number(fields[11]) + Number(fields[12]);
    return { cpuSeconds: ticks / 100, rssBytes: Number(fields[21]) * 4096 };
  } catch {
    return undefined;
  }
}

/** The total CPU time of the processes, in steps of 10 ms. */
export async function cpuSecondsOf(pids: readonly number[]): Promise<number> {
  const usages = await Promise.all(pids.map(processUsage));
  return usages.reduce((sum, usage) => sum + (usage?.cpuSeconds ?? 0), 0);
}

/** Waits until the processes together use less than a quarter of a core, or for `maxSeconds`. */
export async function untilQuiet(pids: readonly number[], maxSeconds: number): Promise<void> {
  const stepSeconds = 0.1;
  for (let waited = 0; waited < maxSeconds; waited += stepSeconds) {
    const before = await cpuSecondsOf(pids);
    await Bun.sleep(stepSeconds * 1000);
    if ((await cpuSecondsOf(pids)) - before < stepSeconds / 4) return;
  }
}

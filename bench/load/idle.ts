import { ProcessCluster, type Program } from "../../test/support/cluster/process-cluster.ts";
import { cpuSecondsOf } from "./machine.ts";
import { show, type Summary, summarize } from "./samples.ts";

/** Measures the CPU and memory use of idle nodes. */
export async function benchIdle(options: {
  program: Program;
  size: number;
  seconds: number;
}): Promise<Record<string, Summary>> {
  await using cluster = await ProcessCluster.start({ size: options.size, program: options.program });
  const pids = cluster.nodes.map((node) => node.process?.pid ?? 0);
  await Bun.sleep(2_000);
  const nodes = await idleUsage(pids, options.seconds);
  const cpu = summarize(nodes.map((node) => node.cpuPercent));
  const rss = summarize(nodes.map((node) => node.residentMiB));
  console.log(`idle, per node: ${show(cpu, "% of a core", 2)}; ${show(rss, "MiB resident")}`);
  return { "idle cpu, % of a core": cpu, "idle rss, MiB": rss };
}

export interface IdleUsage {
  readonly cpuPercent: number;
  readonly residentMiB: number;
  /** Anonymous pages. The other resident pages map files, mostly the executable, and processes share them. */
  readonly privateMiB: number;
}

/** Each process's CPU use over the next `seconds`, and its memory afterwards. Needs /proc. */
export function idleUsage(pids: readonly number[], seconds: number): Promise<IdleUsage[]> {
  return Promise.all(
    pids.map(async (pid) => {
      const before = await cpuSecondsOf([pid]);
      await Bun.sleep(seconds * 1000);
      const cpuPercent = (100 * ((await cpuSecondsOf([pid])) - before)) / seconds;
      const status = await Bun.file(`/proc/${pid}/status`).text();
      const mib = (field: RegExp): number => Number(field.exec(status)?.[1]) / 1024;
      return { cpuPercent, residentMiB: mib(/VmRSS:\s*(\d+)/), privateMiB: mib(/RssAnon:\s*(\d+)/) };
    }),
  );
}

import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { median } from "../rounds/summary.ts";

export const MIB = 2 ** 20;

/** Returns nothing on a system without /proc, where CPU time and memory then read as 0. */
function readProc(pid: number, file: string): string {
  const path = `/proc/${pid}/${file}`;
  return existsSync(path) ? readFileSync(path, "utf8") : "";
}

/** The total CPU time of the processes, user and system, in steps of 10 ms. */
export function cpuSecondsOf(pids: readonly number[]): number {
  let ticks = 0;
  for (const pid of pids) {
    const stat = readProc(pid, "stat");
    const [user = 0, system = 0] = stat
      .slice(stat.lastIndexOf(")") + 2)
      .split(" ")
      .slice(11)
      .map(Number);
    ticks += user + system;
  }
  return ticks / 100;
}

/** The CPU time of a process's main thread, which runs a node's loop. */
export function loopSecondsOf(pid: number): number {
  return Number(readProc(pid, `task/${pid}/schedstat`).split(" ")[0]) / 1e9;
}

/** Returns a function that tells the most that `secondsOf` has grown since now for any one of the processes. */
export function watchBusiest(pids: readonly number[], secondsOf: (pid: number) => number): () => number {
  const before = pids.map((pid) => ({ pid, seconds: secondsOf(pid) }));
  return () => Math.max(0, ...before.map(({ pid, seconds }) => secondsOf(pid) - seconds));
}

/** The resident memory of the median process. It includes the executable's pages, which processes share. */
export function residentMiBOf(pids: readonly number[]): number {
  return median(pids.map((pid) => statusMiB(pid, "VmRSS")));
}

/** The most resident memory that any of the processes has had. */
export function peakMiBOf(pids: readonly number[]): number {
  return Math.max(0, ...pids.map((pid) => statusMiB(pid, "VmHWM")));
}

function statusMiB(pid: number, field: string): number {
  return Number(new RegExp(`${field}:\\s*(\\d+)`).exec(readProc(pid, "status"))?.[1] ?? 0) / 1024;
}

/** The disk space used under a directory. A file that the node deletes during the scan counts as empty. */
export function diskMiBOf(directory: string): number {
  let blocks = 0;
  for (const entry of readdirSync(directory, { recursive: true, encoding: "utf8" })) {
    blocks += statSync(join(directory, entry), { throwIfNoEntry: false })?.blocks ?? 0;
  }
  return (blocks * 512) / MIB;
}

/** Waits until the processes together use less than a quarter of a core, or for `maxSeconds`. */
export async function untilQuiet(pids: readonly number[], maxSeconds: number): Promise<void> {
  const stepSeconds = 0.1;
  for (let waited = 0; waited < maxSeconds; waited += stepSeconds) {
    const before = cpuSecondsOf(pids);
    await Bun.sleep(stepSeconds * 1000);
    if (cpuSecondsOf(pids) - before < stepSeconds / 4) return;
  }
}

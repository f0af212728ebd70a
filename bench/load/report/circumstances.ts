import { cpus, loadavg, release, totalmem } from "node:os";
import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { projectRoot } from "../../../test/support/source-files.ts";

/** The time, machine and software versions of a measurement. */
export interface Circumstances {
  readonly at: string;
  /** The one-minute load average before the run, which shows how busy the machine was with other work. */
  readonly loadBefore: number;
  /** The delay that was added to each sync. */
  readonly diskMs: number;
  readonly versions: Readonly<Record<string, string>>;
  readonly machine: {
    readonly processors: number;
    readonly model: string;
    readonly memory_gib: number;
    readonly kernel: string;
  };
}

export function recordCircumstances(
  versions: Circumstances["versions"],
  { diskMs }: { diskMs: number },
): Circumstances {
  const processors = cpus();
  const machine = {
    processors: processors.length,
    model: processors[0]?.model.trim() ?? "unknown",
    memory_gib: Math.round(totalmem() / 2 ** 30),
    kernel: release(),
  };
  return { at: new Date().toISOString(), loadBefore: loadavg()[0] ?? 0, diskMs, versions, machine };
}

/** Formats the machine and the software versions for the line above a table. */
export function circumstancesText({ versions, machine, diskMs }: Circumstances): string {
  const disk = diskMs === 0 ? "" : `, ${diskMs} ms added to each sync`;
  const named = Object.entries(versions).map(([name, version]) => `${name} ${version}`);
  return `${machine.processors} × ${machine.model}, ${machine.memory_gib} GiB${disk}; ${named.join(", ")}.`;
}

/** The program's version, its checkout's commit, and whether it is an executable. */
export function versionOfBuild(
  program: Program,
  checkout: string = projectRoot,
  commit: string = commandOutput(["git", "-C", checkout, "rev-parse", "--short", "HEAD"]) || "unknown commit",
): string {
  return `${commandOutput([...program, "--version"])} (${commit}, ${program.length === 1 ? "executable" : "sources"})`;
}

/** The version of the `node` on the PATH, which runs every JavaScript client. */
export function nodeVersion(): string {
  return commandOutput(["node", "--print", "process.versions.node"]);
}

/** A command's standard output, or nothing if its program is not installed. */
export function commandOutput(command: readonly string[]): string {
  if (Bun.which(command[0] ?? "") === null) return "";
  return Bun.spawnSync([...command], { stderr: "ignore" })
    .stdout.toString()
    .trim();
}

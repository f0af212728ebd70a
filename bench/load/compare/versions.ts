import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import mufakat from "../../../package.json" with { type: "json" };

/** mufakat's version and commit, and whether it ran from source or as an executable. */
export function ourVersion(program: Program): string {
  const commit = versionOf(["git", "describe", "--always", "--dirty"], /(\S+)/);
  return `${mufakat.version} (${commit}, ${program.length === 1 ? "executable" : "sources"})`;
}

/** Extracts a version from a command's output. */
export function versionOf(command: string[], pattern: RegExp): string {
  const { stdout } = Bun.spawnSync(command, { cwd: import.meta.dir, stderr: "ignore" });
  return pattern.exec(stdout.toString())?.[1] ?? "unknown";
}

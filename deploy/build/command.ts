import { join } from "node:path";

/** The project root. */
export const root = join(import.meta.dir, "../..");

/** Runs a command in the project root and returns its standard output. @throws if the command fails */
export function output(...command: readonly string[]): string {
  const result = Bun.spawnSync([...command], { cwd: root, stderr: "inherit" });
  if (result.exitCode !== 0) throw new Error(`${command.join(" ")} exited with ${result.exitCode}`);
  return result.stdout.toString();
}

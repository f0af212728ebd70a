/**
 * Runs npm and the compiler. On Windows both commands are batch files, which fail if their path and an argument both
 * contain a space (https://github.com/nodejs/node/issues/7367). So this module runs the scripts behind them.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { output, root } from "../command.ts";

export const TSC: readonly string[] = [process.execPath, join(root, "node_modules/typescript/bin/tsc")];

/** Returns the command that runs the npm on the PATH. */
export function npmCommand(): string[] {
  const npm = Bun.which("npm");
  if (npm === null) throw new Error("npm is not on the PATH. Install Node, which includes it.");
  const script = join(dirname(npm), "node_modules/npm/bin/npm-cli.js");
  return existsSync(script) ? ["node", script] : [npm];
}

/**
 * Packs a folder, or downloads a package. npm 12 changed the output of `--json`, so this reads the plain file name.
 *
 * @returns the tarball's path
 */
export function npmPack(spec: string, destination: string): string {
  const flags = ["--json=false", "--loglevel=warn", "--pack-destination", destination];
  return join(destination, output(...npmCommand(), "pack", ...flags, spec).trim());
}

import { existsSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { root } from "./command.ts";
import { runtimeOf } from "./runtime.ts";
import { ownTarget, type Target } from "./targets.ts";

export interface ExecutableOptions {
  /** Relative to the project root, like `outfile`. */
  readonly entry: string;
  readonly outfile: string;
  /** Defaults to this machine's platform. */
  readonly target?: Target;
}

/**
 * Compiles one executable.
 *
 * Without the two `--no-compile-autoload-…` flags, the executable would load `.env` and run the `preload` of
 * `bunfig.toml` from its working directory.
 *
 * @throws if the build fails
 */
export function buildExecutable({ entry, outfile, target }: ExecutableOptions): void {
  mkdirSync(dirname(join(root, outfile)), { recursive: true });
  // With `--splitting`, a command reads only the bytecode of the modules that it imports.
  // Keep identifiers: they make stack traces readable and cost less than a source map.
  const flags = ["--compile", "--minify-syntax", "--minify-whitespace", "--bytecode", "--splitting", "--format=esm"];
  const hermetic = ["--no-compile-autoload-dotenv", "--no-compile-autoload-bunfig"];
  // A Bun 1.5 executable without embedded flags fails to start in a deleted directory. This flag has no other effect.
  const runtime = "--compile-exec-argv=--no-install";
  const defines = {
    "process.env.NODE_ENV": JSON.stringify("production"),
    MUFAKAT_EXECUTABLE: "true",
    MUFAKAT_WORKER: JSON.stringify("./src/node/server/plumbing/snapshots/snapshot-worker.ts"),
    MUFAKAT_COMMIT: JSON.stringify(currentCommit()),
  };
  const define = Object.entries(defines).flatMap(([name, value]) => ["--define", `${name}=${value}`]);
  // A fixed root gives the worker the same path in every executable.
  const entries = ["--root", ".", entry, "src/node/server/plumbing/snapshots/snapshot-worker.ts"];
  const inputs = [
    ...flags,
    ...hermetic,
    runtime,
    ...define,
    ...foreign(target),
    ...entries,
    "--outfile",
    join(root, outfile),
  ];
  const result = Bun.spawnSync([process.execPath, "build", ...inputs], {
    cwd: root,
    stdio: ["ignore", "inherit", "inherit"],
  });
  if (result.exitCode !== 0) throw new Error(`bun build exited with ${result.exitCode}`);
}

/** Returns the flags for cross-compiling. A native build embeds the running Bun. */
function foreign(target: Target | undefined): string[] {
  if (target === undefined || target === ownTarget()) return [];
  return [`--target=bun-${target.name}`, `--compile-executable-path=${runtimeOf(target)}`];
}

/** Empty without git, and in a download, even one that was unpacked inside another project's repository. */
export function currentCommit(): string {
  if (!existsSync(join(root, ".git")) || Bun.which("git") === null) return "";
  const result = Bun.spawnSync(["git", "rev-parse", "--short=12", "HEAD"], { cwd: root, stderr: "ignore" });
  return result.exitCode === 0 ? result.stdout.toString().trim() : "";
}

#!/usr/bin/env node
// The `mufakat-windows` command of the npm package. npm's wrapper for `mufakat` calls /bin/sh, which Windows lacks.
// This script finds the program in the same order as mufakat.sh.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));
/** Bun's builds by Node's architecture. Windows on ARM also runs x64 programs. */
const RUNTIMES = { x64: ["x64"], arm64: ["aarch64", "x64"] };

function fail(reason) {
  console.error(`mufakat: ${reason}`);
  process.exit(78);
}

/** Returns the path of a file in an installed package, searching node_modules here and in parent directories. */
function installed(file, at = root) {
  const path = join(at, "node_modules", file);
  if (existsSync(path)) return path;
  return dirname(at) === at ? undefined : installed(file, dirname(at));
}

function findCommand() {
  const executable = installed("@mufakat/windows-x64/mufakat.exe");
  if (executable !== undefined) return [executable];
  const program =
    ["src/main.ts", "dist/npm/main.js"].map((path) => join(root, path)).find(existsSync) ??
    fail(
      "this package was installed from git without its install scripts: install it again with --ignore-scripts=false.",
    );
  const packages =
    RUNTIMES[process.arch]?.map((name) => `@oven/bun-windows-${name}`) ??
    fail(`there is no runtime for ${process.arch}: install a 64-bit Node, and then mufakat again.`);
  // If the `bun` package is also installed, it has moved the binary out of the platform package.
  const bun =
    [...packages, "bun"].map((name) => installed(`${name}/bin/bun.exe`)).find(Boolean) ??
    fail(
      `the optional package ${packages[0]} is not installed, but provides the runtime: reinstall mufakat on this system without --omit=optional, from a registry that has it.`,
    );
  // Ignore .env and bunfig.toml in the working directory: they belong to another program.
  return [bun, "--no-env-file", `--config=${join(root, "deploy/npm/bunfig.toml")}`, program];
}

if (process.platform !== "win32") fail("`mufakat-windows` is for Windows. On this system, run `mufakat`.");

// The console sends these to the program too. This process must outlast it, because Node's exit kills its children.
for (const signal of ["SIGINT", "SIGBREAK", "SIGHUP"]) process.on(signal, () => {});

const [file, ...flags] = findCommand();
// Bun would upload a report if it crashed.
const env = { BUN_ENABLE_CRASH_REPORTING: "0", ...process.env };
spawn(file, [...flags, ...process.argv.slice(2)], { env, stdio: "inherit" })
  .on("error", (error) => fail(`cannot start ${file}: ${error.message}`))
  .on("exit", (code) => process.exit(code ?? 1));

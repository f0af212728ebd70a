/**
 * Builds dist/npm, the contents of the `mufakat` package: the library, and the program without its runtime. npm runs
 * this after `npm ci` and when it packs the project, including for an install from git.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { output, root } from "../command.ts";
import { currentCommit } from "../executable.ts";
import { buildDeclarations, preferApplicationsHono } from "./declarations.ts";
import { BUNDLE } from "./entries.ts";
import { buildLibrary } from "./library.ts";

/** @param folder the package's root */
export async function buildBundle(folder: string): Promise<void> {
  rmSync(join(folder, BUNDLE), { recursive: true, force: true });
  buildProgram(folder);
  await buildLibrary(folder);
  buildDeclarations(folder);
  preferApplicationsHono(folder);
}

function buildProgram(folder: string): void {
  const defines = {
    "process.env.NODE_ENV": "production",
    MUFAKAT_COMMIT: currentCommit(),
    MUFAKAT_WORKER: "./snapshot-worker.js",
  };
  const define = Object.entries(defines).flatMap(([name, value]) => ["--define", `${name}=${JSON.stringify(value)}`]);
  const form = ["--target=bun", "--minify-syntax", "--minify-whitespace", "--entry-naming=[name].[ext]"];
  // A command parses only the chunks that it imports. They lie beside the worker, which they find by a relative path.
  const chunks = ["--splitting", "--chunk-naming=program-[hash].[ext]"];
  const entries = ["src/main.ts", "src/node/server/plumbing/snapshots/snapshot-worker.ts"];
  output(process.execPath, "build", ...form, ...chunks, ...define, ...entries, "--outdir", join(folder, BUNDLE));
}

if (import.meta.main) await buildBundle(root);

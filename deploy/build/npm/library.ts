/** Builds what the package exports: the client, its Hono helpers and the in-memory cluster. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { output, root } from "../command.ts";
import { portable } from "./portable.ts";

/** Relative to the package's root. It mirrors src/, and `exports` in package.json points into it. */
const LIBRARY = "dist/npm/library";
const ENTRIES = ["client/index", "client/hono", "testing/index"];
const RELATIVE_IMPORT = /(?<=from "|import\("|import ")(\.[^"]+)\.ts(?=")/g;

/** Writes the modules into the package at `folder`. The entries share chunks, so `instanceof` works across them. */
export async function buildLibrary(folder: string): Promise<void> {
  const { outputs } = await Bun.build({
    entrypoints: ENTRIES.map((entry) => join(root, "src", `${entry}.ts`)),
    root: join(root, "src"),
    outdir: join(folder, LIBRARY),
    naming: { chunk: "shared-[hash].js" },
    splitting: true,
    // The `node` target would add an import of `node:module` to the client.
    target: "browser",
    external: ["node:*"],
    plugins: [portable],
  });
  // Bun numbers the exports that a chunk shares, and Node would then report an uncaught "MufakatError2".
  for (const { path } of outputs) {
    writeFileSync(path, readFileSync(path, "utf8").replace(/\b(MufakatError|RawJson)2\b/g, "$1"));
  }
}

/** Writes the declarations that the entries refer to, directly or not, into the package at `folder`. */
export function buildDeclarations(folder: string): void {
  const emitted = mkdtempSync(join(tmpdir(), "mufakat-types-"));
  try {
    output(
      join(root, "node_modules/.bin/tsc"),
      "-p",
      "deploy/build/npm/tsconfig.declarations.json",
      "--outDir",
      emitted,
    );
    const modules = new Set(ENTRIES);
    for (const module of modules) {
      const text = readFileSync(join(emitted, "src", `${module}.d.ts`), "utf8");
      for (const [, imported = ""] of text.matchAll(RELATIVE_IMPORT)) modules.add(join(dirname(module), imported));
      // The consumer's `lib` may predate `await using`.
      const header = ENTRIES.includes(module) ? '/// <reference lib="esnext.disposable" />\n' : "";
      const path = join(folder, LIBRARY, `${module}.d.ts`);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, header + text.replace(RELATIVE_IMPORT, "$1.js"));
    }
  } finally {
    rmSync(emitted, { recursive: true, force: true });
  }
}

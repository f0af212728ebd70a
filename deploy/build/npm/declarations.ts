/**
 * Builds the library's types. They are written once, as CommonJS, which ES modules can import too: so a program that
 * mixes both formats sees one `Cluster`.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { output, root } from "../command.ts";
import { allEntries, type Entry, LIBRARY } from "./entries.ts";

const RELATIVE_IMPORT = /(?<=from "|import\("|import ")(\.[^"]+)\.ts(?=")/g;
/** The consumer's `lib` may predate `await using`. */
const ENTRY_HEADER = '/// <reference lib="esnext.disposable" />\n';

/** Writes the declarations that the entries refer to, directly or not, into the package at `folder`. */
export function buildDeclarations(folder: string, entries: readonly Entry[] = allEntries): void {
  const write = (name: string, text: string): void => {
    const path = join(folder, LIBRARY, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  };
  const emitted = mkdtempSync(join(tmpdir(), "mufakat-types-"));
  try {
    const tsc = join(root, "node_modules/.bin/tsc");
    output(tsc, "-p", "deploy/build/npm/tsconfig.declarations.json", "--outDir", emitted);
    const modules = new Set(entries.map(({ module }) => module));
    for (const module of modules) {
      const text = readFileSync(join(emitted, "src", `${module}.d.ts`), "utf8");
      for (const [, imported = ""] of text.matchAll(RELATIVE_IMPORT)) modules.add(join(dirname(module), imported));
      const isEntry = entries.some((entry) => entry.module === module);
      write(`${module}.d.cts`, (isEntry ? ENTRY_HEADER : "") + text.replace(RELATIVE_IMPORT, "$1.cjs"));
      if (isEntry) write(`${module}.d.ts`, `export * from "./${basename(module)}.cjs";\n`);
    }
  } finally {
    rmSync(emitted, { recursive: true, force: true });
  }
}

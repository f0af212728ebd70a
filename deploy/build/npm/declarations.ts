/**
 * Builds the library's types. They are written once, as CommonJS, which ES modules can import too: so a program that
 * mixes both formats sees one `Cluster`.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, relative } from "node:path";
import { output, root } from "../command.ts";
import { allEntries, BUNDLE, type Entry } from "./entries.ts";

const RELATIVE_IMPORT = /(?<=from "|import\(")(\.[^"]+)\.ts(?=")/g;
const IMPORT_FOR_EFFECT = /^import ".*\n/gm;
const HONO_IMPORT = /^(import .* from )"hono";/gm;
/** The consumer's `lib` may predate `await using`. */
const ENTRY_HEADER = '/// <reference lib="esnext.disposable" />\n';
const ESM_ONLY = "// @ts-ignore Hono 5 is an ES module, and `module: node16` refuses even its types to CommonJS.\n";
/** The declarations import Hono's types through this folder. */
const HONO_TYPES = "library/hono-types";

/** Writes the declarations that the entries refer to, directly or not, into the package at `folder`. */
export function buildDeclarations(folder: string, entries: readonly Entry[] = allEntries): void {
  const emitted = mkdtempSync(join(tmpdir(), "mufakat-types-"));
  try {
    const tsc = join(root, "node_modules/.bin/tsc");
    output(tsc, "-p", "deploy/build/npm/tsconfig.declarations.json", "--outDir", emitted);
    const modules = new Set(entries.map(({ module }) => module));
    for (const module of modules) {
      const source = readFileSync(join(emitted, "src", `${module}.d.ts`), "utf8");
      for (const [, imported = ""] of source.matchAll(RELATIVE_IMPORT)) modules.add(join(dirname(module), imported));
      const text = source
        .replace(IMPORT_FOR_EFFECT, "")
        .replace(RELATIVE_IMPORT, "$1.cjs")
        .replace(HONO_IMPORT, `${ESM_ONLY}$1"${relative(dirname(module), HONO_TYPES)}";`);
      const isEntry = entries.some((entry) => entry.module === module);
      write(folder, `${module}.d.cts`, (isEntry ? ENTRY_HEADER : "") + text);
      if (isEntry) write(folder, `${module}.d.ts`, `export * from "./${basename(module)}.cjs";\n`);
    }
    write(folder, `${HONO_TYPES}/index.d.ts`, 'export * from "hono";\n');
  } finally {
    rmSync(emitted, { recursive: true, force: true });
  }
}

/**
 * Makes the declarations of `mufakat` use the Hono that is installed beside it, if there is one. If the application's
 * Hono is outside the package's range, npm nests a second copy in the package, and the types of two copies do not mix.
 */
export function preferApplicationsHono(folder: string): void {
  const beside = relative(join("mufakat", BUNDLE, HONO_TYPES), "hono");
  // The compiler takes the first file that exists: that of Hono 4, that of Hono 5, or this folder's own.
  const index = [`${beside}/dist/types/index.d.ts`, `${beside}/dist/index.d.ts`, "index.d.ts"];
  write(folder, `${HONO_TYPES}/package.json`, JSON.stringify({ type: "module", typesVersions: { "*": { index } } }));
}

function write(folder: string, name: string, text: string): void {
  const path = join(folder, BUNDLE, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

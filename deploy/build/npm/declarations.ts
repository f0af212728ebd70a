/**
 * Builds the library's types. The compiler's output ships unchanged, in a folder that counts as CommonJS. ES modules can
 * import that too, so a program that mixes both formats sees one `Cluster`.
 */
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, isAbsolute, join, posix, relative } from "node:path";
import { output } from "../command.ts";
import { allEntries, type Entry, LIBRARY, sourceOf } from "./entries.ts";
import { TSC } from "./tools.ts";

/** The declarations, in the layout of src/. */
const TYPES = "types";
/** An ES module that exports Hono's types. */
const HONO_TYPES = "hono-types";
/** The only source through which the declarations refer to Hono. */
const HONO_IMPORT = "library/client/hono/types";

/** Writes the declarations that the entries refer to, directly or not, into the package at `folder`. */
export function buildDeclarations(folder: string, entries: readonly Entry[] = allEntries): void {
  const emitted = realpathSync(mkdtempSync(join(tmpdir(), "mufakat-types-")));
  try {
    output(...TSC, "-p", "deploy/build/npm/tsconfig.declarations.json", "--outDir", emitted);
    const sources = join(emitted, "src");
    const roots = entries.map(({ module }) => join(sources, `${sourceOf(module)}.d.ts`));
    const listed = output(...TSC, "--ignoreConfig", "--listFilesOnly", "--noLib", ...roots).trim();
    for (const path of listed.split(/\r?\n/)) {
      const name = relative(sources, path);
      // The path of a file on another drive stays absolute.
      if (!name.startsWith("..") && !isAbsolute(name)) write(folder, join(TYPES, name), readFileSync(path, "utf8"));
    }
  } finally {
    rmSync(emitted, { recursive: true, force: true });
  }
  write(folder, `${TYPES}/package.json`, JSON.stringify({ type: "commonjs" }));
  for (const { module } of entries) writeEntry(folder, module);
  writeHonoImport(folder);
}

function writeEntry(folder: string, module: string): void {
  const types = posix.relative(posix.dirname(module), `${TYPES}/${sourceOf(module)}.js`);
  // The consumer's `lib` may predate `await using`.
  const text = `/// <reference lib="esnext.disposable" />\nexport * from "${types}";\n`;
  for (const extension of ["d.ts", "d.cts"]) write(folder, `${module}.${extension}`, text);
}

function writeHonoImport(folder: string): void {
  const file = `${TYPES}/${HONO_IMPORT}.d.ts`;
  const reason = "Hono 5 is an ES module, and `module: node16` refuses even its types to CommonJS.";
  write(
    folder,
    file,
    `// @ts-ignore ${reason}\nexport type * from "${posix.relative(posix.dirname(file), HONO_TYPES)}";\n`,
  );
  write(folder, `${HONO_TYPES}/index.d.ts`, 'export * from "hono";\n');
}

/**
 * Makes the declarations of `mufakat` use the Hono that is installed beside it, if there is one. If the application's
 * Hono is outside the package's range, npm nests a second copy in the package, and the types of two copies do not mix.
 */
export function preferApplicationsHono(folder: string): void {
  const beside = posix.relative(`mufakat/${LIBRARY}/${HONO_TYPES}`, "hono");
  // The compiler takes the first file that exists: that of Hono 4, that of Hono 5, or this folder's own.
  const index = [`${beside}/dist/types/index.d.ts`, `${beside}/dist/index.d.ts`, "index.d.ts"];
  write(folder, `${HONO_TYPES}/package.json`, JSON.stringify({ type: "module", typesVersions: { "*": { index } } }));
}

function write(folder: string, name: string, text: string): void {
  const path = join(folder, LIBRARY, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
}

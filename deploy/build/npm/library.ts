/** Builds the code that the packages export, as ES modules and as CommonJS. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { libraries } from "../../../src/cli/commands/licenses/libraries.ts";
import { noticesOf } from "../../../src/cli/commands/licenses/notices.ts";
import { root } from "../command.ts";
import { bundledWs } from "./bundled-ws.ts";
import { allEntries, BUNDLE, type Entry, LIBRARY } from "./entries.ts";

const NUMBERED_CLASS = /\b(MufakatError|DeadLetterError|RetryLaterError|RawJson)2\b/g;
const PACKAGE_NAME = /(?<=node_modules\/)(?:@[^/]+\/)?[^/]+/;
/** Jest's jsdom environment hides these globals. A `require` would put a module of Node into bundles for browsers. */
const TEXT_CODERS =
  'var { TextEncoder, TextDecoder } = globalThis.TextEncoder ? globalThis : globalThis.process.getBuiltinModule("node:util");\n';

/** Next.js loads each of its cache handlers as the default export of a file. */
const NEXT_HANDLERS = { "page-handler.mjs": "PageCacheHandler", "function-handler.mjs": "functionCacheHandler" };

export function sourcesOf(entries: readonly Entry[]): string[] {
  return entries
    .flatMap(({ module, onNode }) => (onNode === undefined ? [module] : [module, onNode]))
    .map((module) => join(root, "src", `${module}.ts`));
}

/** Writes the modules into the package at `folder`. The entries share chunks, so a process loads the client once. */
export async function buildLibrary(folder: string, entries: readonly Entry[] = allEntries): Promise<void> {
  const { outputs, metafile } = await Bun.build({
    root: join(root, "src"),
    outdir: join(folder, BUNDLE),
    entrypoints: sourcesOf(entries),
    naming: { chunk: "library/shared-[hash].js" },
    splitting: true,
    metafile: true,
    // The `node` target would add an import of `node:module` to the client.
    target: "browser",
    external: ["node:*", "bullmq"],
    plugins: [bundledWs],
  });
  for (const { path } of outputs) {
    // Bun 1.4 numbers the exports that a chunk shares, and Node would then report an uncaught "MufakatError2".
    // This step can go once the pattern finds nothing in Bun's output.
    writeFileSync(path, readFileSync(path, "utf8").replace(NUMBERED_CLASS, "$1"));
    writeFileSync(path.replace(/\.js$/, ".cjs"), await asCommonJs(path));
  }
  for (const [file, name] of Object.entries(NEXT_HANDLERS)) {
    writeFileSync(join(folder, LIBRARY, "next", file), `export { ${name} as default } from "#next";\n`);
  }
  const bundled = Object.keys(metafile?.inputs ?? {}).flatMap((input) => PACKAGE_NAME.exec(input) ?? []);
  const notices = noticesOf(libraries(bundled));
  writeFileSync(join(folder, LIBRARY, "NOTICE"), `These files contain the following libraries.\n\n${notices}`);
}

/** Bun splits only ES modules into chunks, so each of them is converted by itself. */
async function asCommonJs(path: string): Promise<string> {
  // Bun would otherwise replace `import.meta.url` with a path of the build machine.
  const define = { "import.meta.url": "module.filename" };
  const { outputs } = await Bun.build({ entrypoints: [path], define, format: "cjs", target: "node", external: ["*"] });
  const text = (await outputs[0]?.text()) ?? "";
  const head = `"use strict";\n${/\bText(En|De)coder\b/.test(text) ? TEXT_CODERS : ""}`;
  // Bun's leading comment is removed, because it holds a path of the build machine.
  return `${head}${text.replace(/^\/\/ .*\.js\n/gm, "").replace(/(?<=require\("\.[^"]+)\.js(?="\))/g, ".cjs")}`;
}

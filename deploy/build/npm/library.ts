/** Builds the code that the packages export, as ES modules and as CommonJS. */
import { writeFileSync } from "node:fs";
import { join, relative, sep } from "node:path";
import { build, type BuildOptions } from "rolldown";
import { esmExternalRequirePlugin } from "rolldown/plugins";
import { libraries } from "../../../src/cli/commands/licenses/libraries.ts";
import { noticesOf } from "../../../src/cli/commands/licenses/notices.ts";
import { root } from "../command.ts";
import { allEntries, type Entry, LIBRARY, sourceOf } from "./entries.ts";

const PACKAGE_NAME = /(?<=node_modules\/)(?:@[^/]+\/)?[^/]+/;
const MASK = join(root, "src/library/client/node/mask.ts");
const TEXT_CODERS = join(import.meta.dir, "text-coders.ts");
/** The modules of Node that `ws` and `cron-parser` load. The build fails if one is missing here. */
const REQUIRED_MODULES = [
  "buffer",
  "crypto",
  "events",
  "fs",
  "fs/promises",
  "http",
  "https",
  "net",
  "querystring",
  "stream",
  "tls",
  "url",
  "util",
  "zlib",
];

/** Next.js loads each of its cache handlers as the default export of a file. */
const NEXT_HANDLERS = { "page-handler.mjs": "PageCacheHandler", "function-handler.mjs": "functionCacheHandler" };

/** @returns the path of each entry's source, by the name of its built module */
export function sourcesOf(entries: readonly Entry[]): Record<string, string> {
  const modules = entries.flatMap(({ module, onNode }) => (onNode === undefined ? [module] : [module, onNode]));
  return Object.fromEntries(modules.map((module) => [module, join(root, "src", `${sourceOf(module)}.ts`)]));
}

/** Writes the modules into the package at `folder`. The entries share chunks, so a process loads the client once. */
export async function buildLibrary(folder: string, entries: readonly Entry[] = allEntries): Promise<void> {
  const dir = join(folder, LIBRARY);
  const [{ output }] = await Promise.all([
    build(optionsFor("esm", dir, entries)),
    build(optionsFor("cjs", dir, entries)),
  ]);
  for (const [file, name] of Object.entries(NEXT_HANDLERS)) {
    writeFileSync(join(dir, "next", file), `export { ${name} as default } from "#next";\n`);
  }
  const inputs = output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
  const bundled = inputs.flatMap((input) => PACKAGE_NAME.exec(relative(root, input).replaceAll(sep, "/")) ?? []);
  writeFileSync(
    join(dir, "NOTICE"),
    `These files contain the following libraries.\n\n${noticesOf(libraries(bundled))}`,
  );
}

function optionsFor(format: "esm" | "cjs", dir: string, entries: readonly Entry[]): BuildOptions {
  const extension = format === "esm" ? "js" : "cjs";
  return {
    cwd: root,
    input: sourcesOf(entries),
    // The platform `node` would add an import of `node:module` to the client.
    platform: "neutral",
    resolve: { mainFields: ["module", "main"], alias: { bufferutil: MASK } },
    external: [/^node:/, "bullmq", "socket.io-adapter"],
    // These libraries load Node's modules with `require`, which an ES module lacks.
    plugins: [esmExternalRequirePlugin({ external: REQUIRED_MODULES })],
    // This leaves out the server of `ws`.
    treeshake: { moduleSideEffects: [{ test: /node_modules.ws./, sideEffects: false }] },
    transform: {
      // Browsers and edge runtimes load the library too.
      target: "es2025",
      define: {
        // Of the optional native modules of `ws`, one is replaced by `MASK` and the other is left out.
        "process.env.WS_NO_BUFFER_UTIL": "false",
        "process.env.WS_NO_UTF_8_VALIDATE": "true",
        // Unlike `__filename`, this has no value in an application's bundle, which `bullmq/register` must detect.
        ...(format === "cjs" && { "import.meta.url": "module.filename" }),
      },
      inject:
        format === "cjs"
          ? { TextEncoder: [TEXT_CODERS, "TextEncoder"], TextDecoder: [TEXT_CODERS, "TextDecoder"] }
          : {},
    },
    // An import that cannot be resolved is only a warning.
    onLog: (level, log, report) => report(level === "warn" ? "error" : level, log),
    output: {
      dir,
      format,
      entryFileNames: `[name].${extension}`,
      chunkFileNames: `shared-[hash].${extension}`,
      // Deno and the applications' bundlers expect the prefix.
      paths: Object.fromEntries(REQUIRED_MODULES.map((name) => [name, `node:${name}`])),
      strict: format === "cjs",
      esModule: true,
      generatedCode: { symbols: false },
      comments: { jsdoc: false },
    },
  };
}

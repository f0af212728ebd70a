import { readFileSync } from "node:fs";
import { join, relative } from "node:path";
import type { BunPlugin } from "bun";
import { root } from "../command.ts";

/** Methods of byte arrays become calls of `reduce`, which leaves the receiver in place and so needs no parser. */
const REPLACEMENTS: Readonly<Record<string, string>> = {
  "Promise.withResolvers": "substitutes.withResolvers",
  "Map.groupBy": "substitutes.groupBy",
  "Uint8Array.fromHex": "substitutes.fromHex",
  ".toHex()": '.reduce(substitutes.appendHex, "")',
  ".toBase64(": ".reduce(substitutes.appendByte, new substitutes.Bytes()).toBase64(",
  "Bun.sleep": "substitutes.sleep",
  "Temporal.Instant.fromEpochMilliseconds": "substitutes.instantAt",
  // The call only frees memory early.
  ".transfer(0)": ".transfer?.(0)",
};

/** Rewrites the server's code for Node 20 and Deno. Polyfills would hide missing features from the user's own tests. */
export const portable: BunPlugin = {
  name: "portable",
  setup(build) {
    const header = `import * as substitutes from ${JSON.stringify(join(import.meta.dir, "substitutes.ts"))};`;
    build.onLoad({ filter: /\.ts$/ }, ({ path }) => {
      if (!/^(src(?!.client)|routes)\b/.test(relative(root, path))) return undefined;
      let text = readFileSync(path, "utf8");
      for (const [used, substitute] of Object.entries(REPLACEMENTS)) text = text.replaceAll(used, substitute);
      return { contents: text.includes("substitutes.") ? header + text : text, loader: "ts" };
    });
  },
};

// The entry of `mufakat/next` on Node. It exports the same as `index.ts`, and adds what needs `node:` modules.
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
// oxlint-disable-next-line import/no-unassigned-import -- it gives the client Node's network
import "../client/node.ts";
import { readVariables } from "../client/node/variables.ts";
import { deps } from "./shared-store.ts";

deps.readVariables = readVariables;
deps.pathOf = (file) => join(dirname(ownPath()), file);
deps.nextVersion = () => {
  try {
    return (createRequire(ownPath())("next/package.json") as { version: string }).version;
  } catch {
    // Some package managers keep Next.js out of reach.
    return undefined;
  }
};

function ownPath(): string {
  // In the CommonJS build, this is a path.
  const own = import.meta.url;
  return own.startsWith("file:") ? fileURLToPath(own) : own;
}

// oxlint-disable-next-line oxc/no-barrel-file -- the two entries must have the same exports
export * from "./index.ts";

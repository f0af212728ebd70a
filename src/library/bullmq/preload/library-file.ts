import { existsSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Returns the path of another entry of the library, in the form that `require` loads.
 *
 * @param entry the `import.meta.url` of an entry in `bullmq/`. The CommonJS build has a path in its place.
 * @param module such as `client/node`
 */
export function libraryFile(entry: string, module: string): string {
  const path = entry.startsWith("file:") ? fileURLToPath(entry) : entry;
  return join(path, "../..", `${module}.${path.endsWith(".ts") ? "ts" : "cjs"}`);
}

/** @returns the path of `register`, or undefined if the entry is part of an application's bundle */
export function registerFile(entry: string | undefined): string | undefined {
  const file = entry && libraryFile(entry, "bullmq/register");
  return file && existsSync(file) ? file : undefined;
}

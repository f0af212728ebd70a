import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { withSlashes } from "../source-files.ts";

/** Hashes every file under the folder, except the files of the directory lock. */
export function folderDigest(path: string): ReadonlyMap<string, string> {
  const files = new Map<string, string>();
  for (const name of readdirSync(path, { recursive: true, encoding: "utf8" }).map(withSlashes).sort()) {
    if (["lock", "lock-journal", "pid"].includes(name)) continue;
    try {
      files.set(name, Bun.hash(readFileSync(join(path, name))).toString(16));
    } catch {
      files.set(name, "folder");
    }
  }
  return files;
}

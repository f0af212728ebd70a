import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { buildLibrary } from "../../deploy/build/npm/library.ts";
import { projectRoot } from "./source-files.ts";

/** Builds the library into `folder`, whose files can then import `mufakat` without depending on the state of dist/. */
export async function buildPackageCopy(folder: string): Promise<void> {
  cpSync(join(projectRoot, "package.json"), join(folder, "package.json"));
  symlinkSync(join(projectRoot, "node_modules"), join(folder, "node_modules"));
  await buildLibrary(folder);
}

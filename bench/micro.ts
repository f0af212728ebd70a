/** Runs the microbenchmarks in `micro/`. Each has its own process, so that none inherits another's heap or compiled code. */
import { readdirSync } from "node:fs";
import { join } from "node:path";

const folder = join(import.meta.dir, "micro");
const names = readdirSync(folder).filter((name) => name.endsWith(".ts"));
for (const name of names.toSorted()) {
  const run = Bun.spawnSync([process.execPath, join(folder, name)], { stdio: ["ignore", "inherit", "inherit"] });
  if (!run.success) process.exit(1);
}

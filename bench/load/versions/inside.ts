import { cpSync, readdirSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BenchCluster } from "../clusters/bench-cluster.ts";
import { scratchDirectory } from "../clusters/on-exit.ts";
import type { Run } from "../drive.ts";

const COPIED = ["src", "routes", "deploy"];
const OMITTED = ["bench", "dist", ".git"];
const WRAPPER = `import { withInsideLoad } from "../bench/load/versions/inside-app.ts";
import { createApp as plain } from "./plain-app.ts";
export * from "./plain-app.ts";
export const createApp = withInsideLoad(plain);
`;

/**
 * Builds a copy of a checkout with `createApp` wrapped, using that checkout's own entry point and build flags.
 *
 * @returns the executable's path
 */
export function buildWithInsideLoad(checkout: string): string {
  const copy = scratchDirectory();
  for (const name of readdirSync(checkout)) {
    const [from, to] = [join(checkout, name), join(copy, name)];
    if (COPIED.includes(name)) cpSync(from, to, { recursive: true, dereference: true });
    else if (!OMITTED.includes(name)) symlinkSync(from, to);
  }
  cpSync(join(import.meta.dir, ".."), join(copy, "bench/load"), { recursive: true });
  renameSync(join(copy, "routes/app.ts"), join(copy, "routes/plain-app.ts"));
  writeFileSync(join(copy, "routes/app.ts"), WRAPPER);
  const { success, stderr } = Bun.spawnSync([process.execPath, "run", "build"], { cwd: copy });
  if (!success) throw new Error(`a copy of ${checkout} failed to build:\n${stderr.toString()}`);
  return join(copy, "dist/mufakat");
}

export async function driveInside(cluster: BenchCluster, seconds: number): Promise<Run> {
  const response = await fetch(`${cluster.url(await cluster.leader())}/inside?seconds=${seconds}`, { method: "POST" });
  if (!response.ok) throw new Error(`the load inside the leader failed: ${await response.text()}`);
  return (await response.json()) as Run;
}

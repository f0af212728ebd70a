import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { UsageError } from "../commands/options.ts";
import { onExit } from "./on-exit.ts";

/**
 * A command prefix that adds `delayMs` to each fsync and fdatasync. The command keeps its process id. Writes to a file
 * opened with O_SYNC are not delayed.
 */
export function slowDisk(delayMs: number): string[] {
  if (delayMs === 0) return [];
  if (Bun.which("cc") === null) throw new UsageError("A slow disk needs a C compiler: there is no `cc` on the PATH");
  const directory = mkdtempSync(join(tmpdir(), "mufakat-bench-"));
  onExit(() => rmSync(directory, { recursive: true, force: true }));
  const program = join(directory, "slow-disk");
  const prefix = [program, String(Math.round(delayMs * 1000))];
  const compile = ["cc", "-std=gnu23", "-O2", "-o", program, join(import.meta.dir, "slow-disk.c")];
  for (const command of [compile, [...prefix, "true"]]) {
    const { success, stderr } = Bun.spawnSync(command);
    if (!success) throw new UsageError(`A slow disk needs Linux 5.19 and its headers: ${stderr.toString()}`);
  }
  return prefix;
}

import { readFileSync } from "node:fs";
import { totalmem } from "node:os";

/** A line of /proc/self/cgroup: no controllers for version 2, or a list of them for version 1. */
const MEMBERSHIP = /^\d+:(|(?:.*,)?memory(?:,.*)?):(\/.*)$/gm;

/** The budget that `--memory-mib` selects. */
export function budgetBytesOf({ memoryMib = 0 }: { readonly memoryMib?: number }): number {
  return memoryMib > 0 ? memoryMib * 2 ** 20 : memoryLimitBytes();
}

/**
 * The memory that this process may use: the lowest limit of its cgroup and of that group's ancestors, or else the
 * machine's memory.
 *
 * @param root stands for `/` in tests
 */
export function memoryLimitBytes(root: string = "", machineBytes: number = totalmem()): number {
  let lowest = machineBytes;
  for (const [, controllers, path = ""] of readText(`${root}/proc/self/cgroup`).matchAll(MEMBERSHIP)) {
    const mount = `${root}/sys/fs/cgroup${controllers === "" ? "" : "/memory"}`;
    // The kernel throttles a process above `memory.high`, and kills it above `memory.max` or `memory.limit_in_bytes`.
    const files = controllers === "" ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"];
    // Try every ancestor of the path. A container may see the host's cgroup path, although its own cgroup is mounted as
    // the root.
    for (const names = path.split("/"); names.length > 0; names.pop()) {
      for (const file of files) {
        const bytes = Number(readText(`${mount}${names.join("/")}/${file}`));
        if (bytes > 0) lowest = Math.min(lowest, bytes);
      }
    }
  }
  return lowest;
}

/** A file that cannot be read counts as empty, and so sets no limit. */
function readText(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}

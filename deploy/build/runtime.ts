import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { output, root } from "./command.ts";
import type { Target } from "./targets.ts";

interface Locked {
  readonly version: string;
  readonly integrity?: string;
}

interface Packed {
  readonly filename: string;
  readonly integrity: string;
}

const cache = join(root, "node_modules/.cache/mufakat-runtimes");

/**
 * Downloads another platform's Bun with npm and verifies it against package-lock.json.
 *
 * @returns its path in a cache that later builds reuse
 */
export function runtimeOf({ runtime, os }: Target): string {
  const locked = lockedPackage(runtime);
  const folder = join(cache, `${runtime.replace("/", "-")}-${locked.version}`);
  const executable = join(folder, "package/bin", os === "win32" ? "bun.exe" : "bun");
  if (existsSync(executable)) return executable;

  mkdirSync(folder, { recursive: true });
  const spec = `${runtime}@${locked.version}`;
  const [packed] = JSON.parse(output("npm", "pack", "--json", "--silent", "--pack-destination", folder, spec)) as [
    Packed,
  ];
  const archive = join(folder, packed.filename);
  try {
    if (packed.integrity !== locked.integrity)
      throw new Error(`${spec} does not match its checksum in package-lock.json`);
    output("tar", "-xzf", archive, "-C", folder);
  } finally {
    rmSync(archive);
  }
  return executable;
}

function lockedPackage(name: string): Locked {
  const lock = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as {
    readonly packages: Readonly<Record<string, Locked>>;
  };
  const locked = lock.packages[`node_modules/${name}`];
  if (locked === undefined) throw new Error(`package-lock.json has no ${name}`);
  return locked;
}

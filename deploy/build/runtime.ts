import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { output, root } from "./command.ts";
import { npmPack } from "./npm/tools.ts";
import type { Target } from "./targets.ts";

interface Locked {
  readonly version: string;
  readonly integrity?: string;
}

const cache = join(root, "node_modules/.cache/mufakat-runtimes");
/** Replaces tar, which in Git Bash takes a drive letter for a host name. A child runs it, since the build is synchronous. */
const EXTRACT = "await new Bun.Archive(await Bun.file(process.argv[1]).bytes()).extract(process.argv[2])";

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
  const archive = npmPack(spec, folder);
  try {
    const integrity = `sha512-${createHash("sha512").update(readFileSync(archive)).digest("base64")}`;
    if (integrity !== locked.integrity) throw new Error(`${spec} does not match its checksum in package-lock.json`);
    output(process.execPath, "--eval", EXTRACT, archive, folder);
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

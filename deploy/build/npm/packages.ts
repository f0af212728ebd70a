import { chmodSync, copyFileSync, cpSync, linkSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import packageJson from "../../../package.json" with { type: "json" };
import { root } from "../command.ts";
import type { Target } from "../targets.ts";
import { buildBundle } from "./bundle.ts";
import { buildDeclarations } from "./declarations.ts";
import { allEntries, BUNDLE, clientEntries, entryFields } from "./entries.ts";
import { buildLibrary } from "./library.ts";
import { npmPack } from "./tools.ts";

const { version, description, license, engines, type } = packageJson;
const common = { version, description, license, ...repositoryField(process.env) };
const library = { ...common, engines, type };

/** npm accepts provenance only if the package names the repository whose workflow has built it. */
export function repositoryField(environment: Readonly<Record<string, string | undefined>>): object {
  const { GITHUB_SERVER_URL: server, GITHUB_REPOSITORY: name } = environment;
  return server && name ? { repository: { type: "git", url: `git+${server}/${name}.git` } } : {};
}

/** Packs `@mufakat/client`: the library without the in-memory cluster. @returns the tarball's path */
export function packClient(destination: string): Promise<string> {
  const manifest = {
    name: "@mufakat/client",
    ...library,
    ...entryFields(clientEntries),
    description: "The client of a mufakat cluster: locks, queues, jobs, stores, a coherent cache and a ledger.",
  };
  return pack(destination, manifest, async (folder) => {
    await buildLibrary(folder, clientEntries);
    buildDeclarations(folder, clientEntries);
    copyFileSync(join(root, "deploy/npm/README.client.md"), join(folder, "README.md"));
  });
}

/**
 * Packs `mufakat`: the library, the program, and the scripts that find a Bun or an executable to run it.
 *
 * @returns the tarball's path
 */
export function packLauncher(destination: string): Promise<string> {
  const { bin, files, optionalDependencies } = packageJson;
  const manifest = { name: "mufakat", ...library, ...entryFields(allEntries), bin, files, optionalDependencies };
  return pack(destination, manifest, async (folder) => {
    await buildBundle(folder);
    for (const file of files) if (file !== BUNDLE) cpSync(join(root, file), join(folder, file), { recursive: true });
    copyFileSync(join(root, "deploy/npm/README.md"), join(folder, "README.md"));
  });
}

/** Packs one platform's executable. npm installs it only on that platform. @returns the tarball's path */
export function packExecutable(
  destination: string,
  { name, os, cpu, libc }: Target,
  executable: string,
): Promise<string> {
  const platform = { os: [os], cpu: [cpu], ...(libc === undefined ? {} : { libc: [libc] }) };
  // Windows cannot run the launcher script, so its package exposes the executable directly.
  const bin = os === "win32" ? { bin: { mufakat: "mufakat.exe" } } : {};
  const manifest = { name: `@mufakat/${name}`, ...common, ...platform, ...bin, preferUnplugged: true };
  return pack(destination, manifest, (folder) => {
    const path = join(folder, os === "win32" ? "mufakat.exe" : "mufakat");
    try {
      linkSync(executable, path);
    } catch {
      copyFileSync(executable, path);
    }
    chmodSync(path, 0o755);
  });
}

async function pack(
  destination: string,
  manifest: object,
  fill: (folder: string) => void | Promise<void>,
): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "mufakat-package-"));
  try {
    mkdirSync(destination, { recursive: true });
    writeFileSync(join(folder, "package.json"), JSON.stringify(manifest, null, 2));
    copyFileSync(join(root, "LICENSE"), join(folder, "LICENSE"));
    await fill(folder);
    return npmPack(folder, destination);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

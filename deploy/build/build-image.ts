import { copyFileSync, linkSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { output, root } from "./command.ts";

export interface ImageOptions {
  readonly tags: readonly string[];
  /** The image that supplies the C library; see deploy/Dockerfile. */
  readonly base?: string;
  readonly executable?: string;
}

/** Builds the container image for an executable, using the `docker` command. */
export function buildImage({ tags, base, executable = join(root, "dist/mufakat") }: ImageOptions): void {
  const said = JSON.parse(output(executable, "version", "--json")) as { version: string; commit: string | null };
  const args = { VERSION: said.version, COMMIT: said.commit ?? "", ...(base === undefined ? {} : { BASE: base }) };
  const context = mkdtempSync(join(tmpdir(), "mufakat-image-"));
  try {
    mkdirSync(join(context, "dist"));
    try {
      linkSync(executable, join(context, "dist/mufakat"));
    } catch {
      copyFileSync(executable, join(context, "dist/mufakat"));
    }
    const buildArgs = Object.entries(args).flatMap(([name, value]) => ["--build-arg", `${name}=${value}`]);
    const names = tags.flatMap((tag) => ["--tag", tag]);
    output("docker", "build", "--quiet", ...buildArgs, ...names, "--file", join(root, "deploy/Dockerfile"), context);
  } finally {
    rmSync(context, { recursive: true, force: true });
  }
}

import { copyFileSync, linkSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { output, root } from "./command.ts";

interface Source {
  readonly version: string;
  readonly commit: string | null;
}

export interface ImageOptions {
  readonly tags: readonly string[];
  /** The image that supplies the C library; see deploy/Dockerfile. */
  readonly base?: string | undefined;
  /** A Linux executable. */
  readonly executable?: string;
  /** That of the executable, such as `linux/arm64`. Defaults to the Docker daemon's. */
  readonly platform?: string;
  /** For the labels. By default the executable is asked, which works only on its own platform. */
  readonly builtFrom?: Source;
}

/** Builds the container image for an executable, using the `docker` command. */
export function buildImage(options: ImageOptions): void {
  const { tags, base, platform, executable = join(root, "dist/mufakat") } = options;
  const { version, commit } = options.builtFrom ?? (JSON.parse(output(executable, "version", "--json")) as Source);
  const args = { VERSION: version, COMMIT: commit ?? "", ...(base === undefined ? {} : { BASE: base }) };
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
    const flags = [...buildArgs, ...names, ...(platform === undefined ? [] : ["--platform", platform])];
    output("docker", "build", "--quiet", ...flags, "--file", join(root, "deploy/Dockerfile"), context);
  } finally {
    rmSync(context, { recursive: true, force: true });
  }
}

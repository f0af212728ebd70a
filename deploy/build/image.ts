/**
 * `npm run image` builds the Linux image, as mufakat:VERSION and mufakat:latest, and dist/mufakat for this machine.
 *
 * `-- --arch amd64` or `arm64` chooses the image's architecture, which is otherwise that of the Docker daemon.
 * `-- --base IMAGE` takes glibc from another image, and `-- --name NAME` replaces `mufakat` in the tags.
 */
import { join } from "node:path";
import { parseArgs } from "node:util";
import packageJson from "../../package.json" with { type: "json" };
import { buildImage } from "./build-image.ts";
import { output, root } from "./command.ts";
import { buildExecutable, currentCommit } from "./executable.ts";
import { ownTarget, targets } from "./targets.ts";

/** By Docker's names for the architectures. */
const TARGET_NAMES: Readonly<Record<string, string>> = { amd64: "linux-x64", arm64: "linux-arm64" };

const { values } = parseArgs({
  args: process.argv.slice(2),
  options: { arch: { type: "string" }, base: { type: "string" }, name: { type: "string", default: "mufakat" } },
});
const architecture = values.arch ?? output("docker", "version", "--format", "{{.Server.Arch}}").trim();
const target = targets.find(({ name }) => name === TARGET_NAMES[architecture]);
if (target === undefined) {
  console.error(`There is no image for ${architecture}: give --arch ${Object.keys(TARGET_NAMES).join(" or ")}.`);
  process.exit(64);
}

const entry = "src/main.ts";
const command = "dist/mufakat";
buildExecutable({ entry, outfile: command });
const outfile = target === ownTarget() ? command : `${command}-${target.name}`;
if (outfile !== command) buildExecutable({ entry, outfile, target });

const tags = [packageJson.version, "latest"].map((tag) => `${values.name}:${tag}`);
const platform = `linux/${architecture}`;
const builtFrom = { version: packageJson.version, commit: currentCommit() };
buildImage({ tags, platform, builtFrom, base: values.base, executable: join(root, outfile) });
console.log(`${tags.join(", ")} for ${platform}`);

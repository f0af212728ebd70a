/** Builds what several jobs of a suite share, before they could race for it: `bun test/runner/prepare.ts SUITE`. */
import { baseImage, hasDocker, redisImage } from "../support/containers/docker.ts";
import { executableOf, hasHistory, lastRelease } from "../support/releases/releases.ts";
import { projectRoot } from "../support/source-files.ts";

const built = Bun.spawnSync([process.execPath, "deploy/build/build.ts", "--if-older"], { cwd: projectRoot });
if (!built.success) throw new Error(`cannot build the executable: ${built.stderr.toString()}`);

const suite = process.argv[2];
if (suite !== "quick" && hasHistory()) executableOf(lastRelease);
if (suite !== "quick" && suite !== "gate" && hasDocker()) for (const image of [baseImage, redisImage]) image();

/**
 * `npm run release -- VERSION` commits the version, builds dist/release, tries the result in empty projects, and compares
 * its CPU time with the last release's. It never tags, pushes or publishes. See docs/internals/releasing.md.
 */
import { join } from "node:path";
import { RISEN_EXIT_CODE } from "../../../bench/load/report/costs.ts";
import { output, root } from "../command.ts";
import { ownTarget } from "../targets.ts";
import { commitVersion, type Mode } from "./commit-version.ts";
import { tryRelease } from "./try-release.ts";
import { ReleaseRefusal } from "./version.ts";

const USAGE = "Usage: npm run release -- VERSION [--begin | --tagged]";
const MODES = new Map<string | undefined, Mode>([
  [undefined, "release"],
  ["--begin", "begin"],
  ["--tagged", "tagged"],
]);

async function release([version, flag, ...rest]: readonly string[]): Promise<void> {
  const mode = MODES.get(flag);
  if (version === undefined || version.startsWith("-") || mode === undefined || rest.length > 0)
    throw new ReleaseRefusal(USAGE);
  const target = ownTarget();
  if (target === undefined || target.os === "win32") {
    throw new ReleaseRefusal("This machine cannot try a release. Release on Linux with glibc, or on Apple silicon.");
  }
  commitVersion(root, version, mode);
  console.log(`The version is ${version}, in commit ${output("git", "log", "-1", "--format=%h (%s)").trim()}.`);
  if (mode === "begin") return;

  // The build has its own process, so that it imports the new package.json.
  console.log("Building dist/release");
  console.log(output(process.execPath, "deploy/build/build-all.ts", "--wheel"));
  await tryRelease(join(root, "dist/release"), version, target);
  console.log(`\nRelease ${version} works on ${target.name}. The other executables were built, but not run.`);
  if (mode === "tagged") return;
  compareCosts();
  console.log(`Nothing is published. To publish: git tag v${version} && git push --atomic origin HEAD v${version}`);
}

/** Runs the comparison with the last release, which prints its own findings. */
function compareCosts(): void {
  output(process.execPath, "deploy/build/build.ts");
  output(process.execPath, "deploy/build/npm/bundle.ts");
  const command = [process.execPath, "bench/load/main.ts", "costs"];
  const { exitCode } = Bun.spawnSync(command, { cwd: root, stdio: ["ignore", "inherit", "inherit"] });
  if (exitCode === 0) return;
  process.exitCode = 1;
  console.error(
    exitCode === RISEN_EXIT_CODE
      ? "\nFix each rise in CPU time, or name it in CHANGELOG.md before you publish."
      : "\nNot all costs were compared. Before you publish, compare the others with `npm run bench:load -- costs`, and look into each rise above.",
  );
}

try {
  await release(process.argv.slice(2));
} catch (error) {
  if (!(error instanceof ReleaseRefusal)) throw error;
  console.error(error.message);
  process.exit(64);
}

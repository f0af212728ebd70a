// npm runs this after `npm ci`, and before it packs or links the project. It runs on Node, because Bun may be missing.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

// npm sets this variable when it packs or links the project. `npm ci --omit=dev` does neither, and needs no build.
const needsBuild = Boolean(process.env.npm_package_resolved);

if (existsSync("node_modules/bun")) {
  process.exitCode = spawnSync("bun deploy/build/npm/bundle.ts", { shell: true, stdio: "inherit" }).status ?? 1;
  if (process.exitCode !== 0) explainMixedArchitectures();
} else if (needsBuild) {
  console.error("mufakat's build tools are not installed. Run `npm ci` in its checkout, then repeat this command.");
  process.exitCode = 1;
}

/** Under Rosetta, npm installs the bundler for x64, but Bun's installer takes its build for arm64, which cannot load it. */
function explainMixedArchitectures() {
  const { status, stdout } = spawnSync("bun --print process.arch", { shell: true, encoding: "utf8" });
  if (status !== 0 || stdout.trim() === process.arch) return;
  console.error(
    `npm installed the build tools for ${process.arch}, but Bun runs on ${stdout.trim()}. Install Node for ${stdout.trim()}, then repeat this command.`,
  );
}

// npm runs this after `npm ci`, and before it packs or links the project. It runs on Node, because Bun may be missing.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";

// npm sets this variable when it packs or links the project. `npm ci --omit=dev` does neither, and needs no build.
const needsBuild = Boolean(process.env.npm_package_resolved);

if (existsSync("node_modules/bun")) {
  process.exitCode = spawnSync("bun deploy/build/npm/bundle.ts", { shell: true, stdio: "inherit" }).status ?? 1;
} else if (needsBuild) {
  console.error("mufakat's build tools are not installed. Run `npm ci` in its checkout, then repeat this command.");
  process.exitCode = 1;
}

/**
 * `npm run build:all` builds a release in dist/release: an executable per platform, the npm packages, a bill of
 * materials and checksums. Add `-- --target linux-x64` to build for one platform. `--wheel` adds the Python client, and
 * needs Python.
 */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import packageJson from "../../package.json" with { type: "json" };
import { billOfMaterials } from "./bill-of-materials.ts";
import { root } from "./command.ts";
import { buildExecutable } from "./executable.ts";
import { packClient, packExecutable, packLauncher } from "./npm/packages.ts";
import { targets } from "./targets.ts";
import { buildWheel } from "./wheel.ts";

const { values } = parseArgs({
  args: process.argv.slice(2),
  options: { target: { type: "string", multiple: true }, wheel: { type: "boolean" } },
});
const names = values.target ?? targets.map(({ name }) => name);
const unknown = names.filter((name) => !targets.some((target) => target.name === name));
if (unknown.length > 0) {
  console.error(`unknown target ${unknown.join(", ")}; choose from ${targets.map(({ name }) => name).join(", ")}`);
  process.exit(64);
}

const release = "dist/release";
const folder = join(root, release);
rmSync(folder, { recursive: true, force: true });
for (const target of targets.filter(({ name }) => names.includes(name))) {
  const suffix = target.os === "win32" ? ".exe" : "";
  const outfile = `${release}/mufakat-${packageJson.version}-${target.name}${suffix}`;
  buildExecutable({ entry: "src/main.ts", outfile, target });
  if (process.platform === "win32" && target.os !== "win32") {
    console.warn(`Windows cannot mark a file as executable, so @mufakat/${target.name} is not packed.`);
    console.warn(`Run \`chmod +x\` on your copy of ${outfile}.`);
  } else {
    await packExecutable(folder, target, join(root, outfile));
  }
}
await packLauncher(folder);
await packClient(folder);
if (values.wheel === true) buildWheel(folder);
writeFileSync(join(folder, `mufakat-${packageJson.version}.cdx.json`), billOfMaterials());

const files = readdirSync(folder).sort();
const sums = files.map((name) => `${sha256(join(folder, name))}  ${name}\n`);
writeFileSync(join(folder, "SHA256SUMS"), sums.join(""));
for (const name of files) console.log(`${release}/${name}: ${(statSync(join(folder, name)).size / 1e6).toFixed(1)} MB`);

function sha256(path: string): string {
  return createHash("sha256").update(readFileSync(path)).digest("hex");
}

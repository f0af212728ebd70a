/** Builds the executable: `npm run build -- --outfile dist/mufakat --entry src/main.ts --if-older`. */
import { existsSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { root } from "./command.ts";
import { buildExecutable } from "./executable.ts";

const { values } = parseArgs({
  args: process.argv.slice(2),
  options: {
    outfile: { type: "string", default: "dist/mufakat" },
    entry: { type: "string", default: "src/main.ts" },
    /** Skip the build if the executable is newer than every source. */
    "if-older": { type: "boolean", default: false },
  },
});
const { entry } = values;
// On Windows, Bun adds this extension if it is missing.
const outfile = process.platform === "win32" ? values.outfile.replace(/(\.exe)?$/, ".exe") : values.outfile;

if (values["if-older"] && existsSync(join(root, outfile)) && statSync(join(root, outfile)).mtimeMs > newestSourceMs()) {
  console.log(`${outfile} is newer than the sources`);
} else {
  buildExecutable({ entry, outfile });
  console.log(`${outfile}: ${Math.round(statSync(join(root, outfile)).size / 1e6)} MB`);
}

function newestSourceMs(): number {
  const folders = ["src", "routes", "deploy"].map((folder) => join(root, folder));
  const files = folders.flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: "utf8" }).map((name) => join(folder, name)),
  );
  const pinned = ["package.json", "package-lock.json"].map((name) => join(root, name));
  return Math.max(...[...files, ...pinned].map((file) => statSync(file).mtimeMs));
}

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import packageJson from "../../package.json" with { type: "json" };
import { LOCKED_PROJECTS, type LockFile, readJson, unlockedPackages } from "../support/consumer-projects.ts";

const REMEDY = "run `npm run lock:consumers`";
const names = [...new Bun.Glob("*/package.json").scanSync(LOCKED_PROJECTS)].map((path) => dirname(path));

test.each(names)("the lock file of the consumer %s is current, and names no registry", (name) => {
  const folder = join(LOCKED_PROJECTS, name);
  expect(readFileSync(join(folder, "package-lock.json"), "utf8")).not.toContain('"resolved": "http');
  const { packages } = readJson<LockFile>(folder, "package-lock.json");
  expect(packages[""]?.dependencies, REMEDY).toEqual(readJson<typeof packageJson>(folder, "package.json").dependencies);
  const mufakat = packages["node_modules/mufakat"];
  if (mufakat !== undefined) expect(mufakat.dependencies, REMEDY).toEqual(packageJson.dependencies);
});

test("an installed package counts as unlocked if the lock file lacks its version", () => {
  const lock = { packages: { "node_modules/a": { version: "1.0.0" }, "node_modules/@b/c": { version: "1.0.0" } } };
  const packages = {
    "": { version: "9.0.0" },
    "node_modules/mufakat": { version: "9.0.0" },
    "node_modules/mufakat/node_modules/a": { version: "1.0.0" },
    "node_modules/@b/c": { version: "1.0.1" },
    "node_modules/new": { version: "2.0.0" },
    "node_modules/for-another-platform": { version: "2.0.0", optional: true },
  };
  expect(unlockedPackages(lock, { packages })).toEqual(["@b/c@1.0.1", "new@2.0.0"]);
});

/**
 * `npm run lock:consumers` rewrites the lock files in test/consumers/packages. Each package.json there names exact
 * versions, and their dependencies get the newest versions that fit.
 */
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import packageJson from "../../package.json" with { type: "json" };
import { LOCKED_PROJECTS, readJson, runIn, writeJson } from "./consumer-projects.ts";
import { WHEEL_CONSTRAINTS } from "./python/environments.ts";
import { projectRoot } from "./source-files.ts";
import { temporaryDirectory } from "./temporary-directory.ts";

for (const manifest of [...new Bun.Glob("*/package.json").scanSync(LOCKED_PROJECTS)].toSorted()) {
  await lockProject(join(LOCKED_PROJECTS, dirname(manifest)));
  console.log(`locked ${dirname(manifest)}`);
}
await lockWheel();
console.log("locked the wheel");

async function lockProject(project: string): Promise<void> {
  using folder = temporaryDirectory();
  // A project that depends on mufakat.tgz gets mufakat's dependencies into its lock file. Tests replace the tarball.
  const { name, version, dependencies, optionalDependencies, peerDependencies, peerDependenciesMeta } = packageJson;
  const standIn = { name, version, dependencies, optionalDependencies, peerDependencies, peerDependenciesMeta };
  writeJson(join(folder.path, "package"), "package.json", standIn);
  await runIn(folder.path, "tar", "-czf", "mufakat.tgz", "package");
  copyFileSync(join(project, "package.json"), join(folder.path, "package.json"));
  await runIn(folder.path, "npm", "install", "--package-lock-only", "--omit-lockfile-registry-resolved");
  const lock = readJson<{ packages: Record<string, { integrity?: string }> }>(folder.path, "package-lock.json");
  delete lock.packages["node_modules/mufakat"]?.integrity;
  writeFileSync(join(project, "package-lock.json"), `${JSON.stringify(lock, null, 2)}\n`);
}

async function lockWheel(): Promise<void> {
  using folder = temporaryDirectory();
  const settings = Bun.TOML.parse(readFileSync(join(projectRoot, "src/python/pyproject.toml"), "utf8")) as {
    "build-system": { requires: string[] };
    project: { dependencies: string[] };
  };
  const wanted = [...settings["build-system"].requires, ...settings.project.dependencies];
  await runIn(folder.path, "python3", "-m", "venv", "venv");
  const dryRun = ["install", "--disable-pip-version-check", "--dry-run", "--ignore-installed", "--report=report.json"];
  await runIn(folder.path, "venv/bin/pip", ...dryRun, ...wanted);
  const report = readJson<{ install: { metadata: { name: string; version: string } }[] }>(folder.path, "report.json");
  const lines = report.install.map(({ metadata }) => `${metadata.name}==${metadata.version}\n`);
  writeFileSync(WHEEL_CONSTRAINTS, lines.toSorted().join(""));
}

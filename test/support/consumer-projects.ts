/**
 * Two applications that depend on mufakat by a git URL. Each file in test/consumers/jest or test/consumers/vitest becomes
 * a test file of one of them, so only that application's compiler checks it.
 */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "./cli/run-command.ts";
import { isSiteOutput, projectRoot } from "./source-files.ts";

const TESTS = join(projectRoot, "test/consumers");
/** Each folder here holds the package.json and the lock file of one application. */
export const LOCKED_PROJECTS: string = join(TESTS, "packages");
const MUFAKAT = "node_modules/mufakat";
const INSTALL_DEADLINE_MS = 600_000;

export interface ConsumerProjects {
  /** CommonJS, with TypeScript 5, an earlier Hono 4, Jest without a configuration, and the linters for packages. */
  readonly jest: string;
  /** ES modules, with this project's TypeScript, the newest Hono and Vitest. */
  readonly vitest: string;
}

interface Manifest {
  readonly dependencies: Record<string, string | undefined>;
}

export interface LockFile {
  /** By path. The empty path is the application itself. */
  readonly packages: Record<string, { version?: string; optional?: boolean; dependencies?: object } | undefined>;
}

/** Runs a command in a folder, with the programs that the folder has installed. @throws unless it succeeds */
export async function runIn(folder: string, ...command: readonly string[]): Promise<string> {
  const settings = [
    "NO_COLOR=1",
    "npm_config_update_notifier=false",
    "npm_config_audit=false",
    "npm_config_fund=false",
  ];
  const shell = ["sh", "-c", 'cd "$0" && PATH=$0/node_modules/.bin:$PATH exec "$@"', folder];
  const { code, stdout, stderr } = await runCommand(["env", ...settings, ...shell, ...command], INSTALL_DEADLINE_MS);
  if (code !== 0) throw new Error(`${command.join(" ")} exited with ${code} in ${folder}:\n${stdout}${stderr}`);
  return stdout + stderr;
}

export function writeJson(folder: string, name: string, value: object): void {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, name), JSON.stringify(value));
}

export function readJson<Value>(folder: string, name: string): Value {
  return JSON.parse(readFileSync(join(folder, name), "utf8")) as Value;
}

/**
 * Installs the packages of a folder in {@link LOCKED_PROJECTS}, in their locked versions. A mufakat that the project
 * already has stays. `npm ci` cannot do this, because no lock file knows the checksum of the mufakat under test.
 *
 * @param inputs flags for `npm install`, and where mufakat comes from
 * @throws if npm had to choose a version, which a later run might choose differently
 */
export async function installLocked(project: string, name: string, ...inputs: readonly string[]): Promise<void> {
  const manifest = readJson<Manifest>(join(LOCKED_PROJECTS, name), "package.json");
  const lock = readJson<LockFile>(join(LOCKED_PROJECTS, name), "package-lock.json");
  if (existsSync(join(project, MUFAKAT))) {
    manifest.dependencies["mufakat"] = readJson<Manifest>(project, "package.json").dependencies["mufakat"];
    lock.packages[MUFAKAT] = readJson<LockFile>(project, "package-lock.json").packages[MUFAKAT];
  }
  writeJson(project, "package.json", manifest);
  writeJson(project, "package-lock.json", lock);
  await runIn(project, "npm", "install", "--prefer-offline", ...inputs);
  const unlocked = unlockedPackages(lock, readJson(project, "package-lock.json"));
  if (unlocked.length === 0) return;
  throw new Error(`Run \`npm run lock:consumers\`: the lock file of ${name} lacks ${unlocked.join(", ")}.`);
}

/** Leaves out mufakat itself, and optional packages, which a registry may have lacked when the lock file was written. */
export function unlockedPackages(lock: LockFile, installed: LockFile): string[] {
  const specOf = (path: string, version = ""): string => `${path.split("node_modules/").at(-1)}@${version}`;
  const locked = new Set(Object.entries(lock.packages).map(([path, entry]) => specOf(path, entry?.version)));
  return Object.entries(installed.packages)
    .filter(([path, entry]) => path !== "" && path !== MUFAKAT && entry?.optional !== true)
    .map(([path, entry]) => specOf(path, entry?.version))
    .filter((spec) => !locked.has(spec));
}

/** Creates both projects in `folder`, from the working tree. */
export async function installConsumerProjects(folder: string): Promise<ConsumerProjects> {
  const jest = join(folder, "jest");
  const vitest = join(folder, "vitest");
  const fromGit = `mufakat@git+file://${await commitWorkingTree(join(folder, "repository"))}`;
  await installLocked(jest, "git", "--allow-git=root", fromGit);
  // npm prepares a git dependency by installing all of its tools. Copying the first project avoids doing that twice.
  await runIn(folder, "cp", "-R", jest, vitest);
  await installLocked(jest, "jest", "--ignore-scripts");
  await installLocked(vitest, "vitest", "--ignore-scripts");

  const checks = { strict: true, target: "es2022", skipLibCheck: true, types: [] };
  writeJson(jest, "tsconfig.json", {
    compilerOptions: { ...checks, module: "node16", outDir: "__tests__" },
    include: ["src"],
  });
  writeJson(vitest, "tsconfig.json", {
    compilerOptions: { ...checks, module: "nodenext", noEmit: true },
    include: ["src"],
  });
  addTests({ jest, vitest });
  return { jest, vitest };
}

/**
 * Copies the test files into both projects. Jest cannot read TypeScript, so those files go to `src`, and the compiler
 * writes them to `__tests__`, where Jest runs every file.
 */
function addTests({ jest, vitest }: ConsumerProjects): void {
  for (const name of readdirSync(join(TESTS, "jest"))) {
    cpSync(join(TESTS, "jest", name), join(jest, name.endsWith(".ts") ? "src" : "__tests__", name));
  }
  for (const name of readdirSync(join(TESTS, "vitest"))) {
    cpSync(join(TESTS, "vitest", name), join(vitest, "src", name.replace(".", ".test.")));
  }
  const shared = readFileSync(join(TESTS, "fake-timers.js"), "utf8");
  const forJest = 'const { memoryCluster } = require("mufakat/testing"), timers = jest;';
  const forVitest =
    'import { memoryCluster } from "mufakat/testing"; import { afterEach, expect, test, vi as timers } from "vitest";';
  writeFileSync(join(jest, "__tests__/fake-timers.js"), forJest + shared);
  writeFileSync(join(vitest, "src/fake-timers.test.js"), forVitest + shared);
}

/** Copies what a build needs, so that the tests see changes that are not committed yet. */
export function copyWorkingTree(folder: string): void {
  const paths = ["deploy", "docs", "routes", "src", ".gitignore", ".npmrc", "LICENSE", "tsconfig.json"];
  const pages = ["README.md", "README.id.md", "CHANGELOG.md", "CONTRIBUTING.md"];
  for (const path of [...paths, ...pages, "package.json", "package-lock.json"]) {
    cpSync(join(projectRoot, path), join(folder, path), { recursive: true, filter: (from) => !isSiteOutput(from) });
  }
}

async function commitWorkingTree(repository: string): Promise<string> {
  copyWorkingTree(repository);
  const git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"];
  for (const step of [["init"], ["add", "."], ["commit", "--message=Copy"]]) await runIn(repository, ...git, ...step);
  return repository;
}

/**
 * Two applications that depend on mufakat by a git URL. Each file in test/consumers/jest or test/consumers/vitest becomes
 * a test file of one of them, so only that application's compiler checks it.
 */
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "./cli/run-command.ts";
import { projectRoot } from "./source-files.ts";

const TESTS = join(projectRoot, "test/consumers");
const INSTALL_DEADLINE_MS = 600_000;

export interface ConsumerProjects {
  /** CommonJS, with TypeScript 5, an earlier Hono 4, Jest without a configuration, and the linters for packages. */
  readonly jest: string;
  /** ES modules, with this project's TypeScript, the newest Hono and Vitest. */
  readonly vitest: string;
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

/** Creates both projects in `folder`, from the working tree. */
export async function installConsumerProjects(folder: string): Promise<ConsumerProjects> {
  const jest = join(folder, "jest");
  const vitest = join(folder, "vitest");
  const dependencies = { mufakat: `git+file://${await commitWorkingTree(join(folder, "repository"))}` };
  const install = (project: string, ...packages: string[]): Promise<string> =>
    runIn(project, "npm", "install", "--prefer-offline", ...packages);
  writeJson(jest, "package.json", { dependencies });
  await install(jest, "hono@4.13.21");
  // npm prepares a git dependency by installing all of its tools. Copying the first project avoids doing that twice.
  await runIn(folder, "cp", "-R", jest, vitest);
  writeJson(vitest, "package.json", { type: "module", dependencies });
  const linters = ["publint@0.3.25", "@arethetypeswrong/cli@0.18.5"];
  await install(
    jest,
    "--ignore-scripts",
    "typescript@5.9.3",
    "jest@30.5.2",
    "jest-environment-jsdom@30.5.2",
    ...linters,
  );
  await install(vitest, "--ignore-scripts", "hono@5.0.5", "vitest@5.1.2");

  const checks = { strict: true, target: "es2022", skipLibCheck: true, types: [] };
  writeJson(jest, "tsconfig.json", {
    compilerOptions: { ...checks, module: "commonjs", outDir: "__tests__" },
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

/** Copies what a build needs into a new repository, so that the tests see changes that are not committed yet. */
async function commitWorkingTree(repository: string): Promise<string> {
  const paths = ["deploy", "routes", "src", ".gitignore", ".npmrc", "LICENSE", "README.md", "tsconfig.json"];
  for (const path of [...paths, "package.json", "package-lock.json"]) {
    cpSync(join(projectRoot, path), join(repository, path), { recursive: true });
  }
  const git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"];
  for (const step of [["init"], ["add", "."], ["commit", "--message=Copy"]]) await runIn(repository, ...git, ...step);
  return repository;
}

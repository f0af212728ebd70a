/** What a fresh checkout needs in order to install on every platform. */
import { expect, test } from "bun:test";
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import packageJson from "../../../package.json" with { type: "json" };
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

interface Locked {
  readonly integrity?: string;
  readonly engines?: { readonly node?: string };
  readonly os?: readonly string[];
  readonly cpu?: readonly string[];
}

/** Windows allows 260 characters, and the checkout's own path needs some of them. */
const MAX_PATH_CHARACTERS = 120;

const lock = readFileSync(join(projectRoot, "package-lock.json"), "utf8");
const locked = Object.entries((JSON.parse(lock) as { packages: Record<string, Locked> }).packages);

function git(cwd: string, ...words: readonly string[]): string {
  const { success, stdout, stderr } = Bun.spawnSync(["git", ...words], { cwd });
  if (!success) throw new Error(stderr.toString());
  return stdout.toString();
}

test("the npm scripts use only what both sh and cmd.exe understand", () => {
  const commands = Object.values(packageJson.scripts).flatMap((script) => script.split(" && "));
  expect(commands.filter((command) => !/^(bun|knip|node|npm|oxfmt|oxlint|tsc)( [\w./:=-]+)*$/.test(command))).toEqual(
    [],
  );
});

test("no locked package makes npm warn on Node 26", () => {
  const newer = locked.filter(([, { engines }]) => !Bun.semver.satisfies("26.0.0", engines?.node ?? "*"));
  expect(newer.map(([path]) => path)).toEqual([]);
});

test.each(["darwin", "linux", "win32"])("the lock file has the build's native tools for %s", (system) => {
  for (const processor of ["x64", "arm64"]) {
    const own = locked.filter(
      ([, { os, cpu, integrity }]) => os?.includes(system) && cpu?.includes(processor) && integrity,
    );
    expect(own.map(([path]) => path.split("/")[1])).toEqual(
      expect.arrayContaining(["@oven", "@rolldown", "@typescript"]),
    );
  }
});

test("a build without git has no commit", () => {
  using empty = temporaryDirectory();
  const program = 'JSON.stringify(require("./deploy/build/executable.ts").currentCommit())';
  const { stdout } = Bun.spawnSync([process.execPath, "--print", program], {
    cwd: projectRoot,
    env: { PATH: empty.path },
  });
  expect(stdout.toString().trim()).toBe('""');
});

test.if(has("linux"))("a build that fails under Rosetta names the Node to install", () => {
  using checkout = temporaryDirectory();
  const other = process.arch === "x64" ? "arm64" : "x64";
  mkdirSync(join(checkout.path, "node_modules/bun"), { recursive: true });
  writeFileSync(join(checkout.path, "bun"), `#!/bin/sh\n[ "$1" = --print ] && echo ${other}\n`, { mode: 0o755 });
  const { exitCode, stderr } = Bun.spawnSync(["node", join(projectRoot, "deploy/build/npm/prepare.mjs")], {
    cwd: checkout.path,
    env: { PATH: `${checkout.path}:${process.env["PATH"]}` },
  });
  expect([exitCode, stderr.toString()]).toEqual([1, expect.stringContaining(`Node for ${other}`)]);
});

test.if(has("git"))("a checkout with autocrlf changes no byte", () => {
  using clone = temporaryDirectory();
  const samples = ["deploy/npm/mufakat.sh", ".ci/run", "docs/openapi.json", "test/recorded/cc42d79-data.tar.gz"];
  for (const path of [".gitattributes", ...samples]) cpSync(join(projectRoot, path), join(clone.path, path));
  git(clone.path, "init");
  git(clone.path, "-c", "core.autocrlf=true", "add", ".");
  for (const path of samples) rmSync(join(clone.path, path));
  git(clone.path, "-c", "core.autocrlf=true", "checkout", "--", ".");
  expect(
    samples.filter((path) => !readFileSync(join(clone.path, path)).equals(readFileSync(join(projectRoot, path)))),
  ).toEqual([]);
});

test.if(has("history"))("Windows and macOS can check out every file", () => {
  const entries = git(projectRoot, "ls-tree", "-r", "-t", "HEAD").trim().split("\n");
  const symbolicLinks = entries.filter((entry) => entry.startsWith("120000"));
  expect(symbolicLinks).toEqual([]);
  const paths = entries.map((entry) => entry.split("\t")[1]!.toLowerCase());
  expect(paths.toSorted().filter((path, index, sorted) => path === sorted[index - 1])).toEqual([]);
  const forbidden = /[<>:"\\|?*]|[. ]$|(^|\/)(con|prn|aux|nul|com\d|lpt\d)(\.|$)/;
  expect(paths.filter((path) => forbidden.test(path) || path.length > MAX_PATH_CHARACTERS)).toEqual([]);
});

test("`bun test` without a path loads no test file, and says what to run", () => {
  // If the guard breaks, the name filter keeps this test from running itself.
  const command = [process.execPath, "test", "-t", "^no such test$"];
  const { exitCode, stderr } = Bun.spawnSync(command, { cwd: projectRoot, timeout: 30_000 });
  expect([exitCode, stderr.toString()]).toEqual([64, expect.stringContaining("bun run test")]);
  expect(stderr.toString()).not.toMatch(/\.test\.ts:$/m);
});

/** The releases that this version stays compatible with, and their programs, built from the git history. */
import { existsSync, mkdirSync, symlinkSync } from "node:fs";
import { basename, join } from "node:path";
import { npmCommand } from "../../../deploy/build/npm/tools.ts";
import { projectRoot } from "../source-files.ts";

export interface Release {
  readonly version: string;
  /** The release's commit, which also names its files in test/recorded. */
  readonly commit: string;
  /** The highest feature level that it supports. */
  readonly level: number;
}

/** Oldest first. Add each new release. */
export const releases: Release[] = [
  { version: "0.1.0", commit: "cc42d79", level: 5 },
  { version: "0.2.0", commit: "b810a136", level: 7 },
  { version: "0.3.0", commit: "ca5b757e", level: 13 },
  { version: "0.4.0", commit: "854ba1b5", level: 14 },
  { version: "0.5.0", commit: "b1927d72", level: 15 },
  { version: "0.6.0", commit: "04f7211c", level: 16 },
  { version: "0.7.0", commit: "5e27f194", level: 17 },
];

/** The only release whose programs must work with this version. */
export const lastRelease: Release = releases.at(-1)!;

/**
 * Whether the release has what `version` added.
 *
 * - 0.2.0: TLS, tokens, the audit log, the client, subscriptions and request ids.
 * - 0.3.0: jobs, SQS, changes of validators, `ledger continue` and the near cache.
 * - 0.4.0: push, rate limits, SQS's move tasks, large flows and `moveJobs`.
 * - 0.5.0: bounds of queues, the push state `failing`, shares of jobs, and a new order for jobs and released SQS messages.
 * - 0.6.0: the bound of job queues, `jobs purge`, `cluster replicas`, encrypted backups and a frozen near cache.
 * - 0.7.0: topics, jobs as JSON, batch workers, the history of metrics and the times of dead letters.
 */
export function isAtLeast(release: Release, version: string): boolean {
  return Bun.semver.order(release.version, version) >= 0;
}

function git(...inputs: readonly string[]): Bun.SyncSubprocess<"pipe", "ignore"> {
  return Bun.spawnSync(["git", ...inputs], { cwd: projectRoot, stdout: "pipe", stderr: "ignore" });
}

/** False outside a git checkout, and in a shallow one. */
export function hasHistory(): boolean {
  if (Bun.which("git") === null) return false;
  return releases.every(({ commit }) => git("cat-file", "-e", `${commit}^{commit}`).exitCode === 0);
}

/** Unpacks a release into dist/, once, and installs its packages. Those before 0.6.0 work with the packages of 0.6.0. */
export function sourceOf(release: Release): string {
  const { commit } = release;
  const folder = join(projectRoot, "dist/earlier", `release-${commit}`);
  // npm writes this file last.
  if (existsSync(join(folder, "node_modules/.package-lock.json"))) return folder;
  mkdirSync(folder, { recursive: true });
  // This is a symbolic link in 0.4.0, which Windows creates only with a privilege.
  const links = process.platform === "win32" ? ["--exclude=src/python/LICENSE"] : [];
  // The tar of Git for Windows misreads a path with backslashes.
  const unpacked = Bun.spawnSync(["tar", "-xf", "-", ...links], {
    cwd: folder,
    stdin: git("archive", "--format=tar", commit).stdout,
  });
  if (!unpacked.success) throw new Error(`cannot unpack ${commit}: ${unpacked.stderr.toString()}`);
  if (isAtLeast(release, "0.6.0")) {
    const installed = Bun.spawnSync([...npmCommand(), "ci", "--prefer-offline"], { cwd: folder });
    if (!installed.success) throw new Error(`cannot install the packages of ${commit}: ${installed.stderr.toString()}`);
  } else {
    const lender = sourceOf(releases.find(({ version }) => version === "0.6.0")!);
    // On Windows, only a junction needs no privilege.
    symlinkSync(join(lender, "node_modules"), join(folder, "node_modules"), "junction");
  }
  return folder;
}

/** Loads a module of a release, by the path that it has today. */
export function importFrom<Module>(release: Release, path: string): Promise<Module> {
  return import(join(sourceOf(release), pathIn(release, path))) as Promise<Module>;
}

/**
 * Turns a path of today into that of the release. Before 0.7.0, the server had no features/ and plumbing/. Before 0.5.0,
 * src and test/unit had no wings, and test/integration had no folders. Before 0.3.0, test/support had none either.
 */
export function pathIn(release: Release, today: string): string {
  const path = isAtLeast(release, "0.7.0")
    ? today
    : today.replace(/(?<=^src\/node\/server\/)(features|plumbing)\//, "");
  if (isAtLeast(release, "0.5.0")) return path;
  if (path.startsWith("test/integration/")) return `test/integration/${basename(path)}`;
  if (path.startsWith("test/support/") && !isAtLeast(release, "0.3.0")) return `test/support/${basename(path)}`;
  return path.replace(/^(src|test\/unit)\/(?:core|node|library)\//, "$1/");
}

/** Builds a release's executable, once. */
export function executableOf(release: Release): string {
  return buildOnce(release, "build", "dist/mufakat");
}

/** Builds the client library of a release since 0.2.0, once. */
export function libraryOf(release: Release): string {
  return buildOnce(release, "prepare", "dist/npm/library/client");
}

function buildOnce(release: Release, script: string, output: string): string {
  const source = sourceOf(release);
  const path = join(source, output);
  if (existsSync(path)) return path;
  const built = Bun.spawnSync([join(source, "node_modules/bun/bin/bun.exe"), "run", script], { cwd: source });
  if (built.exitCode !== 0) throw new Error(`cannot build ${release.commit}: ${built.stderr.toString()}`);
  return path;
}

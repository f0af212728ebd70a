/** The releases whose data this version opens, and the programs of the last one, built from the git history. */
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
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
 * - 0.8.0: stores.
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
  return git("cat-file", "-e", `${lastRelease.commit}^{commit}`).exitCode === 0;
}

/** Unpacks a release into dist/, once, and installs its packages. */
export function sourceOf(release: Release): string {
  const { commit } = release;
  const folder = join(projectRoot, "dist/earlier", `release-${commit}`);
  // npm writes this file last.
  if (existsSync(join(folder, "node_modules/.package-lock.json"))) return folder;
  mkdirSync(folder, { recursive: true });
  // The tar of Git for Windows misreads a path with backslashes.
  const unpacked = Bun.spawnSync(["tar", "-xf", "-"], {
    cwd: folder,
    stdin: git("archive", "--format=tar", commit).stdout,
  });
  if (!unpacked.success) throw new Error(`cannot unpack ${commit}: ${unpacked.stderr.toString()}`);
  const installed = Bun.spawnSync([...npmCommand(), "ci", "--prefer-offline"], { cwd: folder });
  if (!installed.success) throw new Error(`cannot install the packages of ${commit}: ${installed.stderr.toString()}`);
  return folder;
}

/** Loads a module of a release, by its path in that release. */
export function importFrom<Module>(release: Release, path: string): Promise<Module> {
  return import(join(sourceOf(release), path)) as Promise<Module>;
}

/** Builds a release's executable, once. */
export function executableOf(release: Release): string {
  return buildOnce(release, "build", "dist/mufakat");
}

/** Builds the client library of a release, once. */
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

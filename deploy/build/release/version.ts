/** Rewrites the texts that name the project's version. These functions do no I/O. */

/** A mistake that the maintainer can correct. The command prints it without a stack trace. */
export class ReleaseRefusal extends Error {}

const VERSION = /^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)$/;
const UNRELEASED = /^## Unreleased\n+(?:The next version is \S+\s+)?/m;

/**
 * Replaces the version where a file means the current one: in manifests, example replies, image tags and the names of
 * packages. A sentence such as "needs 0.8.0" stays true after a release, so it does not change.
 */
export function replaceVersion(path: string, text: string, from: string, to: string): string {
  const prefix = versionPrefix(path);
  if (prefix === undefined) return text;
  return text.replaceAll(
    new RegExp(`(${prefix})${from.replaceAll(".", "\\.")}(?!\\d)`, "g"),
    (_all, before) => `${before}${to}`,
  );
}

/** Returns a pattern for the text before the current version, or undefined if the file must not change. */
function versionPrefix(path: string): string | undefined {
  if (path === "package.json" || path === "package-lock.json") return '"name": "mufakat",\\s+"version": "';
  if (path === "docs/openapi.json" || path === "src/api/examples.json") return '"version": "';
  if (path === "src/python/pyproject.toml") return '\\nversion = "';
  if (path === "deploy/helm/mufakat/Chart.yaml") return "\\n(?:version|appVersion): ";
  if (/^(README|docs\/|deploy\/).*\.(md|yaml)$/.test(path)) return "\\bmufakat(?::|-(?:[a-z][a-z0-9]*-)*)";
  return undefined;
}

/**
 * Gives the changelog's section *Unreleased* its version and the date of `now` in UTC. A second call with the same
 * version changes nothing, even on a later day.
 */
export function closeChangelog(changelog: string, version: string, now: Date): string {
  const heading = UNRELEASED.exec(changelog);
  if (heading === null && lastRelease(changelog) === version) return changelog;
  checkNewVersion(changelog, version);
  if (heading === null || changelog.startsWith("## ", heading.index + heading[0].length)) {
    throw new ReleaseRefusal('CHANGELOG.md lists no changes. Describe them under "## Unreleased".');
  }
  return changelog.replace(UNRELEASED, `## ${version} - ${now.toISOString().slice(0, 10)}\n\n`);
}

/** Adds the section *Unreleased* for the next version. */
export function openChangelog(changelog: string, version: string): string {
  checkNewVersion(changelog, version);
  if (UNRELEASED.test(changelog)) {
    throw new ReleaseRefusal('CHANGELOG.md already has "## Unreleased". Release it before you begin another version.');
  }
  return changelog.replace(/^## /m, `## Unreleased\n\nThe next version is ${version}.\n\n## `);
}

function checkNewVersion(changelog: string, version: string): void {
  if (!VERSION.test(version))
    throw new ReleaseRefusal(`"${version}" is not a version. Give three numbers, as in 1.2.3.`);
  const last = lastRelease(changelog);
  if (last !== undefined && Bun.semver.order(version, last) <= 0) {
    throw new ReleaseRefusal(`${last} is already released. Choose a higher version.`);
  }
}

function lastRelease(changelog: string): string | undefined {
  return /^## (\d\S*)/m.exec(changelog)?.[1];
}

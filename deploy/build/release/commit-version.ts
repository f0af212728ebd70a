import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { output } from "../command.ts";
import { closeChangelog, openChangelog, ReleaseRefusal, replaceVersion } from "./version.ts";

/** `release` closes the changelog, `begin` opens it again, and `tagged` only checks that `release` has run. */
export type Mode = "release" | "begin" | "tagged";

/**
 * Sets the version in a clean checkout, and commits the change, if there is one. The commit precedes the build because
 * each executable reports the commit that it was built from.
 */
export function commitVersion(checkout: string, version: string, mode: Mode, now: Date = new Date()): void {
  const git = (...inputs: readonly string[]): string => output("git", "-C", checkout, ...inputs).trim();
  const read = (path: string): string => readFileSync(join(checkout, path), "utf8");
  if (git("status", "--porcelain") !== "") {
    throw new ReleaseRefusal("The checkout has uncommitted changes. Commit or remove them first.");
  }
  const before = read("CHANGELOG.md");
  const changelog = mode === "begin" ? openChangelog(before, version) : closeChangelog(before, version, now);
  const current = (JSON.parse(read("package.json")) as { version: string }).version;
  const changes = git("ls-files", "-z", "*.json", "*.md", "*.yaml", "*.toml")
    .split("\0")
    .filter((path) => path !== "")
    .map((path) => ({
      path,
      text: path === "CHANGELOG.md" ? changelog : replaceVersion(path, read(path), current, version),
    }))
    .filter(({ path, text }) => text !== read(path));

  const tag = `v${version}`;
  const isTagged = git("tag", "--list", tag) !== "";
  if (isTagged || mode === "tagged") {
    if (git("tag", "--list", tag, "--points-at", "HEAD") === "") {
      throw new ReleaseRefusal(`The tag ${tag} is not on this commit. Check it out, or choose another version.`);
    }
    if (changes.length > 0) {
      throw new ReleaseRefusal(
        `The tag ${tag} is on a commit that is not that release. Delete the tag, and run \`npm run release -- ${version}\`.`,
      );
    }
  }
  if (changes.length === 0) return;

  for (const { path, text } of changes) writeFileSync(join(checkout, path), text);
  try {
    git("commit", "--all", "--message", `${mode === "begin" ? "Begin" : "Release"} ${version}`);
  } catch {
    git("checkout", "HEAD", "--", ...changes.map(({ path }) => path));
    throw new ReleaseRefusal("git could not commit, so the version is unchanged. Its message is above.");
  }
}

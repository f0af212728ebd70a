import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { output } from "../../../deploy/build/command.ts";
import { repositoryField } from "../../../deploy/build/npm/packages.ts";
import { commitVersion } from "../../../deploy/build/release/commit-version.ts";
import { replaceVersion } from "../../../deploy/build/release/version.ts";
import packageJson from "../../../package.json" with { type: "json" };
import { runIn } from "../../support/consumer-projects.ts";
import { readPage } from "../../support/docs/manual.ts";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

describe("a new version", () => {
  const rewritten = (path: string): string => replaceVersion(path, readPage(path), packageJson.version, "99.0.0");

  test.each([
    "deploy/kubernetes.yaml",
    "deploy/kubernetes-backup.yaml",
    "deploy/helm/mufakat/Chart.yaml",
    "docs/install.md",
    "docs/start.md",
    "docs/openapi.json",
    "src/api/examples.json",
    "src/python/pyproject.toml",
  ])("reaches %s", (path) => expect(rewritten(path)).toContain("99.0.0"));

  test("changes only the project's own entries in the lock file", () => {
    expect(rewritten("package-lock.json").match(/"99\.0\.0"/g)).toHaveLength(2);
  });

  test("leaves history, measurements and other versions alone", () => {
    const page = (version: string): string =>
      `mufakat:${version} mufakat-linux-x64-${version}.tgz, mufakat 1.0.1, mufakat:1.0.10`;
    expect(replaceVersion("README.md", page("1.0.1"), "1.0.1", "2.0.0")).toBe(page("2.0.0"));
    expect(rewritten("bench/results/jobs.json")).not.toContain("99.0.0");
  });
});

describe.if(has("git"))("the release command", () => {
  let checkout: ReturnType<typeof temporaryDirectory>;
  const git = (...inputs: string[]): string => output("git", "-C", checkout.path, ...inputs).trim();
  const read = (name: string): string => readFileSync(join(checkout.path, name), "utf8");
  const write = (name: string, text: string): void => writeFileSync(join(checkout.path, name), text);

  beforeEach(() => {
    checkout = temporaryDirectory();
    write("package.json", '{ "name": "mufakat", "version": "0.9.1" }');
    write("CHANGELOG.md", "# Log\n\n## Unreleased\n\nThe next version is 0.9.1. News.\n\n## 0.9.0 - 2020-01-02\n");
    git("init", "--quiet");
    write(
      ".git/config",
      `${read(".git/config")}[user]\nname=test\nemail=test@example.com\n[commit]\ngpgsign=false\n[tag]\ngpgsign=false\n`,
    );
    git("add", ".");
    git("commit", "--message=First");
  });
  afterEach(() => checkout[Symbol.dispose]());

  test("commits the version and its date once, sets no tag, and begins the next version", () => {
    commitVersion(checkout.path, "0.10.0", "release", new Date("2020-03-04T23:59:00Z"));
    commitVersion(checkout.path, "0.10.0", "release", new Date("2020-03-05T00:01:00Z"));
    expect(read("CHANGELOG.md")).toBe("# Log\n\n## 0.10.0 - 2020-03-04\n\nNews.\n\n## 0.9.0 - 2020-01-02\n");
    expect(read("package.json")).toContain('"0.10.0"');
    commitVersion(checkout.path, "0.11.0", "begin");
    expect(read("package.json")).toContain('"0.11.0"');
    expect(git("log", "--format=%s")).toBe("Begin 0.11.0\nRelease 0.10.0\nFirst");
    expect(git("tag")).toBe("");
    expect(() => commitVersion(checkout.path, "0.11.0", "release")).toThrow("lists no changes");
  });

  test("refuses a bad version and uncommitted work, and changes nothing", () => {
    for (const version of ["v1.0.0", "1.0", "1.0.0-rc.1", "01.0.0"]) {
      expect(() => commitVersion(checkout.path, version, "release")).toThrow("not a version");
    }
    expect(() => commitVersion(checkout.path, "0.9.0", "release")).toThrow("already released");
    expect(() => commitVersion(checkout.path, "1.0.0", "begin")).toThrow("already has");
    write("draft.ts", "");
    expect(() => commitVersion(checkout.path, "1.0.0", "release")).toThrow("uncommitted");
    expect(git("status", "--porcelain")).toBe("?? draft.ts");
  });

  test("restores the files if git cannot commit", () => {
    git("config", "core.hooksPath", ".git");
    writeFileSync(join(checkout.path, ".git/pre-commit"), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
    expect(() => commitVersion(checkout.path, "1.0.0", "release")).toThrow("could not commit");
    expect(git("status", "--porcelain")).toBe("");
  });

  test("accepts a tag only on the commit of its release", () => {
    git("tag", "v0.9.1");
    expect(() => commitVersion(checkout.path, "0.9.1", "tagged")).toThrow("not that release");
    commitVersion(checkout.path, "1.0.0", "release", new Date("2020-03-04"));
    git("tag", "v1.0.0");
    commitVersion(checkout.path, "1.0.0", "tagged");
    git("commit", "--allow-empty", "--message=Later");
    expect(() => commitVersion(checkout.path, "1.0.0", "release")).toThrow("not on this commit");
  });
});

test("packages name their repository only when a workflow builds them", () => {
  expect(repositoryField({})).toEqual({});
  expect(repositoryField({ GITHUB_SERVER_URL: "https://example.com", GITHUB_REPOSITORY: "A/b" })).toEqual({
    repository: { type: "git", url: "git+https://example.com/A/b.git" },
  });
});

test.if(has("posix"))("`npm pack` before `npm ci` names the remedy, without a stack trace", async () => {
  using checkout = temporaryDirectory();
  for (const path of ["package.json", "deploy/build/npm/prepare.mjs"])
    cpSync(join(projectRoot, path), join(checkout.path, path));
  const printed = await runIn(checkout.path, "sh", "-c", "! npm pack");
  expect(printed).toContain("Run `npm ci`");
  expect(printed).not.toMatch(/^ +at /m);
});

test.if(has("actionlint"))("actionlint accepts the workflows", async () => {
  expect(await runIn(projectRoot, "sh", "-c", "actionlint .github/workflows/*")).toBe("");
});

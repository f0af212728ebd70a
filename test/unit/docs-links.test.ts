import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { files as packed } from "../../package.json" with { type: "json" };
import { projectRoot } from "../support/source-files.ts";
import { textFiles } from "../support/text-files.ts";

/** The anchor that GitHub gives a heading: lower case, dashes for spaces, no punctuation. */
function anchorOf(heading: string): string {
  const text = heading.replaceAll(/`|\*\*/g, "").replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1");
  return text
    .trim()
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, "")
    .replaceAll(" ", "-");
}

function anchorsOf(markdown: string): Set<string> {
  const prose = markdown.replaceAll(/^```[^]*?^```$/gm, "");
  return new Set([...prose.matchAll(/^#{1,6} (.+)$/gm)].map(([, heading = ""]) => anchorOf(heading)));
}

/** Whether `path` or `path#anchor`, relative to the project root, exists. */
function resolves(reference: string): boolean {
  const [path = "", anchor] = reference.split("#");
  const target = join(projectRoot, path);
  return existsSync(target) && (anchor === undefined || anchorsOf(readFileSync(target, "utf8")).has(anchor));
}

function linksOf(markdown: string): string[] {
  const text = markdown.replaceAll(/^```[^]*?^```$/gm, "");
  return [...text.matchAll(/\]\(([^)\s]+)\)/g)].map(([, link = ""]) => link).filter((link) => !/^[a-z]+:/.test(link));
}

/** A document's links to missing files or headings. */
function brokenLinks(path: string, markdown: string): string[] {
  return linksOf(markdown).filter((link) => !resolves(link.startsWith("#") ? path + link : join(dirname(path), link)));
}

/** Missing files and folders that a document names. Skips globs, placeholders and dotfiles, which users create. */
function missingPaths(markdown: string): string[] {
  return (markdown.match(/(?<![\w/.-])(?:\.\/)?(?:src|routes|test|bench|deploy|docs)\/[\w./*{<…-]*/g) ?? [])
    .map((path) => path.replace(/\.+$/, ""))
    .filter((path) => !/[*{<…]|\/\./.test(path) && !resolves(path));
}

/** Missing pages and headings that code names. */
function missingPages(code: string): string[] {
  return (code.match(/\b(?:docs|test|deploy)\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? []).filter((page) => !resolves(page));
}

const files = textFiles().filter(({ path }) => join(projectRoot, path) !== import.meta.path);
const documents = files.filter(({ path }) => path.endsWith(".md"));

test.each(documents)("every link and path in $path exists", ({ path, text }) => {
  // The READMEs of the npm packages are copied to the top of each package.
  const place = path.startsWith("deploy/npm/") ? "README.md" : path;
  expect([...brokenLinks(place, text), ...missingPaths(text)]).toEqual([]);
});

test.each(["README.md", "README.id.md", "deploy/npm/README.md"])("the npm package has what %s links to", (path) => {
  // npm always packs the licence and the READMEs.
  const isPacked = (link: string) => /^(LICENSE|README)/.test(link) || packed.includes(link.split(/[/#]/)[0]!);
  expect(linksOf(readFileSync(join(projectRoot, path), "utf8")).filter((link) => !isPacked(link))).toEqual([]);
});

test("the pages that released messages, alerts and deployment files name still exist", () => {
  const operating = "alerts containers deploy proxies redis secure systemd kubernetes".split(" ");
  const kubernetes = ["backups", "changes", "stops"].map((topic) => `kubernetes-${topic}`);
  const pages = [
    ...[...operating, ...kubernetes].map((page) => `docs/operating/${page}.md`),
    "docs/guides/from-bullmq.md#upgrading-from-bullmq-5",
    "docs/reference/own-client.md",
    "docs/reference/settings.md",
  ];
  expect(pages.filter((page) => !resolves(page))).toEqual([]);
});

test("every page that the code names exists", () => {
  const code = files.filter((file) => !documents.includes(file));
  expect(code.flatMap(({ path, text }) => missingPages(text).map((page) => `${path}: ${page}`))).toEqual([]);
});

test("detects a link to a missing file or heading", () => {
  const markdown =
    "[a](internals/rules.md#d4) [b](none.md) [c](start.md#none) [d](https://example.com) [e](#guides) [f](#none)";
  expect(brokenLinks("docs/README.md", markdown)).toEqual(["none.md", "start.md#none", "#none"]);
});

test("detects a missing path in a document", () => {
  const markdown = "`src/none.ts`, `src/core/raft/`, `test/none/`, `bench/micro/*.ts`, /usr/src/app and src/main.ts.";
  expect(missingPaths(markdown)).toEqual(["src/none.ts", "test/none/"]);
});

test("detects a missing page or heading in code", () => {
  const code = "// See docs/none.md, docs/internals/rules.md#d4 and docs/internals/rules.md#none.";
  expect(missingPages(code)).toEqual(["docs/none.md", "docs/internals/rules.md#none"]);
});

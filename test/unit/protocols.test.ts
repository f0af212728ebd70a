/** Keeps docs/internals/rules.md and the citations of its rules consistent. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../support/source-files.ts";
import { textFiles } from "../support/text-files.ts";

const ID = /[A-Z]\d+[a-z]?\b/g;
const LIST = `${ID.source}(?:(?:,? and |,? or |, |–)${ID.source})*`;
// A comment may wrap after the word "rule". Bare ids in parentheses count only with a letter that rules use.
const CITATION = new RegExp(String.raw`\b[Rr]ules?\s[\s*/#-]*${LIST}|(?<=\s)\((?=[DRMTLQUECPH])${LIST}\)`, "g");

/** The rule ids that a text cites. A range cites its two ends. */
function citedIn(text: string): string[] {
  return (text.match(CITATION) ?? []).flatMap((citation) => citation.match(ID) ?? []);
}

const rules = readFileSync(join(projectRoot, "docs/internals/rules.md"), "utf8")
  .split(/^#+ /m)
  .flatMap((text) => (/^[A-Z]\d+\n/.test(text) ? [{ id: text.slice(0, text.indexOf("\n")), text }] : []));
const ids = rules.map(({ id }) => id);
const citations = textFiles()
  .filter(({ path }) => join(projectRoot, path) !== import.meta.path)
  .flatMap(({ path, text }) => citedIn(text).map((id) => ({ path, id })));

function rulesNotCitedIn(paths: RegExp): string[] {
  const cited = new Set(citations.filter(({ path }) => paths.test(path)).map(({ id }) => id));
  return ids.filter((id) => !cited.has(id));
}

describe("every rule in docs/internals/rules.md", () => {
  test("has a unique id", () => {
    expect(ids).toContain("D4");
    expect(ids).toEqual([...new Set(ids)]);
  });

  test("says what would go wrong without it", () => {
    expect(rules.filter(({ text }) => !text.includes("\n\nOtherwise")).map(({ id }) => id)).toEqual([]);
  });

  test("is cited in src/ or routes/", () => {
    expect(rulesNotCitedIn(/^(src|routes)\//)).toEqual([]);
  });

  test("is cited in a test", () => {
    expect(rulesNotCitedIn(/\.test\.ts$/)).toEqual([]);
  });
});

describe("citations", () => {
  test("all resolve in docs/internals/rules.md", () => {
    expect(citations.filter(({ id }) => !ids.includes(id))).toEqual([]);
  });

  test.each([
    ["// Rule D4.", ["D4"]],
    ["rules D10, R2 and X9", ["D10", "R2", "X9"]],
    ["rules D1–D3", ["D1", "D3"]],
    ["see rule\n   * D7a", ["D7a"]],
    ["stops lease time (R9, T1)", ["R9", "T1"]],
    ["a rule of CRC32C (V8), call(T0)", []],
  ])("in %j are %j", (text, expected) => {
    expect(citedIn(text)).toEqual(expected);
  });
});

import { describe, expect, test } from "bun:test";
import { jobsOf } from "../../runner/plan.ts";
import { explainSkips, readReport } from "../../runner/report.ts";
import { staleNames, testFiles, tierOf, tiers } from "../../runner/tiers.ts";
import { sourceFiles } from "../../support/source-files.ts";

describe("the tiers", () => {
  test("run each file that has tests exactly once", () => {
    const planned = tiers.flatMap((tier) => {
      const files = testFiles().filter((file) => tierOf(file) === tier);
      return jobsOf(files, tier === "long").flatMap(({ inputs }) => inputs.filter((input) => input.startsWith("./")));
    });
    const files = sourceFiles("src", "routes", "bench", "deploy", "test").map(({ path }) => `./${path}`);
    expect(planned.toSorted()).toEqual(files.filter((path) => /[._](test|spec)\.tsx?$/.test(path)));
  });

  test("take a new file by its folder", () => {
    const folders = ["unit", "conformance", "integration", "simulation"];
    expect(folders.map((folder) => tierOf(`test/${folder}/new.test.ts`))).toEqual(["quick", "quick", "long", "long"]);
  });

  test("list only files that exist", () => {
    expect(staleNames(testFiles())).toEqual([]);
    expect(staleNames([])[0]).toMatch(/^test\/runner\/tiers\.ts lists test\/\S+, which does not exist\./);
  });
});

test("skipped tests are counted under their reason, or named if they have none", () => {
  const output = ["a", "a", "b"].map((file) => `SKIPPED in ${file}.ts: No Docker. Start it.`).join("\nother text\n");
  expect(explainSkips(["a.ts: one", "a.ts: two", "c.ts: three"], output)).toEqual([
    "SKIPPED No Docker. Start it.",
    "  a.ts: 2 of its tests",
    "  b.ts: some of its tests",
    "SKIPPED c.ts: three",
  ]);
});

test("a failed test is reported with the start of its message, if it has one", () => {
  const xml = `
    <testcase name="one" classname="group" file="a.ts">
      <failure type="Error" message="cannot &lt;pause&gt;&#10;&#10;  ${"x".repeat(400)}">the stack</failure>
    </testcase>
    <testcase name="two" classname="" file="a.ts"><failure type="SuppressedError" /></testcase>
    <testcase name="three" classname="" file="a.ts"><skipped /></testcase>
    <testcase name="four" classname="" file="a.ts" />`;
  expect(readReport(xml)).toEqual({
    passed: 1,
    failed: [`a.ts: group > one\n  cannot <pause> ${"x".repeat(285)}`, "a.ts: two"],
    skipped: ["a.ts: three"],
  });
});

/** Ties the runbook to the tests that follow it, test/integration/manual/runbook-*.test.ts. */
import { expect, test } from "bun:test";
import { commandsOf, filledIn, follow, Section, sectionsOf } from "../support/docs/runbook/page.ts";
import { sourceFiles } from "../support/source-files.ts";

test("a test follows each section of the runbook that has commands", () => {
  const tests = sourceFiles("test/integration").filter(({ path }) => path.includes("/runbook-"));
  const followed = tests.flatMap(({ text }) => text.match(/(?<=await follow\(")[^"]+/g) ?? []);
  const withCommands = [...sectionsOf()].filter(([, text]) => commandsOf(text).size > 0).map(([title]) => title);
  expect(withCommands.filter((title) => !followed.includes(title))).toEqual([]);
  expect(followed.filter((title) => !sectionsOf().has(title))).toEqual([]);
});

test("a test fails if it leaves out a command of its section", async () => {
  await expect(follow("A full disk", () => Promise.resolve())).rejects.toThrow("mufakat status");
});

test("commands are found in code spans, code blocks and pipes", () => {
  const text =
    "Run `mufakat a\nb`, not `mufakat_c` or `d`.\n```sh\nmufakat e \\\n  f # note\ng | mufakat h\ni\n```\n`npm start`";
  expect([...commandsOf(text)]).toEqual(["mufakat a b", "mufakat e f", "g | mufakat h", "npm start"]);
});

test("a section's script takes the commands of its blocks, and leaves those of its text", () => {
  const section = new Section("A", "Run `mufakat a`.\n```sh\nmufakat b &&\n  c\n```\n");
  expect(section.script()).toContain("mufakat b &&\n  c\n");
  expect([...section.left]).toEqual(["mufakat a"]);
});

test("a command needs a value for each placeholder, and takes no other", () => {
  expect(filledIn("mufakat a FILE --data DIR", { FILE: "DIR", DIR: "b" })).toBe("mufakat a DIR --data b");
  expect(() => filledIn("mufakat a FILE --data DIR", { FILE: "b" })).toThrow("needs a value for DIR");
  expect(() => filledIn("mufakat a", { FILE: "b" })).toThrow("has no FILE");
});

/** Gives tests the commands of the runbook, and fails a test that leaves one out. */
import { expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../../source-files.ts";
import { codeBlocks } from "../manual.ts";

/** The runbook: the pages of docs/operating/ that tell an operator what to do with a cluster that is already installed. */
const PAGES = ["alerts", "upgrade", "membership", "validators", "backup", "restore", "recover", "troubleshoot"];

/** The text below each heading of the runbook, by title. @throws if a title repeats, which would hide a section */
export function sectionsOf(): Map<string, string> {
  const pages = PAGES.map((page) => readFileSync(join(projectRoot, `docs/operating/${page}.md`), "utf8"));
  const [, ...parts] = pages.join("").split(/^#+ (.+)$/m);
  const sections = new Map<string, string>();
  for (let i = 0; i < parts.length; i += 2) {
    const title = parts[i]!;
    if (sections.has(title)) throw new Error(`the runbook has two sections "${title}"`);
    sections.set(title, parts[i + 1] ?? "");
  }
  return sections;
}

/** Returns the lines of code blocks and the code spans that run the product. */
export function commandsOf(text: string): Set<string> {
  const code = text
    .split(/^ *```.*$/m)
    .flatMap((part, i) =>
      i % 2 === 1 ? part.replaceAll("\\\n", "").split("\n") : part.split("`").filter((_, j) => j % 2 === 1),
    );
  const lines = code.map((line) => line.replace(/ #.*/, "").replaceAll(/\s+/g, " ").trim());
  return new Set(lines.filter((line) => /(?:^|[|(;&] ?)(?:mufakat |npm start)/.test(line)));
}

/** Replaces whole words. @throws if the command lacks one of them, or keeps a placeholder */
export function filledIn(command: string, values: Readonly<Record<string, string>>): string {
  const words = Object.keys(values).toSorted((one, other) => other.length - one.length);
  const pattern = new RegExp(
    `(?<![\\w-])(?:${words.map((word) => RegExp.escape(word)).join("|") || "(?!)"})(?![\\w-])`,
    "g",
  );
  const absent = words.filter((word) => !command.match(pattern)?.includes(word));
  if (absent.length > 0) throw new Error(`"${command}" has no ${absent.join(", ")}`);
  const left = /(?<![\w/.$-])[A-Z]+(?![\w=])|…|\b10\.0\.0\.\d/.exec(command.replaceAll(pattern, ""));
  if (left !== null) throw new Error(`"${command}" needs a value for ${left[0]}`);
  return command.replaceAll(pattern, (word) => values[word]!);
}

export class Section {
  readonly text: string;
  /** The commands that the test has not taken yet. */
  readonly left: Set<string>;

  constructor(
    private readonly title: string,
    text: string,
  ) {
    this.text = text;
    this.left = commandsOf(text);
  }

  /** Returns the section's shortest command that contains `part`, with its placeholders filled in. */
  command(part: string, values: Readonly<Record<string, string>> = {}): string {
    const matches = [...commandsOf(this.text)].filter((command) => command.includes(part));
    const [command] = matches.toSorted((one, other) => one.length - other.length);
    if (command === undefined) throw new Error(`"${this.title}" has no command with "${part}"`);
    this.left.delete(command);
    return filledIn(command, values);
  }

  /** Returns the section's shell blocks as one script, which stops at the first command that fails. */
  script(): string {
    const blocks = codeBlocks(this.text, "sh").map(({ code }) => code);
    for (const command of commandsOf(["```", ...blocks, "```"].join("\n"))) this.left.delete(command);
    // `set -e` alone ignores a failure in the middle of a chain of `&&`.
    return ["set -e", ...blocks.flatMap((code) => [code, "test $? = 0"])].join("\n");
  }

  /** Returns a flag, file name or other code span, after checking that the section has it. */
  quote(span: string, values?: Readonly<Record<string, string>>): string {
    if (!this.text.replaceAll(/\s+/g, " ").includes(`\`${span}\``))
      throw new Error(`"${this.title}" has no \`${span}\``);
    return values === undefined ? span : filledIn(span, values);
  }
}

/** Runs a section's steps, which must use all of its commands. test/unit/runbook.test.ts finds sections that lack a call. */
export async function follow<Result>(title: string, steps: (section: Section) => Promise<Result>): Promise<Result> {
  const text = sectionsOf().get(title);
  if (text === undefined) throw new Error(`the runbook has no section "${title}"`);
  const section = new Section(title, text);
  const result = await steps(section);
  expect([...section.left], `commands of "${title}" that the test does not run`).toEqual([]);
  return result;
}

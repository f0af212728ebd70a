import { readFileSync } from "node:fs";
import { join } from "node:path";
import { projectFiles, projectRoot } from "../source-files.ts";

/** A fenced block of a page, with the output that its comments state. */
export interface CodeBlock {
  /** The line number in the page, for failure messages. */
  readonly line: number;
  readonly code: string;
  /** The stated output, in order. `…` matches any text. */
  readonly shown: readonly string[];
}

const STATED_OUTPUT = {
  sh: /^# (.*)/gm,
  powershell: /^# (.*)/gm,
  js: /\/\/ prints: (.*)/g,
  python: /# prints: (.*)/g,
  haproxy: /# prints: (.*)/g,
  java: /\/\/ prints: (.*)/g,
};

/** @param path relative to the project root */
export function readPage(path: string): string {
  return readFileSync(join(projectRoot, path), "utf8");
}

/** The pages for application developers whose examples run against any cluster of three nodes. */
export function developerPages(): string[] {
  const patterns = [
    "docs/README.md",
    "docs/{concepts,guides}/*.md",
    "docs/reference/{http,client,client-stores,connection}.md",
  ];
  return patterns
    .flatMap(projectFiles)
    .filter((path) => ![ORIGIN_PAGE, SQS_PAGE, SQS_PRODUCTION_PAGE, NEXT_PAGE].includes(path))
    .toSorted();
}

/** Its examples are files of a Next.js application. */
export const NEXT_PAGE = "docs/guides/next.md";
/** The examples of these two pages need the Python clients, so sqs-python.test.ts runs them. */
export const SQS_PAGE = "docs/guides/sqs.md";
export const SQS_PRODUCTION_PAGE = "docs/guides/sqs-production.md";
/** Its examples need nodes with {@link ORIGIN_FLAGS}. */
export const ORIGIN_PAGE = "docs/guides/cache-origins.md";
export const ORIGIN_FLAGS: string[] = ["--cache-origin", `file:${join(projectRoot, "deploy/sample-origin.json")}`];

export function codeBlocks(markdown: string, language: keyof typeof STATED_OUTPUT): CodeBlock[] {
  const fences = markdown.matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)\\n\`\`\`$`, "gms"));
  return [...fences].map(({ 1: code = "", index }) => ({
    line: markdown.slice(0, index).split("\n").length,
    code,
    shown: statedOutput(code, language),
  }));
}

export function statedOutput(code: string, language: keyof typeof STATED_OUTPUT): string[] {
  return [...code.matchAll(STATED_OUTPUT[language])].map(([, text = ""]) => text);
}

/** Matches a line of output that an example states. */
export function statedLine(text: string): RegExp {
  return new RegExp(`^${RegExp.escape(text).replaceAll("…", ".*")}$`);
}

/** Adds what a JavaScript example leaves out: its `cluster`, and BullMQ's backend. */
export function withSetUp(code: string): string {
  const connection = 'import { connect } from "mufakat"; const cluster = connect();';
  const backend = `import { setDefaultBackendFactory } from "bullmq"; import { backend } from "mufakat/bullmq";
    setDefaultBackendFactory(backend(cluster));`;
  return `
    ${code.includes('from "mufakat";') ? "" : connection}
    ${code.includes('from "bullmq";') && !code.includes("setDefaultBackendFactory") ? backend : ""}
    ${code}`;
}

/** Replaces the manual's ports 8001, 8002, … with those of a test's nodes. */
export function withPorts(text: string, ports: readonly number[]): string {
  return text.replaceAll(/(?:localhost|127\.0\.0\.1):800(\d)/g, (_all, node) => `127.0.0.1:${ports[Number(node) - 1]}`);
}

/** Looks for the `shown` texts in the output, in order. @returns the first missing text, or undefined */
export function missing(output: string, shown: readonly string[]): string | undefined {
  let rest = output;
  for (const text of shown) {
    const match = new RegExp(RegExp.escape(text).replaceAll("…", "[^]*?")).exec(rest);
    if (match === null) return text;
    rest = rest.slice(match.index + match[0].length);
  }
  return undefined;
}

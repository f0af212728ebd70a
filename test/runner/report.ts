/** Reads the JUnit report and the output of `bun test`. */
import { withSlashes } from "../support/source-files.ts";

const MESSAGE_CHARACTERS = 300;

/** The reasons and the tests that the full run may skip. */
const EXPECTED_SKIPS = [
  // The full run needs root for its mounts and namespaces.
  /^File permissions do not apply to root\./,
  /data-directory\.test\.ts: .*a directory without permission$/,
  // These benchmark peers are optional, and `.ci/full` does not install them.
  /^(NATS|CometBFT|ElasticMQ|etcd's Go client): /,
];

export interface Report {
  readonly passed: number;
  /** Tests are named `file: group > name`. The start of a failure's message follows on a second line. */
  readonly failed: readonly string[];
  readonly skipped: readonly string[];
}

export function readReport(xml: string): Report {
  const failed = testsWith(xml, "failure|error").map(({ name, message }) =>
    message === "" ? name : `${name}\n  ${message.replaceAll(/\s+/g, " ").trim().slice(0, MESSAGE_CHARACTERS)}`,
  );
  const skipped = testsWith(xml, "skipped").map(({ name }) => name);
  const all = xml.match(/<testcase /g)?.length ?? 0;
  return { passed: all - failed.length - skipped.length, failed, skipped };
}

/**
 * Lists the skipped tests under the reason that `has` printed for their file, with a count for each file.
 * A test without such a reason is listed by name.
 */
export function explainSkips(skipped: readonly string[], output: string): string[] {
  const notes = skipNotes(output);
  const testsOf = (file: string): string[] => skipped.filter((name) => name.startsWith(`${file}: `));
  const explained = notes.flatMap(({ file }) => testsOf(file));
  const groups = [...Map.groupBy(notes, ({ reason }) => reason)].flatMap(([reason, own]) => [
    `SKIPPED ${reason}`,
    ...own.map(({ file }) => `  ${file}: ${testsOf(file).length || "some"} of its tests`),
  ]);
  return [...groups, ...skipped.filter((name) => !explained.includes(name)).map((name) => `SKIPPED ${name}`)];
}

/** Returns a failure for each skipped test and each unmet need of a job, unless the full run expects it. */
export function unexpectedSkips(skipped: readonly string[], output: string): string[] {
  const isUnexpected = (text: string): boolean => !EXPECTED_SKIPS.some((pattern) => pattern.test(text));
  const notes = skipNotes(output).filter(({ reason }) => isUnexpected(reason));
  const unexplained = skipped.filter(
    (name) => isUnexpected(name) && !notes.some(({ file }) => name.startsWith(`${file}: `)),
  );
  return [
    ...notes.map(({ file, reason }) => `${file}: skipped tests that the full run needs\n  ${reason}`),
    ...unexplained.map((name) => `${name}\n  It was skipped, but the full run needs it.`),
  ];
}

function skipNotes(output: string): { file: string; reason: string }[] {
  return [...new Set(output.match(/^SKIPPED in .*$/gm))].map((line) => {
    const [, file = "", reason = ""] = /^SKIPPED in (\S+): (.*)$/.exec(line) ?? [];
    return { file, reason };
  });
}

function testsWith(xml: string, outcome: string): { name: string; message: string }[] {
  const cases = xml.matchAll(new RegExp(`<testcase ([^>]*[^/])>\\s*<(?:${outcome})\\b([^>]*)>`, "g"));
  return [...cases].map(([, test = "", result = ""]) => {
    const group = attribute(test, "classname");
    return {
      name: `${withSlashes(attribute(test, "file"))}: ${group === "" ? "" : `${group} > `}${attribute(test, "name")}`,
      message: attribute(result, "message"),
    };
  });
}

function attribute(attributes: string, name: string): string {
  return unescaped(new RegExp(`(?:^| )${name}="([^"]*)"`).exec(attributes)?.[1] ?? "");
}

function unescaped(text: string): string {
  const characters: Readonly<Record<string, string>> = { lt: "<", gt: ">", quot: '"', apos: "'", amp: "&" };
  return text.replaceAll(/&(?:(lt|gt|quot|apos|amp)|#(\d+));/g, (_, name: string, code: string) => {
    return characters[name] ?? String.fromCodePoint(Number(code));
  });
}

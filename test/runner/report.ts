/** Reads the JUnit report and the output of `bun test`. */

export interface Report {
  readonly passed: number;
  /** Tests are named `file: group > name`. */
  readonly failed: readonly string[];
  readonly skipped: readonly string[];
}

export function readReport(xml: string): Report {
  const failed = testsWith(xml, "failure|error");
  const skipped = testsWith(xml, "skipped");
  const all = xml.match(/<testcase /g)?.length ?? 0;
  return { passed: all - failed.length - skipped.length, failed, skipped };
}

/**
 * Lists the skipped tests under the reason that `has` printed for their file, with a count for each file.
 * A test without such a reason is listed by name.
 */
export function explainSkips(skipped: readonly string[], output: string): string[] {
  const notes = [...new Set(output.match(/^SKIPPED in .*$/gm))].map((line) => {
    const [, file = "", reason = ""] = /^SKIPPED in (\S+): (.*)$/.exec(line) ?? [];
    return { file, reason };
  });
  const testsOf = (file: string): string[] => skipped.filter((name) => name.startsWith(`${file}: `));
  const explained = notes.flatMap(({ file }) => testsOf(file));
  const groups = [...Map.groupBy(notes, ({ reason }) => reason)].flatMap(([reason, own]) => [
    `SKIPPED ${reason}`,
    ...own.map(({ file }) => `  ${file}: ${testsOf(file).length || "some"} of its tests`),
  ]);
  return [...groups, ...skipped.filter((name) => !explained.includes(name)).map((name) => `SKIPPED ${name}`)];
}

function testsWith(xml: string, outcome: string): string[] {
  const cases = xml.matchAll(new RegExp(`<testcase ([^>]*[^/])>\\s*<(?:${outcome})\\b`, "g"));
  return [...cases].map(([, attributes = ""]) => {
    const value = (name: string) => unescaped(new RegExp(`(?:^| )${name}="([^"]*)"`).exec(attributes)?.[1] ?? "");
    const group = value("classname");
    return `${value("file")}: ${group === "" ? "" : `${group} > `}${value("name")}`;
  });
}

function unescaped(text: string): string {
  const characters: Readonly<Record<string, string>> = { lt: "<", gt: ">", quot: '"', apos: "'", amp: "&" };
  return text.replaceAll(/&(lt|gt|quot|apos|amp);/g, (whole, name: string) => characters[name] ?? whole);
}

/** Runs the JavaScript examples of the guides as unit tests on `memoryCluster`, with the built library. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { runCommand } from "../../support/cli/run-command.ts";
import { codeBlocks, readPage, statedLine, withSetUp } from "../../support/docs/manual.ts";
import { buildPackageCopy } from "../../support/package-copy.ts";
import type { MemoryExample } from "../../support/programs/memory-examples.ts";
import { projectFiles, projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

/** The guides to queues, batches, jobs, topics and stores. */
const PAGES = "docs/guides/{queues,workers,managing-queues,batches,job*,topic*,stores,transactions}.md";

const folder = temporaryDirectory();
const write = (name: string, text: string): void => writeFileSync(join(folder.path, name), text);
const examples: MemoryExample[] = [];

beforeAll(async () => {
  await buildPackageCopy(folder.path);
  const entrypoints = [join(projectRoot, "test/support/programs/memory-examples.ts")];
  await Bun.build({ entrypoints, outdir: folder.path, target: "node", external: ["mufakat", "mufakat/*"] });
  write("in-memory.mjs", 'export * from "mufakat"; export { connect } from "./memory-examples.js";');
  for (const page of projectFiles(PAGES)) {
    for (const { line, code, shown } of codeBlocks(readPage(page), "js")) {
      const file = `./${basename(page)}-${line}.mjs`;
      write(file, withSetUp(code).replaceAll('from "mufakat";', 'from "./in-memory.mjs";'));
      examples.push({ place: `${page}:${line}`, file, lines: shown.map((text) => statedLine(text).source) });
    }
  }
  write("examples.json", JSON.stringify(examples));
});
afterAll(() => folder[Symbol.dispose]());

test.each([
  ["node:test", ["node", "--test", "--test-reporter=tap", "--test-timeout=60000"], /^# pass (\d+)$/m],
  ["bun:test", [process.execPath, "test", "--timeout=60000"], /^ *(\d+) pass$/m],
])("each example prints what it states under %s", async (runner, command, passes) => {
  const name = `${runner.replace(":", ".")}.mjs`;
  write(
    name,
    `import { test } from "${runner}"; import { declareTests } from "./memory-examples.js"; declareTests(test);`,
  );
  const { code, stdout, stderr } = await runCommand(
    ["env", "-C", folder.path, "NO_COLOR=1", ...command, `./${name}`],
    110_000,
  );
  expect(examples).not.toBeEmpty();
  expect(code, stdout + stderr).toBe(0);
  expect(Number(passes.exec(stdout + stderr)?.[1])).toBe(examples.length);
});

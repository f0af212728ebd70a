/** The library, with the server code of its in-memory cluster, must run on Node. */
import { expect, test } from "bun:test";
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildLibrary } from "../../../deploy/build/npm/library.ts";
import { shippedErrors } from "../../../deploy/build/npm/typecheck.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { writeJson } from "../../support/consumer-projects.ts";
import { installedNodes } from "../../support/runtimes/runtimes.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

async function expectJobsToRun(packageRoot: string): Promise<void> {
  const program = join(packageRoot, "idle-worker.mjs");
  cpSync(join(projectRoot, "test/consumers/bullmq/idle-worker.mjs"), program);
  for (const node of installedNodes().values()) {
    expect(await runCommand([node, program])).toEqual({ code: 0, stdout: "first\nsecond\n", stderr: "" });
  }
}

test("a job reaches an idle Worker", async () => {
  using folder = temporaryDirectory();
  cpSync(join(projectRoot, "package.json"), join(folder.path, "package.json"));
  symlinkSync(join(projectRoot, "node_modules"), join(folder.path, "node_modules"));
  await buildLibrary(folder.path);
  await expectJobsToRun(folder.path);
});

test("an API of Bun is a compile error in a file that ships, but not in one that only lends a type", async () => {
  const onlyInBun = ["Bun.sleep(1);", "import.meta.dir.length;", 'export { heapSize } from "bun:jsc";'];
  using folder = temporaryDirectory();
  const entry = join(folder.path, "entry.ts");
  symlinkSync(join(projectRoot, "node_modules"), join(folder.path, "node_modules"));
  writeFileSync(entry, 'import "./shipped.ts"; export type { Lent } from "./lender.ts";');
  writeFileSync(join(folder.path, "shipped.ts"), onlyInBun.join("\n"));
  writeFileSync(join(folder.path, "lender.ts"), "export type Lent = 1; Bun.sleep(1);");
  // The library's own files stay in the program, because a package that they import could bring Bun's types.
  writeJson(folder.path, "tsconfig.json", {
    extends: join(projectRoot, "src/tsconfig.library.json"),
    compilerOptions: { tsBuildInfoFile: "cache.json" },
    files: [entry],
  });
  const expected = onlyInBun.map((_, at) => expect.stringContaining(`shipped.ts(${at + 1},`));
  expect(await shippedErrors(folder.path, [entry])).toEqual(expected);
});

/** The library, with the server code of its in-memory cluster, must run on Node 20. */
import { expect, test } from "bun:test";
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildLibrary } from "../../../deploy/build/npm/library.ts";
import { shippedErrors } from "../../../deploy/build/npm/typecheck.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { writeJson } from "../../support/consumer-projects.ts";
import { has } from "../../support/needs.ts";
import { libraryOf, releases, sourceOf } from "../../support/releases/releases.ts";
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

test.if(has("history"))("a job reaches an idle Worker in 0.3.0", async () => {
  const release = releases.find(({ version }) => version === "0.3.0")!;
  libraryOf(release);
  await expectJobsToRun(sourceOf(release));
});

test("a newer API is a compile error in a file that ships, but not in one that only lends a type", async () => {
  const newer = [
    "new Set().values().take(1);",
    "new Set().union(new Set());",
    "Promise.withResolvers();",
    "Object.groupBy([], String);",
    "Array.fromAsync([]);",
    "new Uint8Array().toHex();",
    "new ArrayBuffer(0).transfer();",
    "Temporal.Now.instant();",
    "Bun.sleep(1);",
    'export { globSync } from "node:fs";',
  ];
  using folder = temporaryDirectory();
  const entry = join(folder.path, "entry.ts");
  symlinkSync(join(projectRoot, "node_modules"), join(folder.path, "node_modules"));
  writeFileSync(entry, 'import "./shipped.ts"; export type { Lent } from "./lender.ts";');
  writeFileSync(join(folder.path, "shipped.ts"), newer.join("\n"));
  writeFileSync(join(folder.path, "lender.ts"), "export type Lent = 1; Bun.sleep(1);");
  // The library's own files stay in the program, because a package that they import could bring newer types.
  writeJson(folder.path, "tsconfig.json", {
    extends: join(projectRoot, "src/tsconfig.library.json"),
    compilerOptions: { tsBuildInfoFile: "cache.json" },
    files: [entry],
  });
  const expected = newer.map((_, at) => expect.stringContaining(`shipped.ts(${at + 1},`));
  expect(await shippedErrors(folder.path, [entry])).toEqual(expected);
});

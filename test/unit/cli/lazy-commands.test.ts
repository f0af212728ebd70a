/** A command's start costs what it loads, so these tests follow the static imports. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { loadCommandsFor } from "../../../src/cli/command-tree.ts";
import { projectRoot } from "../../support/source-files.ts";

const transpiler = new Bun.Transpiler({ loader: "ts" });

/** The files and packages that load with these files. */
function loadedWith(...files: string[]): string[] {
  const loaded = new Set(files);
  for (const file of loaded) {
    if (!file.endsWith(".ts")) continue;
    for (const { kind, path } of transpiler.scanImports(readFileSync(join(projectRoot, file), "utf8"))) {
      if (kind !== "import-statement") continue;
      const own = relative(projectRoot, join(projectRoot, dirname(file), path)).replaceAll("\\", "/");
      loaded.add(path.startsWith(".") ? own : path);
    }
  }
  return [...loaded];
}

test("the program's entry loads no command and no schema", () => {
  expect(loadedWith("src/main.ts").filter((each) => /^zod$|^src\/cli\/commands\/[^/]*$/.test(each))).toEqual([]);
});

test.each(["lock", "queue", "jobs", "topic", "store", "cache", "status", "healthcheck"])(
  "%s loads no part of a running node",
  (name) => {
    const loaded = loadedWith("src/main.ts", `src/cli/commands/${name}.ts`);
    expect(loaded.filter((each) => /^(hono|ioredis|pino)$|^routes\/|^src\/(sim|node\/engine)\//.test(each))).toEqual(
      [],
    );
  },
);

test.each([
  ["queue publish", ["queue"]],
  ["--version", ["version"]],
  ["cluster ls", ["status", "cluster"]],
])("%s loads only its own commands", async (line, names) => {
  const tree = await loadCommandsFor(line.split(" "));
  expect(tree.getAllEntries().map(({ name }) => name.original)).toEqual(names);
});

test.each([[[]], [["help"]], [["qeue"]], [["constructor"]]])("%p loads every command", async (inputs) => {
  expect((await loadCommandsFor(inputs)).getAllEntries().length).toBeGreaterThan(20);
});

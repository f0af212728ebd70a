/** Installs the Python client as a user does, and runs it in real frameworks. */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { tryWheel } from "../../../deploy/build/release/try-release.ts";
import { buildWheel } from "../../../deploy/build/wheel.ts";
import { version } from "../../../src/node/server/plumbing/base/version.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { codeBlocks, missing, readPage, withPorts } from "../../support/docs/manual.ts";
import { has } from "../../support/needs.ts";
import { PINNED_PIP, pythonTools } from "../../support/python/environments.ts";
import { expectPytest, PYTEST_MS, SLOW_PYTEST_FILES } from "../../support/python/pytest.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

async function run(cwd: string, ...command: string[]): Promise<string> {
  const child = Bun.spawn([...PINNED_PIP, ...command], { cwd, stdout: "pipe", stderr: "pipe" });
  const [code, output, errors] = await Promise.all([
    child.exited,
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
  ]);
  expect(code, `${command.join(" ")}\n${output}${errors}`).toBe(0);
  return output;
}

describe.if(has("python tools", "git"))("the Python client", () => {
  test.each(SLOW_PYTEST_FILES)("passes %s", (file) => expectPytest([file]), PYTEST_MS);

  test("has a copy of the project's license", () => {
    const [own, original] = ["src/python/LICENSE", "LICENSE"].map((path) =>
      readFileSync(join(projectRoot, path), "utf8"),
    );
    expect(own).toBe(original);
  });

  test(
    "is a wheel in a release",
    async () => {
      using folder = temporaryDirectory();
      buildWheel(folder.path);
      expect(readdirSync(folder.path)).toEqual([`mufakat-${version}-py3-none-any.whl`]);
      await tryWheel(folder.path, version);
    },
    PYTEST_MS,
  );

  test(
    "installs from a wheel and from a git URL, and runs the guide's first example",
    async () => {
      using folder = temporaryDirectory();
      await using nodes = await ProcessCluster.start({ size: 1 });
      const port = nodes.node("node1").clientPort;
      const [example] = codeBlocks(readPage("docs/guides/python.md"), "python");
      const python = (...words: string[]) => run(folder.path, join(folder.path, "venv/bin/python"), ...words);
      await run(folder.path, "python3", "-m", "venv", "venv");
      // Like `uv build`, this builds the wheel from the source archive.
      await run(folder.path, pythonTools.program("python"), "-m", "build", "-o", ".", join(projectRoot, "src/python"));
      const wheel = `mufakat-${version}-py3-none-any.whl`;
      expect(readdirSync(folder.path)).toContain(wheel);
      for (const [at, source] of [wheel, `git+file://${projectRoot}#subdirectory=src/python`].entries()) {
        await python("-m", "pip", "install", source);
        expect(await python("-m", "pip", "show", "--files", "mufakat")).toMatch(/LICENSE[^]*mufakat\/py\.typed/);
        const code = withPorts(example!.code, [port, port]).replace("daily", `daily-${at}`);
        expect(missing(await python("-W", "error", "-c", code), example!.shown)).toBeUndefined();
        await python("-m", "pip", "uninstall", "--yes", "mufakat");
      }
    },
    PYTEST_MS,
  );
});

/** Follows the README like a new user: starts a cluster with `up` and pastes each example into a shell. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/free-ports.ts";
import { cleanEnvironment, defaultProgram } from "../support/cluster/process-cluster.ts";
import { missing, paste, readCommands } from "../support/docs/replay-commands.ts";
import { projectRoot } from "../support/source-files.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";

test("the examples in README.md print the documented output", async () => {
  using folder = temporaryDirectory();
  const [first = 0] = freePorts(3);
  const program = defaultProgram();
  const up = Bun.spawn([...program, "up", "--port", String(first)], {
    cwd: folder.path,
    env: cleanEnvironment(),
    stdio: ["ignore", "ignore", "ignore"],
  });
  try {
    const ready = async () => (await fetch(`http://127.0.0.1:${first + 2}/readyz`)).ok;
    await eventually(ready, { deadlineMs: 30_000, what: "the cluster to become ready" });
    const mufakat = `MUFAKAT_URL=http://127.0.0.1:${first + 2} ${program.join(" ")}`;
    const text = readFileSync(join(projectRoot, "README.md"), "utf8")
      .replaceAll(/npm run (--silent )?mufakat --/g, mufakat)
      // Search only this cluster's nodes. The shell has the script in its command line and would match too.
      .replace(/pgrep (-f .*\)")/, `pgrep -P ${up.pid} $1 && echo node killed`)
      .replace(/ledger verify .*/, "$& && echo receipt verified")
      .replaceAll(/127\.0\.0\.1:800(\d)/g, (_, node: string) => `127.0.0.1:${first + Number(node) - 1}`);
    const blocks = readCommands(text.slice(text.indexOf("## Try it"), text.indexOf("## Limits")), /curl |MUFAKAT_URL/);
    expect(blocks.length).toBeGreaterThanOrEqual(6);
    const printed = await paste(blocks, [first, first + 1, first + 2], folder.path);
    for (const [index, { script, shown }] of blocks.entries()) {
      const output = printed[index] ?? "";
      expect([script, missing(output, shown), output]).toEqual([script, undefined, output]);
    }
    const all = printed.join("");
    expect(all).toContain("node killed");
    expect(all).toContain("receipt verified");
  } finally {
    up.kill("SIGTERM");
    await up.exited;
  }
}, 240_000);

test("README.id.md has the same examples", () => {
  const examples = (name: string): string[] =>
    readCommands(readFileSync(join(projectRoot, name), "utf8"), /./).map(({ script }) =>
      script.replaceAll(/ +# .*/g, ""),
    );
  expect(examples("README.id.md")).toEqual(examples("README.md"));
});

test("the documented flags of `npm start` do not repeat one that the script sets, which `up` would refuse", () => {
  const read = (name: string): string => readFileSync(join(projectRoot, name), "utf8");
  const { scripts } = JSON.parse(read("package.json")) as { scripts: { start: string } };
  const examples = ["README.md", "docs/ledger.md"].flatMap((name) => read(name).match(/npm start -- [^`#\n]*/g) ?? []);
  const flags: string[] = examples.join(" ").match(/--[a-z-]+/g) ?? [];
  expect(flags).toContain("--nodes");
  expect(scripts.start.split(" ").filter((word) => flags.includes(word))).toEqual([]);
});

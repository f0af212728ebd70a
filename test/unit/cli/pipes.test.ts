/** Tests how Bun reports writes to a real pipe, which buffers 64 KiB. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { notices } from "../../../src/cli/commands/licenses/notices.ts";
import { projectRoot } from "../../support/source-files.ts";
import { has } from "../../support/needs.ts";

const program = `'${process.execPath}' '${join(projectRoot, "src/main.ts")}'`;

function shell(command: string) {
  const { exitCode, stdout, stderr } = Bun.spawnSync(["bash", "-c", command]);
  return { exitCode, stdout: stdout.toString(), stderr: stderr.toString() };
}

test.if(has("posix"))("output larger than the pipe buffer reaches a slow reader in full", () => {
  const text = notices();
  expect(text.length).toBeGreaterThan(64 * 1024);
  expect(shell(`set -o pipefail; ${program} licenses | { sleep 0.5; cat; }`)).toEqual({
    exitCode: 0,
    stderr: "",
    stdout: text,
  });
});

test.if(has("posix"))("the program exits quietly when the reader closes the pipe", () => {
  const { exitCode, stdout, stderr } = shell(`set -o pipefail; ${program} licenses | { sleep 0.2; head -n 1; }`);
  expect([exitCode, stdout, stderr]).toEqual([0, "mufakat\n", ""]);
});

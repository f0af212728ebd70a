import { $ } from "bun";
import { expect } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { cleanEnvironment } from "../cluster/process-cluster.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { codeBlocks, readPage, withPorts } from "./manual.ts";

/** Runs the blocks of the PowerShell page in one session, and expects exactly the output that they state. */
export async function followPowerShellPage(ports: readonly number[]): Promise<void> {
  const blocks = codeBlocks(readPage("docs/platforms.md"), "powershell");
  using folder = temporaryDirectory();
  const script = join(folder.path, "tour.ps1");
  writeFileSync(
    script,
    ['$ErrorActionPreference = "Stop"', ...blocks.map(({ code }) => withPorts(code, ports))].join("\n"),
  );
  const { stdout, stderr } = await $`pwsh -NoProfile -NonInteractive -File ${script}`
    .env({ ...cleanEnvironment(), POWERSHELL_TELEMETRY_OPTOUT: "1", POWERSHELL_UPDATECHECK: "Off" })
    .nothrow()
    .quiet();
  expect(stderr.toString()).toBe("");
  expect(stdout.toString().trim().split(/\r?\n/)).toEqual(blocks.flatMap(({ shown }) => shown));
}

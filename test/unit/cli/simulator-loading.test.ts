import { expect, test } from "bun:test";
import { join } from "node:path";
import { adversaryNames } from "../../../src/cli/commands/sim/flags.ts";
import { adversaries } from "../../../src/sim/ledger/adversary/library.ts";
import { projectRoot } from "../../support/source-files.ts";

/** Runs the program and returns the modules of src/sim that it loaded. */
function simulatorModules(...inputs: string[]): string[] {
  const main = join(projectRoot, "src/main.ts");
  const script = `
    process.argv = ${JSON.stringify([process.execPath, main, ...inputs])};
    process.on("exit", () => console.error(Object.keys(require.cache).join("\\n")));
    await import(${JSON.stringify(main)});`;
  const { exitCode, stderr } = Bun.spawnSync([process.execPath, "--eval", script]);
  expect(exitCode).toBe(0);
  return stderr
    .toString()
    .split("\n")
    .filter((path) => path.startsWith(join(projectRoot, "src/sim/")));
}

test("the program starts without loading the simulator", () => {
  expect(simulatorModules("serve", "--help")).toEqual([]);
});

test("mufakat sim loads the simulator", () => {
  expect(simulatorModules("sim", "--nodes", "1", "--events", "10")).not.toEqual([]);
});

test("--adversary accepts exactly the simulator's adversaries", () => {
  expect(adversaryNames).toEqual(Object.keys(adversaries(0)));
});

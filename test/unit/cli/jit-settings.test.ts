import { expect, test } from "bun:test";
import { jitSettings } from "../../../src/cli/commands/up/jit-settings.ts";

test("the pinned Bun gets the JIT settings, and applies them", () => {
  const env = { ...jitSettings({}), BUN_JSC_dumpOptions: "1" };
  const { exitCode, stderr } = Bun.spawnSync([process.execPath, "-e", "0"], { env });
  expect([exitCode, stderr.toString()]).toEqual([0, expect.stringContaining("FTLOptimizeAfterWarmUp=500000")]);
});

test("another Bun gets none, and an operator's value stays", () => {
  expect(jitSettings({}, "2.0.0")).toBeUndefined();
  expect(jitSettings({ BUN_JSC_thresholdForFTLOptimizeAfterWarmUp: "64000" })).toBeUndefined();
});

test.each([
  ["Dockerfile", "ENV "],
  ["mufakat.service", "Environment="],
])("deploy/%s sets the same variable", async (name, directive) => {
  const lines = Object.entries(jitSettings({})!).map(([variable, value]) => `\n${directive}${variable}=${value}\n`);
  expect(await Bun.file(`${import.meta.dir}/../../../deploy/${name}`).text()).toContain(lines.join(""));
});

import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../support/source-files.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";

const DRAWING_TEST = `
  import { test } from "bun:test";
  import * as fc from ${JSON.stringify(Bun.resolveSync("fast-check", projectRoot))};
  import { fixedAndVariedSeeds, variedSeeds } from ${JSON.stringify(join(projectRoot, "test/support/seed.ts"))};
  test("draws", async () => {
    console.log("fast-check", (await fc.sample(fc.uuid(), { numRuns: 3 })).join());
    console.log("seeds", variedSeeds(1, 3).join(), "and", fixedAndVariedSeeds(1, 3).join());
  });`;

/** Runs a test file with this project's bunfig.toml. */
async function draw(seed?: string): Promise<{ code: number | null; output: string; sample: string | undefined }> {
  using folder = temporaryDirectory();
  const file = join(folder.path, "draw.test.ts");
  writeFileSync(file, DRAWING_TEST);
  const env = { ...process.env, MUFAKAT_TEST_SEED: seed };
  const child = Bun.spawn([process.execPath, "test", file], { cwd: projectRoot, env, stderr: "pipe" });
  const [code, stdout, stderr] = await Promise.all([
    child.exited,
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
  ]);
  return { code, output: stdout + stderr, sample: /^fast-check .+$/m.exec(stdout)?.[0] };
}

test("without MUFAKAT_TEST_SEED, every run draws the same inputs", async () => {
  const [first, again] = [await draw(), await draw()];
  expect(first.output).toContain("seeds 1,2,3 and 1,2,3\n");
  expect(again.sample).toBe(first.sample!);
});

test("a value of MUFAKAT_TEST_SEED repeats its inputs, keeps the fixed seeds for self-checks, and is printed", async () => {
  const [first, again, largest] = [await draw("2"), await draw("2"), await draw("2147483647")];
  expect(first.output).toContain("seeds 3,4,5 and 1,2,3,4,5\n");
  expect(first.output).toContain("set MUFAKAT_TEST_SEED=2.");
  expect(again.sample).toBe(first.sample!);
  expect(largest.code).toBe(0);
  expect(largest.sample).not.toBe(first.sample!);
});

test.each(["", "-1", "1.5", "1e3", "fresh", "2147483648"])("MUFAKAT_TEST_SEED=%p is refused", async (seed) => {
  const { code, output, sample } = await draw(seed);
  expect([code, sample]).toEqual([1, undefined]);
  expect(output).toContain("Set it to an integer from 0 to 2147483647");
});

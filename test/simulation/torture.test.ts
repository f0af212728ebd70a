/** Short seeds of the simulated torture, which together have every load. torture-seeds.test.ts runs longer ones. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { variedSeed } from "../support/seed.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";
import { simulatedFaults } from "../torture/faults.ts";
import { readHistory } from "../torture/history.ts";
import { runSeed } from "../torture/seeds.ts";

/** @returns the text of the history */
async function survive(seed: number, load: string): Promise<string> {
  using folder = temporaryDirectory();
  const flags = ["--minutes=0.1", "--clients=4", `--load=${load}`, `--keep=${folder.path}`];
  const { code, output } = await runSeed(variedSeed(seed), { flags });
  expect(code, output).toBe(0);
  const path = join(folder.path, "history.jsonl");
  const faults = readHistory(path).flatMap((record) => (record.type === "fault" ? [record.fault] : []));
  expect(new Set(faults)).toEqual(new Set(simulatedFaults));
  return readFileSync(path, "utf8");
}

test.each(["queues,cache,tags", "pipelines"])("the loads %s survive every simulated fault", async (load) => {
  await survive(1, load);
});

test("the loads push, drain and rate-limits survive every simulated fault", async () => {
  await survive(2, "push,drain,rate-limits");
});

// BullMQ and the AWS SDK are other people's code, and so the likeliest to reach a real clock or file.
test("a seed of locks, jobs and SQS writes the same history twice", async () => {
  const first = await survive(3, "locks,jobs,sqs");
  expect(Bun.hash(await survive(3, "locks,jobs,sqs"))).toBe(Bun.hash(first));
});

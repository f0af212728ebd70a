/** Short seeds of the simulated torture, which together have every load. torture-seeds.test.ts runs longer ones. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { variedSeed } from "../support/seed.ts";
import { temporaryDirectory } from "../support/temporary-directory.ts";
import { simulatedFaults } from "../torture/faults.ts";
import { readHistory } from "../torture/history.ts";
import { runSeed } from "../torture/seeds.ts";
import { NO_CLIENT } from "../torture/strikes/clients.ts";

/** @returns a hash of the history */
async function survive(seed: number, load: string): Promise<unknown> {
  using folder = temporaryDirectory();
  const flags = ["--minutes=0.1", "--clients=4", `--load=${load}`, `--keep=${folder.path}`];
  const { code, output } = await runSeed(variedSeed(seed), { flags });
  expect(code, output).toBe(0);
  const path = join(folder.path, "history.jsonl");
  const struck = readHistory(path).flatMap((record) =>
    record.type === "fault" && record.detail !== NO_CLIENT ? [record.fault] : [],
  );
  expect(new Set(struck)).toEqual(new Set(simulatedFaults));
  return Bun.hash(readFileSync(path));
}

test.each(["locks,queues,pipelines", "drain,rate-limits,topics,stores"])(
  "the loads %s survive every simulated fault",
  async (load) => {
    await survive(2, load);
  },
);

// These are the likeliest to reach a real clock, thread or file: BullMQ, the AWS SDK, and the signatures and hashes.
test("a seed of jobs, SQS, the cache, tags and push writes the same history twice", async () => {
  const load = "jobs,sqs,cache,tags,push";
  const [first, second] = await Promise.all([survive(3, load), survive(3, load)]);
  expect(second).toBe(first);
});

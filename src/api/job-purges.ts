/** Deletes a job queue's events through `jobs.execute`, step by step. */
import { jobCommands } from "../core/jobs/batch.ts";
import type { JobCommand } from "../core/jobs/commands.ts";
import { splitQueueKey } from "../core/jobs/fields.ts";
import { type JobResult, jobResult } from "../core/jobs/results.ts";
import { assert } from "../core/kernel/assert.ts";
import { decode, encode } from "../core/machine/variants.ts";

type SendCommands = (input: { key_prefix: string; commands: string }) => Promise<{ readonly results: string }>;

/**
 * Deletes a queue's events in steps, and returns their number. It stops at the first step that deletes fewer than the
 * previous one. Waiting for an empty step could take indefinitely on a busy queue.
 */
export async function dropEvents(send: SendCommands, key: string): Promise<number> {
  const { prefix, queue } = splitQueueKey(key);
  for (let count = 0, most = 1; ;) {
    const result = await runStep(send, prefix, { type: "trimEvents", queue, keep: 0 });
    assert(result.type === "count", "a shard never refuses to trim");
    count += result.count;
    if (result.count < most) return count;
    most = result.count;
  }
}

/**
 * Runs one command. An empty result means that the shard put other work first, so the command is sent again (rule J5).
 */
async function runStep(send: SendCommands, prefix: string, command: JobCommand): Promise<JobResult> {
  const input = { key_prefix: prefix, commands: encode(jobCommands, [command]).toBase64() };
  for (;;) {
    const { results } = await send(input);
    if (results !== "") return decode(jobResult, Buffer.from(results, "base64"));
  }
}

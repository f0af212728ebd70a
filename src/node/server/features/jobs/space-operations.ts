import { changeJobBound, readJobBound } from "../../../../api/jobs.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import { largestQueues } from "../../../../api/queues/views.ts";
import { largestOf } from "../../../../core/shard/space.ts";
import { setJobBound } from "../../../../core/jobs/log-commands.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import { QueueError } from "../../plumbing/shards/errors.ts";
import { queryShard, type QueueShard, submit } from "../../plumbing/shards/shard-client.ts";

/**
 * Registers the handlers that read and change the size bound of job queues, of which every shard has a copy, and that
 * list the largest queues of all shards.
 *
 * @param requireJobs throws if the cluster keeps no jobs
 */
export function spaceOperations(register: Register, shards: readonly QueueShard[], requireJobs: () => void): void {
  register(readJobBound, () => readBound(shards));

  register(changeJobBound, async ({ max_bytes: maxBytes }, { sender }) => {
    requireJobs();
    // Read from all shards first. If one is down, the request then fails before any shard changes.
    await readBound(shards);
    const ends = await Promise.allSettled(shards.map((shard) => submit(shard, setJobBound, { maxBytes }, { sender })));
    if (ends.every(({ status }) => status === "fulfilled")) return { max_bytes: maxBytes };
    throw new QueueError("outcome_unknown", "Some shards may not have the new bound: repeat the request.");
  });

  register(largestQueues, async () => {
    const replies = shards.map(async (shard) => (await queryShard(shard, { type: "largest" }, "largest")).queues);
    const largest = largestOf((await Promise.all(replies)).flat());
    return { queues: largest.map(({ isFull, ...queue }) => ({ ...queue, ...(isFull && { full: true }) })) };
  });
}

async function readBound(shards: readonly QueueShard[]): Promise<OperationOutput<typeof readJobBound>> {
  const replies = shards.map(async (shard) => (await queryShard(shard, { type: "jobBound" }, "jobBound")).maxBytes);
  const [first = 0, ...others] = await Promise.all(replies);
  return { max_bytes: first, ...(others.some((other) => other !== first) && { partial: true }) };
}

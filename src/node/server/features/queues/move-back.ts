/** Returns messages from a dead-letter queue to the queues that they came from. */
import { ApiError } from "../../../../api/errors.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { MoveTerms } from "../../../../core/queue/move-fields.ts";
import { nodeLimits } from "../../../limits.ts";
import { sleep } from "../../plumbing/base/promises.ts";
import type { ChangeOptions, QueueRecords } from "./backend.ts";
import { QueueError } from "../../plumbing/shards/errors.ts";

const POLL_MS = 50;

/**
 * The queues whose dead letters go to `deadLetterQueue`. @throws {ApiError} if there are too many for one message move
 * task
 */
export async function sourcesOf(records: QueueRecords, deadLetterQueue: string): Promise<string[]> {
  const sources = await records.names({ prefix: "", after: "", limit: limits.maxMoveSources + 1, deadLetterQueue });
  if (sources.length > limits.maxMoveSources) throw new ApiError("limit", { details: { limit: "maxMoveSources" } });
  return sources;
}

/**
 * Runs a message move task that returns up to `max` messages that came from one of `sources`. A retry with the same
 * idempotency key waits for the same task.
 *
 * @returns the number of messages moved
 * @throws {ApiError} `change_under_way` while another task runs
 * @throws {QueueError} `outcome_unknown` if the task outlasts the wait
 */
export async function moveBack(
  records: QueueRecords,
  { queue, ...given }: { readonly queue: string } & Pick<MoveTerms, "sources" | "isSelective" | "max">,
  options?: ChangeOptions,
): Promise<number> {
  const terms = { ...given, destination: undefined, perSecond: undefined };
  const id = await records.startMoveTask(queue, terms, options);
  if (id === undefined) {
    if ((await records.describe(queue)).record === undefined) return 0;
    throw new ApiError("change_under_way", {
      message: `A task is moving the messages of ${queue}: wait for it, or cancel it.`,
    });
  }
  let moved = 0;
  for (const endMs = performance.now() + nodeLimits.maxMoveWaitMs; performance.now() < endMs;) {
    // A failed read must not look like a refusal, because the task has started (rule Q2).
    const task = (await records.moveTasks(queue).catch(() => [])).find((each) => each.id === id);
    moved = task?.moved ?? moved;
    if (task?.end !== undefined) return moved;
    await sleep(POLL_MS);
  }
  throw new QueueError(
    "outcome_unknown",
    `The redrive has moved ${moved} messages of ${queue} so far, and goes on. It may be waiting for a FIFO group that a receiver holds, for room in a full queue, for memory or disk space, or for a shard that is down or full.`,
  );
}

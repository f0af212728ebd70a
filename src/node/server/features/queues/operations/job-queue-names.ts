/**
 * Refuses the name of a job queue where a message queue is meant. A message queue exists from its first use, so such a
 * request would succeed: it would pause or fill a new queue, while the job queue's workers go on.
 */
import { badField } from "../../../../../api/errors.ts";
import { shownName } from "../../../../../api/names.ts";
import { splitQueueKey } from "../../../../../core/jobs/fields.ts";
import { shardOf } from "../../../../../core/ring/shard-of.ts";
import type { Register, RunContext } from "../../../plumbing/handlers/handler.ts";
import { queryShard, type QueueShard } from "../../../plumbing/shards/shard-client.ts";

const BULL = "bull:";

/**
 * The operations that are checked, by the text that a name must have to be looked up. Publishing is frequent, and many
 * message queues have a colon in their names, so it is checked only for BullMQ's default prefix.
 */
const CHECKED: ReadonlyMap<string, RegExp> = new Map([
  ...["queues.publish", "queues.publishBatch"].map((name) => [name, /^bull:/] as const),
  ...["queues.pause", "queues.resume", "queues.purge", "queues.redrive", "schedules.set", "queues.setPush"].map(
    (name) => [name, /:/] as const,
  ),
  ["topics.subscribe", /:/],
]);

/** @param shards none if the queues are in Redis, where there are no jobs */
export function refusingJobQueues(register: Register, shards: readonly QueueShard[]): Register {
  return (operation, handler) => {
    const suspect = shards.length === 0 ? undefined : CHECKED.get(operation.name);
    if (suspect === undefined) return register(operation, handler);
    // A subscription is often made at the start of an application, before the first Worker has created the job queue.
    const isEarly = operation.name === "topics.subscribe";
    register(operation, (input, context) => {
      const { queue } = input as { readonly queue: string };
      if (!suspect.test(queue)) return handler(input, context);
      return refuseJobQueue(shards, queue, isEarly, context).then(() => handler(input, context));
    });
  };
}

/**
 * Checks the queue of a message that a transaction publishes.
 *
 * @returns undefined if the name needs no lookup
 */
export function refuseJobQueueAsTarget(
  shards: readonly QueueShard[],
  queue: string,
  field: string,
  context: RunContext,
): Promise<void> | undefined {
  return queue.startsWith(BULL) ? refuseJobQueue(shards, queue, false, context, field) : undefined;
}

async function refuseJobQueue(
  shards: readonly QueueShard[],
  queue: string,
  isEarly: boolean,
  { requester }: RunContext,
  field = "queue",
): Promise<void> {
  const shardFor = (name: string): QueueShard => shards[shardOf(name, shards.length)] as QueueShard;
  if ((await queryShard(shardFor(queue), { type: "record", queue }, "record")).isUsed) return;
  if (!(isEarly && queue.startsWith(BULL))) {
    if (requester?.rights?.allows("jobs", queue) === false) return;
    const query = { type: "queues", startsWith: queue, after: "", limit: 1, wallMs: 0 } as const;
    const { prefix } = splitQueueKey(queue);
    // An outage of the jobs' shard must not stop a request that concerns another shard.
    const found = await queryShard(shardFor(prefix), { type: "jobs", prefix, query }, "jobs").catch(() => undefined);
    if (found?.answer.type !== "queues" || found.answer.queues[0]?.name !== queue) return;
  }
  throw badField(
    field,
    `${shownName(queue)} is the name of a job queue, whose workers get no messages. Use the operations of jobs, or ` +
      "another name. To use it for messages as well, first change one of that queue's settings.",
  );
}

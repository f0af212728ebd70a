import { ApiError } from "../../../../../api/errors.ts";
import { redriveQueue } from "../../../../../api/queues/control.ts";
import { lacksGrant } from "../../../plumbing/access/refusals.ts";
import type { Register, RunContext } from "../../../plumbing/handlers/handler.ts";
import type { ChangeOptions } from "../backend.ts";
import { moveBack, sourcesOf } from "../move-back.ts";
import { changeOptions, type QueueStore } from "./store.ts";

interface Redriven {
  readonly redriven: number;
  readonly dead_letter_queue?: string;
}

/** Redrives a queue's own dead letters, or moves them back from a dead-letter queue. */
export function redriveOperation(register: Register, store: QueueStore): void {
  register(redriveQueue, async ({ queue, max, request_id }, context) => {
    const result = await redrive(store, queue, max, changeOptions(request_id, context), context);
    return { status: "redriven" as const, queue, ...store.confirmed(), ...result };
  });
}

async function redrive(
  store: QueueStore,
  queue: string,
  max: number,
  options: ChangeOptions,
  context: RunContext,
): Promise<Redriven> {
  const { backend } = store;
  const { records } = backend.capabilities;
  const redriveOwn = async (): Promise<Redriven> => ({ redriven: await backend.redrive(queue, max, options) });
  if (records === undefined) return redriveOwn();
  const { sqs, dead } = await backend.statistics(queue);
  if (sqs === undefined) return redriveOwn();

  // A queue that has a dead-letter queue is always treated as a source queue, even if it is itself the dead-letter
  // queue of others. Redriving it fetches its messages back from its own dead-letter queue. To empty it instead, the
  // caller redrives its source queues.
  const isSource = sqs.deadLetterQueue !== undefined;
  const from = sqs.deadLetterQueue ?? queue;
  const returnMoved = async (): Promise<Redriven> => {
    const sources = isSource ? [queue] : await sourcesOf(records, queue);
    if (sources.length === 0) return redriveOwn();
    checkGrants([from, ...sources], context, store);
    const redriven = await moveBack(records, { queue: from, sources, isSelective: isSource, max }, options);
    return { redriven, dead_letter_queue: from };
  };
  if (isSource) return returnMoved();

  const [chosen, other] = dead > 0 ? [redriveOwn, returnMoved] : [returnMoved, redriveOwn];
  return chosen().catch((error: unknown) => {
    // A retry may choose differently from its first attempt between redriving in place and moving messages back. The
    // shard then refuses the idempotency key as belonging to a different request, so try the other way.
    if (error instanceof ApiError && error.code === "bad_request") return other();
    throw error;
  });
}

/**
 * Checks the token's grants for all queues that a redrive touches. The access gate has checked only the queue that the
 * request names.
 */
function checkGrants(queues: readonly string[], { requester }: RunContext, { gate }: QueueStore): void {
  const foreign = queues.find((queue) => requester?.rights?.allows("queues", queue) === false);
  if (foreign === undefined || requester === undefined) return;
  const refusal = lacksGrant(redriveQueue.name, "queues", foreign);
  throw gate?.denied(redriveQueue, requester, refusal) ?? refusal;
}

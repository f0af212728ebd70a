import { isOfSecondRelease } from "../../../api/first-release.ts";
import { redriveQueue } from "../../../api/queues/control.ts";
import { lacksGrant } from "../../access/refusals.ts";
import type { Register, RunContext } from "../../dispatch/handler.ts";
import { recordsFor } from "../capabilities.ts";
import { moveBack, sourcesOf } from "../move-back.ts";
import { changeOptions, type JsonQueues, type QueueStore } from "./store.ts";

/** A dead-letter queue of SQS, and the queues whose dead letters return from it. */
interface WayBack {
  readonly queue: string;
  readonly sources: string[];
}

/** Redrives a queue's own dead letters, or moves them back from a dead-letter queue. */
export function redriveOperation(register: Register, store: QueueStore): void {
  register(redriveQueue, async ({ queue, max, request_id }, context) => {
    const { backend } = store;
    const options = changeOptions(request_id, context);
    const reply = { status: "redriven" as const, queue, ...store.confirmed() };
    const way = await findWayBack(backend, queue);
    if (way === undefined) return { ...reply, redriven: await backend.redrive(queue, max, options) };
    checkGrants([way.queue, ...way.sources], context, store);
    const redriven = await moveBack(recordsFor(backend, redriveQueue.name), { ...way, max }, options);
    return { ...reply, redriven, ...(!isOfSecondRelease(context.request) && { dead_letter_queue: way.queue }) };
  });
}

/** A queue in the middle of a chain counts as a source. Its own sources can still fetch their letters from it. */
async function findWayBack(backend: JsonQueues, queue: string): Promise<WayBack | undefined> {
  const { records } = backend.capabilities;
  if (records === undefined) return undefined;
  const { sqs, dead } = await backend.statistics(queue);
  if (sqs?.deadLetterQueue !== undefined) return { queue: sqs.deadLetterQueue, sources: [queue] };
  if (sqs === undefined || dead > 0) return undefined;
  const sources = await sourcesOf(records, queue);
  return sources.length === 0 ? undefined : { queue, sources };
}

/** The gate has checked only the queue that the request names. */
function checkGrants(queues: readonly string[], { requester }: RunContext, { gate }: QueueStore): void {
  const foreign = queues.find((queue) => requester?.rights?.allows("queues", queue) === false);
  if (foreign === undefined || requester === undefined) return;
  const refusal = lacksGrant(redriveQueue.name, "queues", foreign);
  throw gate?.denied(redriveQueue, requester, refusal) ?? refusal;
}

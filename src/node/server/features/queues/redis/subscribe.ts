import { QueueError } from "../../../plumbing/shards/errors.ts";
import type { Subscribed, SubscribeOptions, SubscribeRequest } from "../backend.ts";
import { endsDeliveries } from "../../../../../core/queue/subscribe.ts";
import type { Receipt, SettlementResult } from "../../../../../core/queue/types.ts";
import { endsOf } from "../embedded/shard-messages.ts";
import { isReceiptOf } from "./receipts.ts";
import { NO_WAITERS, type WorkerRequest } from "./reception.ts";
import type { RedisParts } from "./redis-parts.ts";

/** Implements `QueueBackend.subscribe` with lua/subscribe.lua and the node's waiting receivers (rule U4). */
export async function subscribe(
  parts: RedisParts,
  queue: string,
  request: SubscribeRequest,
  options: SubscribeOptions,
): Promise<Subscribed> {
  const isAborted = (): boolean => options.signal?.aborted === true;
  if (isAborted()) throw new QueueError("aborted");
  const { subscription, epoch, max, waitMs, visibilityMs, report } = request;
  const isOwn = (receipt: Receipt): boolean => isReceiptOf(receipt, queue);
  const worker = { subscription, epoch, acks: request.acks.filter(isOwn), held: request.held?.filter(isOwn), report };
  const mayWait = max > 0 && waitMs > 0 && worker.acks.length === request.acks.length;
  const { deliveries, ends = [] } = mayWait
    ? await takeOrWait(parts, queue, request, worker, options)
    : await parts.reception.take(queue, { max, visibilityMs, receivers: NO_WAITERS, worker });
  if (!isAborted()) return { ends: endsOf(request.acks, isOwn, ends), deliveries };
  await parts.giveBack(deliveries.map(({ receipt }) => receipt));
  throw new QueueError("aborted");
}

async function takeOrWait(
  parts: RedisParts,
  queue: string,
  request: SubscribeRequest,
  worker: WorkerRequest,
  { signal, onWaiting }: SubscribeOptions,
): Promise<Subscribed> {
  let ends: readonly SettlementResult[] | undefined;
  const onApplied = (applied: readonly SettlementResult[]): void => void (ends = applied);
  try {
    const deliveries = await parts.receivers.receive(queue, request, signal, { worker, onApplied, onWaiting });
    return { ends: ends ?? [], deliveries };
  } catch (error) {
    if (ends === undefined || !(error instanceof QueueError) || !endsDeliveries(worker)) throw error;
    // Only the wait failed. A definite error would claim that the request's acks and its resume of the subscription had
    // no effect (rule Q2).
    return { ends, deliveries: [] };
  }
}

/** What the handlers of messages need beyond a shard's client. */
import { ApiError } from "../../../../../api/errors.ts";
import type { MessageView, Receipt, SettlementResult } from "../../../../../core/queue/types.ts";
import type { StoredMessageView } from "../../../../../core/queue/views.ts";
import type { QueueShard } from "../../../plumbing/shards/shard-client.ts";

/**
 * Returns one result per receipt. A receipt that fails `isOwn` gets `unknown_receipt`.
 *
 * @param ends the results of the receipts that pass `isOwn`, in order
 */
export function endsOf(
  receipts: readonly Receipt[],
  isOwn: (receipt: Receipt) => boolean,
  ends: readonly SettlementResult[],
): readonly SettlementResult[] {
  if (ends.length === receipts.length) return ends;
  let next = 0;
  return receipts.map((receipt) => (isOwn(receipt) ? ends[next++] : undefined) ?? "unknown_receipt");
}

/** Builds a message id. It includes the shard, because message numbers are unique only within a shard. */
export function idOf({ group }: QueueShard, message: number): string {
  return `${group}-${message}`;
}

/** @returns undefined if the id is malformed or belongs to another shard */
export function numberOf({ group }: QueueShard, id: string): number | undefined {
  const match = /^(\d{1,4})-(\d{1,16})$/.exec(id);
  const number = match !== null && Number(match[1]) === group ? Number(match[2]) : 0;
  return Number.isSafeInteger(number) && number > 0 ? number : undefined;
}

export function viewOf(
  shard: QueueShard,
  { message, dueAtMs, ...view }: StoredMessageView,
  nowMs: number,
): MessageView {
  return { ...view, id: idOf(shard, message), dueInMs: Math.max(0, dueAtMs - nowMs) };
}

/** Whether the error says that the queue's own size bound has refused the messages (rule U9). */
export function isQueueFull(error: unknown): boolean {
  const limit = error instanceof ApiError ? error.details?.["limit"] : undefined;
  return limit === "queueMaxMessages" || limit === "queueMaxBytes";
}

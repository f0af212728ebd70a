/** The actions that take a receipt handle, which is the native ack token. */
import type { z } from "zod";
import { decodeAckToken } from "../../../../api/ack-token.ts";
import type { ApiError } from "../../../../api/errors.ts";
import { actions, Deletion, VisibilityChange } from "../../../../api/sqs/actions.ts";
import { invalidValue, sqsError } from "../../../../api/sqs/errors.ts";
import { isFifo } from "../../../../api/sqs/fields.ts";
import type { Receipt, Settlement, SettlementResult } from "../../../../core/queue/types.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import { validated } from "../../plumbing/dispatch/validate.ts";
import type { ChangeOptions } from "../queues/backend.ts";
import { batch, single } from "./batches.ts";
import { nativeIdOf } from "./message-ids.ts";
import type { SqsQueues } from "./records.ts";

interface Change {
  readonly receipt: Receipt;
  readonly settlement: Settlement;
}

const DONE = {};

export function settleActions(register: Register, queues: SqsQueues): void {
  register(actions.DeleteMessage, async (input) => {
    await queues.recent(input.queue);
    return single(receiptOf(input.queue, input), (receipts) => remove(queues, input.queue, receipts));
  });

  register(actions.DeleteMessageBatch, async ({ queue, entries }) => {
    await queues.recent(queue);
    return batch(
      entries,
      (entry) => receiptOf(queue, validated(Deletion, entry)),
      (receipts) => remove(queues, queue, receipts),
    );
  });

  register(actions.ChangeMessageVisibility, async (input, { sender }) => {
    await queues.recent(input.queue);
    return single(changeOf(input.queue, input), (changes) => changeAll(queues, changes, { sender }));
  });

  register(actions.ChangeMessageVisibilityBatch, async ({ queue, entries }, { sender }) => {
    await queues.recent(queue);
    return batch(
      entries,
      (entry) => changeOf(queue, validated(VisibilityChange, entry)),
      (changes) => changeAll(queues, changes, { sender }),
    );
  });
}

function invalidHandle(): ApiError {
  return sqsError("ReceiptHandleIsInvalid", "ReceiptHandle: must be the unmodified handle of a message of this queue");
}

/**
 * Decodes a receipt handle. The token's grants were checked only for the queue in the URL, so a handle of another queue
 * must fail.
 */
function receiptOf(queue: string, { ReceiptHandle }: z.output<typeof Deletion>): Receipt {
  const receipt = decodeAckToken(ReceiptHandle);
  if (receipt?.queue !== queue) throw invalidHandle();
  return receipt;
}

function changeOf(queue: string, input: z.output<typeof VisibilityChange>): Change {
  const visibilityMs = input.VisibilityTimeout * 1000;
  const settlement: Settlement = visibilityMs === 0 ? { type: "nack", delayMs: 0 } : { type: "extend", visibilityMs };
  return { receipt: receiptOf(queue, input), settlement };
}

async function remove(queues: SqsQueues, queue: string, receipts: readonly Receipt[]): Promise<object[]> {
  if (!isFifo(queue)) return (await queues.records.ackLate(queue, receipts)).map(outcomeOf);
  const ends = await queues.store.backend.settle(queue, receipts, { type: "ack" });
  // A repeated deletion succeeds, because an SDK retries one whose reply was lost.
  const outcomes = receipts.map(async (receipt, place) =>
    ends[place] === "stale_attempt" && (await isStored(queues, receipt))
      ? invalidValue("ReceiptHandle: has expired, so the message will be delivered again")
      : outcomeOf(ends[place]),
  );
  return Promise.all(outcomes);
}

function changeAll(queues: SqsQueues, changes: readonly Change[], options: ChangeOptions): Promise<object[]> {
  const outcomes = changes.map(async ({ receipt, settlement }) => {
    const [end] = await queues.store.backend.settle(receipt.queue, [receipt], settlement, options);
    return end === "stale_attempt" && !(await isStored(queues, receipt))
      ? invalidValue("ReceiptHandle: its message no longer exists")
      : outcomeOf(end);
  });
  return Promise.all(outcomes);
}

function outcomeOf(end: SettlementResult | undefined): object {
  return end === "unknown_receipt" ? invalidHandle() : DONE;
}

async function isStored({ store }: SqsQueues, receipt: Receipt): Promise<boolean> {
  return (await store.backend.message(receipt.queue, nativeIdOf(receipt))) !== undefined;
}

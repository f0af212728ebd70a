/** What the native API shows of a queue that exists for SQS. */
import { isOfSecondRelease } from "../../../../api/first-release.ts";
import { isFifo } from "../../../../api/sqs/fields.ts";
import type { QueueStatistics } from "../../../../core/queue/types.ts";
import type { RunContext } from "../../dispatch/handler.ts";

interface SqsFields {
  readonly fifo: boolean;
  readonly retention_ms: number;
  readonly dead_letter_queue?: string;
}

/** @returns undefined if the queue does not exist for SQS, or if the caller is an old CLI that rejects these fields */
export function sqsFields({ queue, sqs }: QueueStatistics, { request }: RunContext): SqsFields | undefined {
  if (sqs === undefined || isOfSecondRelease(request)) return undefined;
  const { retentionMs, deadLetterQueue } = sqs;
  return {
    fifo: isFifo(queue),
    retention_ms: retentionMs,
    ...(deadLetterQueue !== undefined && { dead_letter_queue: deadLetterQueue }),
  };
}
